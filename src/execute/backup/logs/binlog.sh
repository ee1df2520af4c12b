# shellcheck shell=sh disable=SC2154
# Lists and sends the binary logs of the server in this container. After client.sh, common.sh and, to send, send.sh.

# Changes to the folder of the logs.
enter_log_folder() {
  find_server
  find_socket
  find_client || fail "the container has no mariadb client"
  log_in
  basename=$(ask 'SELECT @@log_bin_basename') || fail "the server does not respond"
  cd "${basename%/*}" || fail "the server has no binary log"
}

# Prints the server's id and time, and for each log its size, its first bytes, the GTID position at which it begins, and its name.
list_logs() {
  enter_log_folder
  facts=$(ask 'SELECT @@server_id, UNIX_TIMESTAMP(), @@encrypt_binlog') || fail "the server does not respond"
  [ "$sync_wait" = 0 ] || ask 'SET SESSION wsrep_sync_wait = 1; SELECT 1 FROM mysql.db LIMIT 1' >/dev/null || fail "it is not synced"
  listed=$(ask 'SHOW BINARY LOGS') || fail "they cannot be listed"
  echo "kubectl-mariadb: server $facts"
  printf '%s\n' "$listed" | while IFS='	' read -r name bytes _; do
    # The index still lists files that were deleted while no server ran.
    [ -e "./$name" ] || continue
    start=$(ask "SELECT BINLOG_GTID_POS('$name', 4)") || start=unknown
    echo "kubectl-mariadb: log $bytes|$(head -c 8 "./$name" | od -An -tx1)|$start|$name"
  done
  echo "$done"
}

# Sends the first $size bytes of the log $log.
send_log() {
  enter_log_folder
  tool="head"
  send print_log
}

print_log() {
  head -c "$size" "./$log"
  echo "made:$?" >&3
}

# Only the server has the keys of an encrypted log. mariadb-binlog stores what it gets under the name of the log, which is a link to stdout.
send_decrypted_log() {
  enter_log_folder
  find_tool mariadb-binlog mysqlbinlog
  leave_out_option_files
  send print_decrypted_log
}

print_decrypted_log() {
  if links=$(mktemp -d 2>/dev/null || mktemp -d -p /dev/shm) && ln -s /dev/stdout "$links/$log"; then
    # shellcheck disable=SC2086
    "$tool" $plain --user="$user" ${socket:+--socket="$socket"} $tcp $tls --read-from-remote-server --raw --result-file="$links/" "$log" </dev/null
    echo "made:$?" >&3
  fi
  [ -z "$links" ] || rm -r "$links"
}
