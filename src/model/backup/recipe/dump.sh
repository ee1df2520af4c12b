# shellcheck shell=sh disable=SC2154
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

rows_header="/*!40101 SET NAMES utf8mb4 */;
/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE, TIME_ZONE='+00:00' */;
/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES' */;"
rows_footer="/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;
/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;"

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

# The second plan leaves out the programs that the server cannot parse.
read_plan() {
  unparsed=NULL
  query_plan || return
  [ -n "$(planned parse)" ] || return 0
  unparsed=$(filter_through keep_last_line find_unparsed) || return
  [ "$unparsed" = "'[]'" ] || query_plan
}

query_stored_text() {
  printf '%s\n' "$(planned session)" "USE information_schema; SET @unparsed = $unparsed;" "$parsing_sql" "$stored_text_sql" "$@" | query_as_is
}

find_unparsed() {
  reads_text=''
  [ -z "$(planned databases)" ] || reads_text="SET @prints = FALSE; EXECUTE IMMEDIATE IF(@lists_routines, 'DO 0', @read_routines);"
  query_stored_text 'EXECUTE IMMEDIATE @find_unparsed;' "$reads_text" 'SELECT QUOTE(@unparsed);'
}

keep_last_line() { tail -n 1; }

query_plan() {
  plan=$(printf '%s\n' "SET $dump_request, @unparsed = $unparsed;" "$digest_sql" "$plan_sql" "$accounts_sql" | query_as_is 2>&1) ||
    { print_first_error "$plan"; return 1; }
  ! printf '%s\n' "$plan" | grep -qx NULL || { echo "max_allowed_packet is too small for a dump" >&2; return 1; }
  # The steps are most of it. If the shell has no memory for them, that must not look like an empty plan.
  steps=$(filter_through keep_steps print_plan) && plan=$(filter_through drop_steps print_plan)
}

print_plan() { printf '%s\n' "$plan"; }
keep_steps() { LC_ALL=C sed -n 's/^step //p'; }
drop_steps() { LC_ALL=C sed '/^step /d'; }

# A table shows the time of its last change in whole seconds, so the plan waits for a later one.
plan_dump() {
  for _ in 1 2 3 4 5; do
    read_plan || return
    [ -n "$(planned recent)" ] || return 0
    sleep 1
  done
  echo "tables are being changed every second" >&2
  return "$disturbed"
}

# Prints the lines of the plan that have the tag $1.
planned() { printf '%s\n' "$plan" | LC_ALL=C sed -n "s/^$1 //p"; }

print_planned_session() { printf '%s\n' "SET $dump_request;" "$(planned session)" "$digest_sql"; }

is_plan_current() {
  [ "$({ print_planned_session && echo 'EXECUTE IMMEDIATE @read_digest; SELECT @digest = @planned_digest;'; } | query_as_is 2>/dev/null)" != 0 ]
}

# Pipes the output of the command "$2"… through the function $1. Fails if either does.
filter_through() {
  filter=$1
  shift
  { failures=$({ { ("$@") || echo failed >&6; } | "$filter" >&7 || echo failed; } 6>&1); } 7>&1
  [ -z "$failures" ]
}

# With the server's sql_select_limit, mariadb-dump drops columns and tables without an error. It has
# no --init-command, but from 10.6 on its library accepts one in a connection string.
find_dump_host() {
  dump_host=''
  limits=$(ask "SELECT CASE WHEN @@global.sql_select_limit < ~0 THEN 'silent'
    WHEN @@global.max_join_size < ~0 OR @@global.init_connect <> '' THEN 'other' ELSE 'none' END") || return
  [ "$limits" != none ] || return 0
  dump_host="--host=host=$server_host;init_command={$session_setup}"
  echo 'DO 0' | query "$dump_host" 2>/dev/null && return
  dump_host=''
  [ "$limits" = other ] || { echo "sql_select_limit would cut the dump short: remove that setting" >&2; return 1; }
}

# Runs mariadb-dump with the arguments on stdin, unless there are none.
dump_definitions() {
  while IFS= read -r argument; do
    case $argument in *\\*) argument=$(printf %b "$argument") ;; esac
    set -- "$@" "$argument"
  done
  [ $# != 0 ] || return 0
  run_dumper ${dump_host:+"$dump_host"} --default-character-set=utf8mb4 --max-allowed-packet=1G --no-data \
    --skip-lock-tables --skip-routines --skip-events --skip-triggers "$@" </dev/null
}

# A view requires its functions, and those their database.
print_definitions() {
  [ -n "$(planned databases)" ] || { planned definitions | dump_definitions; return; }
  planned databases | dump_definitions && printf '%s\n' 'SET NAMES utf8mb4;' 'SET @saved_sql_mode = @@sql_mode;' &&
    query_stored_text 'SET @prints = TRUE; EXECUTE IMMEDIATE @read_routines;' && planned definitions | dump_definitions || return
  [ -n "$(planned views)" ] || return 0
  echo "SET sql_mode = '';" && query_stored_text "$(planned views)" 'EXECUTE IMMEDIATE @print_views;' && echo 'SET sql_mode = @saved_sql_mode;'
}

# Triggers and events are read now, but must be loaded after the rows.
print_programs() { planned programs | dump_definitions; }

print_loadable_programs() { if [ -n "$(planned mute)" ]; then filter_through mute_unparsed print_programs; else print_programs; fi; }

# Turns the triggers and events that the plan names into comments.
mute_unparsed() {
  # shellcheck disable=SC2016
  LC_ALL=C sed -e '/^USE `/h
/^\/\*!50[0-9]* CREATE\*\/ /!b
:statement
/\*\/ *;;$/!{
N
b statement
}
G' -e "$(planned mute | sed 's/$/b mute/')" -e 'b end
:mute
s/^/-- /
s/\n/&-- /g
:end
s/\(.*\)\n.*/\1/'
}

read_corrections() {
  [ -n "$(planned masked)" ] || return 0
  printf '%s\n' "$(planned session)" "$corrections_sql" | query_as_is ||
    report 'missing any emojis in ENUM and SET columns, and in defaults'
}

correct_tables() { LC_ALL=C sed -e "$corrections"; }

correct_events() { LC_ALL=C sed -e "$event_corrections"; }

# A grant on an absent table would make the load fail. Without a DENY, the account would gain privileges.
print_accounts_sql() {
  [ -n "$(planned show)" ] || return 0
  shown=$(planned show | query_as_is) || return
  absent=$(planned absent)
  planned role
  printf '%s\n' "$shown" | sed -n 's/^CREATE USER \(.*\)/CREATE USER IF NOT EXISTS \1;/p'
  printf '%s\n' "$shown" | grep -aE '^(GRANT|SET DEFAULT ROLE|ALTER USER) ' | grep -avF -e "${absent:-ON nothing TO}" | sed 's/$/;/'
  printf '%s\n' "$shown" | sed -n 's/^DENY .*/&;/p'
  ! printf '%s\n' "$shown" | grep -aqvE '^(CREATE USER|GRANT|SET DEFAULT ROLE|ALTER USER|DENY) ' ||
    report 'missing statements about accounts that this version does not know'
}

print_rows() {
  { errors=$({ hold_locks 2>&1 | read_under_locks; } 2>&1 >&7); } 7>&1 && return
  print_first_error "$(printf '%s\n' "$errors" | LC_ALL=C sed 's/ <[0-9A-F<>]*>$//')"
  is_disturbance "$errors" || return 1
  note_disturbance "$(printf '%s\n' "$errors" | LC_ALL=C sed -n 's/^ERROR .* \(<[0-9A-F<>]*>\)$/\1/p' | tr -d '\n')"
  return "$disturbed"
}

# A table has changed or is gone, a lock was not granted or has been lost, or the dump has yielded.
is_disturbance() {
  printf '%s\n' "$1" | grep -aqE '^ERROR (1049|1054|1094|1146|1205|1213|1317|1412) '
}

# Keeps the writers from the tables that have no snapshot, until the reader ends this session.
hold_locks() {
  [ -n "$(planned lock)" ] || { echo 'locked 0'; return; }
  {
    printf '%s\n' "SET $dump_request;" 'SET SESSION lock_wait_timeout = CAST(POW(10, @attempt - 1) AS UNSIGNED);' \
      "LOCK TABLES $(planned lock | sed '$s/,$//');" "SELECT CONCAT('locked ', CONNECTION_ID());"
    # During one long statement, the server would not notice that the client is gone.
    while echo 'SELECT /*!40001 SQL_NO_CACHE */ SLEEP(0.2) INTO @slept;'; do :; done 2>/dev/null
  } | query_as_is
}

read_under_locks() {
  answer=''
  while read -r answer; do case $answer in 'locked '* | 'ERROR '*) break ;; esac; done
  case $answer in
    'locked '*) lock_holder=${answer#locked } ;;
    *)
      ! is_disturbance "$answer" || { echo "$answer" >&2; return 1; }
      lock_holder=0
      report "left out the consistency of non-InnoDB tables with writes meanwhile, as LOCK TABLES failed: ${answer#*: }"
      ;;
  esac
  filter_through follow_snapshot read_snapshot && return
  [ "$lock_holder" = 0 ] || ask "KILL $lock_holder" 2>/dev/null
  return 1
}

print_steps() {
  print_planned_session && printf '%s\n' "SET @lock_holder = $lock_holder;" "$rows_sql" "$(planned hold)" \
    'EXECUTE IMMEDIATE @check_digest;' "$steps" 'EXECUTE IMMEDIATE @check_tables;'
}

read_snapshot() { filter_through query_as_is print_steps; }

# Copies what rows.sql prints, and adds the GTID position.
follow_snapshot() {
  read -r reader holds_tables log offset || return 1
  case $reader in '' | *[!0-9]*) echo "an option file makes the client print more than rows" >&2; return 1 ;; esac
  printf '%s\n' "SET @reader = $reader, @lock_holder = $lock_holder, @holds_tables = $holds_tables;" "$yield_sql" | query_as_is >/dev/null &
  echo "$rows_header" && cat
  copied=$?
  # The reader must notice that its output is closed.
  exec </dev/null
  [ -z "$log" ] || print_position
  wait
  [ "$copied" = 0 ] && echo "$rows_footer"
}

print_position() {
  position=$(ask "SELECT BINLOG_GTID_POS(UNHEX('$log'), $offset)") && [ "$position" != NULL ] || return 0
  echo "-- SET GLOBAL gtid_slave_pos='$position';"
  report "position $position"
  report "log $log $offset"
}
