# A client of the container's server that reads statements from stdin. POSIX sh, run after client.sh.
# Set by the caller: database, delimiter, on_error (options), own_session (empty for the statements of a user).

find_server
if ! find_client; then
  echo noclient >&2
  exit 127
fi
find_socket
log_in
set -- --user="$user" ${socket:+--socket="$socket"} $tcp $tls --connect-timeout=5 --default-character-set=utf8mb4 --no-auto-rehash
[ -z "$own_session" ] || set -- "$@" --skip-safe-updates --init-command="$session_setup"
# Binary mode: stdin contains no commands of the client. With --force it continues after an error, which the caller handles.
exec $as "$client" $plain "$@" ${database:+--database="$database"} --xml --quick --unbuffered --binary-mode --loose-binary-as-hex \
  --skip-reconnect --local-infile=0 --max-allowed-packet=1G $on_error --delimiter="$delimiter"
