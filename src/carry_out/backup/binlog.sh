# Reads the binary logs of the server in this container. POSIX sh, after send.sh.
# shellcheck shell=sh disable=SC2016,SC2046,SC2086,SC2154,SC2015

# Sends the changes after the GTID position $since from the binary logs of this server, up to the time $until. It stops at an offset:
# with --stop-datetime, mariadb-binlog of 10.11.10 and 11.4.4 reads only its first file (MDEV-35528).
replay() {
  find_logs
  find_last
  find_stop
  echo "kubectl-mariadb: stops at $(ask "SELECT BINLOG_GTID_POS('${log##*/}', $stop)")"
  send print_changes $replayed
}

# Sets replayed, the files up to log, and stop, the offset in log of the first transaction at or after $until, or of the end.
find_stop() {
  set -- $(ask 'SHOW MASTER STATUS')
  newest=$1 stop=$2 replayed=''
  logs=$(cat "$index") && [ -n "$stop" ] || fail "the end of its binary log cannot be read"
  for log in $logs; do
    [ -n "$replayed" ] || [ -z "$holds" ] || [ "$log" = "$holds" ] || continue
    replayed="$replayed $log"
    later=$(print_first_later "$log")
    case $later in
      ERROR*) fail "its binary logs cannot be read: $later" ;;
      ?*) stop=${later%% *}; echo "kubectl-mariadb: next is ${later#* }"; return ;;
    esac
    [ "${log##*/}" != "$newest" ] || return 0
  done
  fail "its newest binary log, $newest, is not in its list"
}

# Prints the offset and the header of the first transaction in the file $1 that is not in the backup and not before $until. After the first
# event of that time, mariadb-binlog also prints older ones.
print_first_later() {
  first_excluded=$(echo "${until#??}" | tr -d ' :-')
  TZ=UTC "$tool" --no-defaults --start-datetime="$until" "$1" 2>&1 | grep -a -B 1 -e '^#[0-9]\{6\} .*	GTID [0-9]' -e '^ERROR: ' |
    while read -r day time rest; do
      case $day in
        ERROR:) echo "$day $time $rest"; break ;;
        '#') offset=$rest ;;
        '#'[0-9]*)
          gtid=${rest#*GTID } && gtid=${gtid%% *}
          [ "${gtid%%-*}" != "${since%%-*}" ] || [ "${gtid##*-}" -gt "${since##*-}" ] || continue
          [ ${#time} = 8 ] || time=0$time
          minutes=${time#*:}
          [ "${day#?}${time%%:*}${minutes%:*}${time##*:}" -lt "$first_excluded" ] || { echo "$offset $day $time $rest"; break; }
          ;;
      esac
    done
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

# A cluster that was created again has the same GTIDs for other transactions. So the caller gets the last one of the backup, with its time.
find_last() {
  find_holder
  # Older logs were purged. mariadb-binlog checks whether the remaining ones begin where the backup ends.
  [ -n "$holds" ] || return 0
  last=$(TZ=UTC "$tool" --no-defaults "$holds" 2>&1 | grep -m 1 -e "	GTID $since " -e '^ERROR: ')
  case $last in ERROR*) fail "its binary logs cannot be read: $last" ;; esac
  [ -n "$last" ] || fail "its binary logs do not contain $since, the last transaction of the backup: they belong to another cluster"
  echo "kubectl-mariadb: backup ends with $last"
}

# The line of the last transaction goes to descriptor 5, too.
print_changes() {
  { TZ=UTC "$tool" --no-defaults --start-position="$since" --stop-position="$stop" "$@"; echo "made:$?" >&3; } |
    LC_ALL=C sed -e '/^#[0-9]\{6\} .*	GTID [0-9]/h' -e '${x;w /dev/stderr' -e 'x;}' 2>&5
}
