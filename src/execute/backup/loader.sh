# shellcheck shell=sh disable=SC2154
# Runs the statements on stdin. After client.sh and common.sh.

load_statements() {
  begin_load
  run_client || fail "the client has ended"
  rest
}

load_compressed_statements() {
  begin_load
  unpack_frames | run_client || fail "the client has ended"
  rest
  # Waits until stdin is closed, so that the exec loses no output. Any further input belongs to a frame that was not read.
  ! read -r _ || fail "zstd did not finish"
}

# They follow a line with their size. tail holds them back until all have arrived.
# Only then does it drop the first byte, which makes the beginning of a cut script a syntax error.
load_whole_statements() {
  begin_load
  read -r size
  { printf x; head -c "$size"; } | tail -c "$size" | run_client || fail "the client has ended"
  rest
  # Waits until stdin is closed, so that the exec loses no output.
  ! read -r _
}

begin_load() {
  find_server
  find_socket
  find_client || fail "the container has no mariadb client"
  log_in
  beat
}

# In binary mode, the client runs no commands of its own and changes no line ends. A new connection would lack the settings of the session.
run_client() {
  query --binary-mode --comments --unbuffered --skip-reconnect --skip-force --local-infile=0 --max-allowed-packet=1G \
    --init-command="$unlimited_session" --loose-skip-print-query-on-error
}

# Each frame follows a line with its size, and 0 is the end: zstd holds back output until its input ends, and not every exec can end stdin.
unpack_frames() {
  while read -r size && [ "$size" != 0 ]; do
    head -c "$size" | zstd -q -d -c || return
  done
}

describe_container() {
  # Some programs named head read more than they print.
  if [ "$(echo ab | zstd -q -c | zstd -q -d -c | { head -c 1 >/dev/null; cat; })" = b ]; then echo 'kubectl-mariadb: frames yes'; fi
  echo "$done"
}

# Reports the total and the free KiB of the disk on which InnoDB sorts. It reports nothing for a folder in memory.
measure_sort_folder() {
  begin_load
  folder=$(ask "SELECT COALESCE(NULLIF(@@GLOBAL.innodb_tmpdir, ''), @@tmpdir)")
  rest
  df -Pk "$folder" | { read -r _; read -r device total _ free _; [ "$device" = tmpfs ] || echo "kubectl-mariadb: disk $total $free"; }
  echo "$done"
}
