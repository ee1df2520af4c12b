# shellcheck shell=sh disable=SC2154
# What this member sees of another server. POSIX sh, after client.sh. Set by the caller: mark, end, suspect_ip, and suspect_port (empty: the
# port of this server).

print_channels() { # print_channels NAME
  printf '%s\n' "$mark" "$1"
  echo 'SHOW ALL SLAVES STATUS' | query --column-names
}

testify() {
  find_server
  find_socket
  find_client && log_in && print_channels before || exit
  [ -n "$suspect_port" ] || suspect_port=$(ask 'SELECT @@port') || exit
  sleep 1 &
  # No password is sent: a denied login is a response, too. Unlike a bare TCP connection, it does not count towards max_connect_errors.
  response=$(MYSQL_PWD='' "$client" --no-defaults --protocol=tcp --host="$suspect_ip" --port="$suspect_port" --user=kubectl-mariadb-witness \
    --loose-skip-ssl --connect-timeout=2 --batch </dev/null 2>&1) && response=accepted
  wait
  print_channels after || exit
  printf '%s\n' "$mark" login line "$response" "$end"
}
