# shellcheck shell=sh disable=SC2034,SC2154
# Steps 1 and 2 of dump.sh: the plan, and its lines by their tags.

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
