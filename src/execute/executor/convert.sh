# shellcheck shell=sh disable=SC2154,SC2086
# Converts the tables of a server to its version. After client.sh and common.sh. Set by the caller: home, the data directory.

# mariadb-upgrade itself disables the binary log and the replication to other members: every server has its own system tables.
convert() {
  find_server
  find_socket
  find_client && log_in
  find_tool mariadb-upgrade mysql_upgrade
  leave_out_option_files
  schemas=$(ask 'SELECT SCHEMA_NAME FROM information_schema.SCHEMATA') || fail "the databases cannot be listed"
  pause_events
  # With --force, because the file that records an upgrade stays when an SST brings older tables.
  case $schemas in
    # It fails at a folder that is no database, such as lost+found, or renames it.
    *'#mysql50#'*) run_tool --force --upgrade-system-tables && check_databases ;;
    *) run_tool --force ;;
  esac || exit

  # The file that records the upgrade must be readable for the account of the server.
  for name in mariadb_upgrade_info mysql_upgrade_info; do
    [ -f "$home/$name" ] && chown "$(stat -L -c %u:%g "$home")" "$home/$name" 2>/dev/null
  done
  resume_events || fail "the event scheduler cannot be switched on again"
  echo "$done"
}

# An event that is due while mysql.event is altered can deadlock the server.
pause_events() {
  scheduler=$(ask 'SELECT @@event_scheduler')
  [ "$scheduler" = ON ] || return 0
  trap resume_events EXIT
  trap 'exit 1' HUP PIPE TERM
  ask 'SET GLOBAL event_scheduler = OFF'
}

resume_events() { [ "$scheduler" != ON ] || ask 'SET GLOBAL event_scheduler = ON'; }

# Does for each database what mariadb-upgrade does for all.
check_databases() {
  find_tool mariadb-check mysqlcheck
  printf '%s\n' "$schemas" | while IFS= read -r schema; do
    case $schema in '#mysql50#'*|information_schema|performance_schema) continue ;; esac
    run_tool --skip-write-binlog --repair --process-views=YES --skip-process-tables -- "$schema" &&
      run_tool --skip-write-binlog --check-upgrade --auto-repair -- "$schema" || exit
  done
}

run_tool() {
  $as "$tool" $plain --user="$user" ${socket:+--socket="$socket"} $tcp "$@" >&2 </dev/null
}
