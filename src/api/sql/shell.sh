# A client of the container's server that reads statements from stdin. POSIX sh, run after client.sh.
# Set by the caller: database, delimiter, on_error (options), own_session (empty for the statements of a user).
# memory_limit is that of the container in KiB, or empty.

find_server
if ! find_client; then
  echo noclient >&2
  exit 127
fi
find_socket
log_in
set -- --user="$user" ${socket:+--socket="$socket"} $tcp $tls --connect-timeout=5 --default-character-set=utf8mb4 --no-auto-rehash
[ -z "$own_session" ] || set -- "$@" --skip-safe-updates --init-command="$session_setup"
# The client shares the server's memory, and fails at a row that would take more than a quarter of what is left.
largest_row=1048576
if [ -n "$memory_limit" ]; then
  largest_row=$(((memory_limit - $(print_used_memory)) / 4))
  largest_row=$((largest_row < 4100 ? 4100 : largest_row > 1048576 ? 1048576 : largest_row))
fi
# Binary mode: stdin contains no commands of the client. With --force it continues after an error, which the caller handles.
exec $as "$client" $plain "$@" ${database:+--database="$database"} --xml --quick --unbuffered --binary-mode --loose-binary-as-hex \
  --skip-reconnect --local-infile=0 --max-allowed-packet="$largest_row"K $on_error --delimiter="$delimiter"
