# shellcheck shell=sh disable=SC2034,SC2154
# The logical backup: SQL that equals the server at one instant. POSIX sh, which writes no file.
#
# mariadb-dump prints the definitions. It rounds values and cannot share its snapshot, so one session
# of the client prints all rows. That session fails if a definition is no longer the planned one.
#
# Set by the caller:
#   query, ask         run the SQL of stdin, or of $1, in a session that session_setup has prepared
#   run_dumper         runs mariadb-dump with the same login, at server_host
#   note_disturbance   gets the marks of the tables that have disturbed the attempt, for @read_first of the next ones
#   NAME_sql           the text of each NAME.sql of this folder
#   dump_request       assignments of the variables that plan.sql, accounts.sql and rows.sql list
#   event_corrections  a program for sed that is applied to the events, or empty
#   extra_definitions  SQL that follows them, or empty
# Facts for the description are written to descriptor 5, as `kubectl-mariadb: KIND TEXT`.

# The exit code of an attempt that may succeed if it is repeated.
disturbed=75

print_dump() {
  plan_dump || return
  corrections=$(read_corrections)
  if ! { find_dump_host && filter_through correct_tables print_definitions &&
    programs=$(filter_through correct_events print_loadable_programs) && accounts=$(print_accounts_sql); }; then
    is_plan_current && return 1
    return "$disturbed"
  fi
  print_rows || return
  printf '%s\n' "$programs" "$extra_definitions" "$accounts" '-- Dump completed' && report_plan
}

report() { printf 'kubectl-mariadb: %s\n' "$*" >&5; }

report_plan() { planned report | sed 's/^/kubectl-mariadb: /' >&5; }

# The options undo those of the configuration files that would change the output.
query_as_is() {
  query --raw --quick --unbuffered --max-allowed-packet=1G --skip-reconnect --skip-force --skip-table --skip-vertical \
    --skip-html --skip-xml --skip-show-warnings --skip-binary-as-hex
}

# The client also prints the statement that has failed.
print_first_error() { { printf '%s\n' "$1" | grep -a -m 1 '^ERROR' || printf '%s\n' "$1" | tail -n 2; } >&2; }

# Pipes the output of the command "$2"… through the function $1. Fails if either does.
filter_through() {
  filter=$1
  shift
  { failures=$({ { ("$@") || echo failed >&6; } | "$filter" >&7 || echo failed; } 6>&1); } 7>&1
  [ -z "$failures" ]
}
