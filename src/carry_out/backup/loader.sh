# shellcheck shell=sh disable=SC2154
# Runs the statements on stdin. After client.sh and common.sh.

# In binary mode, the client runs no commands of its own and changes no line ends. A new connection would lack the settings of the session.
load_statements() {
  find_server
  find_socket
  find_client || fail "the container has no mariadb client"
  log_in
  beat
  query --binary-mode --comments --unbuffered --skip-reconnect --skip-force --local-infile=0 --max-allowed-packet=1G \
    --init-command="$unlimited_session" --loose-skip-print-query-on-error || fail "the client has ended"
  rest
}
