# shellcheck shell=sh disable=SC2034,SC2154
# Steps 3 to 5 of dump.sh: the definitions, programs and accounts.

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
