# shellcheck shell=sh disable=SC2034,SC2086,SC2154
# Runs the recipe of a dump in a container. POSIX sh, after client.sh, common.sh, send.sh and the recipe.

find_dumper() {
  find_server
  find_socket
  find_client && log_in
  find_tool mariadb-dump mysqldump
  leave_out_option_files
  server_host=${tcp:+${remote_host:-127.0.0.1}}
  : "${server_host:=localhost}"
}

run_dumper() { $as "$tool" $plain --user="$user" ${socket:+--socket="$socket"} $tcp $tls "$@"; }

note_disturbance() { echo "kubectl-mariadb: cause disturbed $1" >&2; }

dump() {
  find_dumper
  send make_dump
}

# At dump_allowance, in KiB, a client fails instead of getting the server OOMKilled.
with_allowance() (
  # shellcheck disable=SC3045
  [ -z "$dump_allowance" ] || ulimit -d "$dump_allowance"
  exec "$@"
)

make_dump() {
  (as="with_allowance $as"; print_dump)
  echo "made:$?" >&3
}

predict_dump() {
  find_dumper
  read_plan || fail "the databases cannot be listed"
  report_plan 5>&1
  printf %s "$notes"
  echo "$done"
}

# Sends the rows of all accounts and their privileges, which replace those of the same names.
accounts() {
  find_dumper
  find_dump_host || fail "the accounts cannot be read"
  send print_account_rows
}

print_account_rows() {
  echo 'USE mysql;'
  { run_dumper ${dump_host:+"$dump_host"} --default-character-set=utf8mb4 --compact --replace \
    --no-create-info --skip-lock-tables --skip-triggers mysql global_priv db tables_priv columns_priv procs_priv proxies_priv roles_mapping \
    </dev/null; echo "made:$?" >&3; } | sed '/^\/\*M!999999/d'
}
