# Sends transactions from the binary logs of the server in this container, as SQL. POSIX sh, after send.sh.

# Each argument is DOMAIN-SERVER-SEQUENCE: the transactions of that server after this one are sent.
errant() {
  find_logs
  packer=uncompressed
  send print_errant "$@"
}

uncompressed() { cat; }

# Without their GTIDs, a primary accepts them as new transactions. `sql --file` accepts no command of the client, and the statement after
# `\C` sets the character set as well.
print_errant() {
  {
    code=0
    for since; do print_after || code=$?; done
    echo "made:$code" >&3
  } | LC_ALL=C sed -e '/^\/\*M*!100001 SET @@session\.gtid_[a-z_]*=[0-9]*\*\//d' -e '/^\/\*M*!100001 SET @@session\.server_id=[0-9]*\*\//d' \
    -e '/^\/\*!\\C [a-z0-9]* \*\//d'
}

# mariadb-binlog rejects a start position from before its first file; then all transactions of that server in the logs are later ones.
print_after() {
  find_holder
  writer=${since#*-}
  set -- $logs
  while [ -n "$holds" ] && [ "$1" != "$holds" ]; do shift; done
  if "$tool" --no-defaults --help | grep -q do-domain-ids; then
    read_logs --verbose --skip-gtid-strict-mode --do-domain-ids="${since%%-*}" --do-server-ids="${writer%-*}" \
      ${holds:+--start-position="$since"} "$@"
    return
  fi
  # Before 10.9, it selects only by server and by offset. Filtering its output would lose settings, which it prints only when they change.
  for log; do
    ranges=$(print_ranges) || return
    for range in $ranges; do
      stop=${range#*-}
      read_logs --verbose --server-id="${writer%-*}" --start-position="${range%-*}" ${stop:+--stop-position="$stop"} "$log" || return
    done
  done
}

# Prints START-STOP for each part of $log in which all transactions of the server are wanted. The last may have no STOP.
print_ranges() {
  { read_logs --base64-output=decode-rows "$log" && echo complete; } | LC_ALL=C awk -v since="$since" '
    BEGIN { split(since, after, "-") }
    previous ~ /^# at [0-9]+$/ && /^#[0-9].*\tGTID [0-9]/ {
      sub(/.*\tGTID /, "")
      split($1, gtid, "-")
      is_wanted = gtid[1] == after[1] && gtid[3] + 0 > after[3] + 0
      if (gtid[2] == after[2] && is_wanted != is_open) {
        printf "%s%s", substr(previous, 6), (is_wanted ? "-" : "\n")
        is_open = is_wanted
      }
    }
    { previous = $0 }
    END { exit previous != "complete" }'
}

# Only the server has the keys of encrypted logs.
read_logs() {
  if [ "$is_encrypted" = 1 ]; then
    leave_out_option_files
    TZ=UTC $as "$tool" $plain --user="$user" ${socket:+--socket="$socket"} $tcp $tls --read-from-remote-server "$@" </dev/null
  else
    TZ=UTC "$tool" --no-defaults "$@"
  fi
}

# Sets logs, the files of the binary log, and tool, the program that reads them.
find_logs() {
  find_server
  find_socket
  find_client && log_in
  find_tool mariadb-binlog mysqlbinlog
  set -- $(ask 'SELECT @@datadir, @@log_bin_index, @@encrypt_binlog')
  [ -n "$2" ] || fail "the server has no binary log"
  index=$2 is_encrypted=$3
  cd "$1" && logs=$(cat "$index") || fail "the list of binary logs cannot be read"
  [ "$is_encrypted" != 1 ] || logs=$(echo "$logs" | sed 's,.*/,,')
}

# Sets holds, the file with the transaction $since; empty if that file was purged.
find_holder() {
  holds=''
  for log in $logs; do
    begins=$(ask "SELECT BINLOG_GTID_POS('${log##*/}', 4)" | tr ',' '\n' | grep "^${since%%-*}-")
    [ "${begins##*-}" -lt "${since##*-}" ] 2>/dev/null || [ -z "$begins" ] || break
    holds=$log
  done
}
