# shellcheck shell=sh disable=SC2154,SC2015
# The two ends of a move's catch-up. After client.sh and common.sh. Each answers the requests on stdin, and ends an answer with $done.

# An empty request lists the binary logs. `OFFSET SIZE NAME` gets a part of one, in gzip.
serve_logs() {
  enter_log_folder
  while read -r offset size log; do
    if [ -z "$log" ]; then
      ask 'SET SESSION wsrep_sync_wait = IF(@@wsrep_on, 1, 0); SELECT 1 FROM mysql.db LIMIT 0; SHOW BINARY LOGS' || exit
    else
      tail -c "+$((offset + 1))" "./$log" | head -c "$size" | gzip -1
      echo
    fi
    echo "$done"
  done
}

# A request is a line `SIZE more` or `SIZE last`, and then that part of a binary log in gzip. One session applies all.
# Set by the caller: setup, its first statements.
apply_logs() {
  find_server
  find_socket
  find_client && log_in || fail "the server lets no administrator in"
  find_tool mariadb-binlog mysqlbinlog
  TMPDIR=$(ask 'SELECT @@tmpdir' | cut -d : -f 1)
  export TMPDIR
  # A changed row is logged twice, and sent in base64. A session keeps the limit with which it has connected.
  packet=$(ask 'SELECT @@GLOBAL.max_allowed_packet') && ask 'SET GLOBAL max_allowed_packet = 1073741824' || fail "max_allowed_packet cannot be set"
  { { print_statements | {
    query --binary-mode --comments --unbuffered --max-allowed-packet=1G --skip-reconnect --skip-force --loose-skip-print-query-on-error
    echo "$done"
    cat >/dev/null
  } >&3; } 2>&3; } 3>&1
}

# After a failure, the rest of the request is still read: the plugin sends all of it before it reads the answer.
print_statements() {
  printf 'SET GLOBAL max_allowed_packet = %s; %s;\n' "$packet" "$setup"
  while read -r size part; do
    [ "$size" = 0 ] || print_log | "$tool" --no-defaults --verify-binlog-checksum - || break
    echo "SELECT 'applied' UNION ALL SELECT '$done';"
  done
  exec >&-
  cat >/dev/null
}

# One mariadb-binlog gets all parts of a log, because it ends with a ROLLBACK.
print_log() {
  while { [ "$size" = 0 ] || head -c "$size" | gzip -dc; } && [ "$part" = more ]; do
    printf 'received\n%s\n' "$done" >&3
    read -r size part || return
  done
}
