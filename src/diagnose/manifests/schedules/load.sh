# shellcheck shell=sh disable=SC2034,SC2154
# Loads the dump on stdin into a temporary server, and reads every table. It follows the functions of
# drill.sh. The arguments are the dump's lower_case_table_names, a folder for the results, and max_allowed_packet of its server, if known.
# An error that the plugin's own restore gets past is no failure: a view of missing objects, or a statement about accounts.

lower=$1 results=$2 packet=$3
account_errors='1133|1396|1524|1819|1959'

fail() {
  rest
  echo "$*" >"$results/failure"
  exit 1
}

# The kubelet evicts pods, the real server among them, once less than 15 % of this disk is free.
spare_node_disk() {
  [ -n "${USES_NODE_DISK:-}" ] || return 0
  df -Pk "$volume" | {
    read -r _
    read -r _ total _ free _
    [ "$free" -lt "$((total / 6))" ] && [ "$(du -sk "$home" 2>/dev/null | cut -f 1)" -gt "$((total / 100))" ]
  } || return 0
  : >"$results/no-room"
  kill_server
}

start_empty </dev/null >/dev/null
for plugin in $plugins; do ask "INSTALL SONAME '$plugin'" 2>/dev/null; done
[ -z "$packet" ] || ask "SET GLOBAL max_allowed_packet = $packet"

load_began=$(date +%s)
beat spare_node_disk 2>/dev/null
# The client prints rows of the statement that has failed, so only the line of its error is kept.
error=$({ echo 'SET SESSION innodb_strict_mode = OFF;' && cat && echo "SELECT 'loaded';"; } |
  query --force --binary-mode --comments --skip-reconnect --max-allowed-packet=1G 2>&1 >"$results/output" |
  grep -a '^ERROR' | grep -avE -m 1 "^ERROR ($missing_object_errors|$account_errors) ")
rest
[ ! -e "$results/no-room" ] || fail "the disk of the node has no room for it: repeat backup schedule with --verify-size"
is_server_running || fail "the temporary server has ended: $(print_cause "$home/log")"
[ -z "$error" ] || fail "$(printf %.200s "$error")"
grep -qx loaded "$results/output" || fail "the client has not reached its end"
echo "$(($(date +%s) - load_began))" >"$results/seconds"

check >"$results/checked" 2>"$results/damage" </dev/null
echo "SELECT CONCAT('\"name\": ', JSON_QUOTE(TABLE_SCHEMA), ', \"tables\": ', COUNT(*)) FROM information_schema.TABLES
  WHERE TABLE_TYPE <> 'VIEW' GROUP BY BINARY TABLE_SCHEMA" | query --raw >"$results/databases" || fail "its tables cannot be listed"
kill_server
