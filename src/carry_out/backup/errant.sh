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
  TZ=UTC "$tool" --no-defaults --verbose --skip-gtid-strict-mode --do-domain-ids="${since%%-*}" --do-server-ids="${writer%-*}" \
    ${holds:+--start-position="$since"} "$@"
}

# Sets logs, the files of the binary log, and tool, the program that reads them.
find_logs() {
  find_server
  find_socket
  find_client && log_in
  find_tool mariadb-binlog mysqlbinlog
  set -- $(ask 'SELECT @@datadir, @@log_bin_index')
  [ -n "$2" ] || fail "the server has no binary log"
  index=$2
  cd "$1" && logs=$(cat "$index") || fail "the list of binary logs cannot be read"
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
