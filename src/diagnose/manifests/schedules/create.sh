# shellcheck shell=sh disable=SC2034,SC2153,SC2154
# Makes one backup of backup.sh with the recipe of dump.sh, and its description.

max_attempts=4
user_schemas="NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys', 'lost+found')
  AND LEFT(SCHEMA_NAME, 9) <> '#mysql50#' AND LEFT(SCHEMA_NAME, 16) <> 'kubectl_mariadb_'"

run_dumper() { connect "$dumper" "$@"; }

note_disturbance() { printf %s "$1" >>"$work/read-first"; }

prepare_recipe() {
  session_setup=$SESSION_SETUP server_host=$host event_corrections='' extra_definitions=''
  for name in accounts corrections digest parsing plan rows stored_text yield; do
    text=$(cat "${0%/*}/$name.sql") || fail "the script lacks $name.sql"
    eval "${name}_sql=\$text"
  done
}

# Writes $file.part. $1 is the number of the attempt.
store_dump() {
  dump_request="@selected = NULL, @attempt = $1, @read_first = '$(cat "$work/read-first")',
    @drops_databases = TRUE, @is_quiet = FALSE, @accounts = 'all',
    @has_position = $has_log AND ($logs_all OR @@wsrep_on), @managed_users = '${MANAGED_USERS:-[]}', @extra_views = '[]'"
  began=$(server_time 0) || fail "$pod does not respond"
  file=$SCHEDULE-$(echo "$began" | tr -d :-).sql.$extension$suffix
  [ ! -e "$file" ] || fail "$file exists already"

  echo "backing up $pod ($role) to $file"
  { (print_dump) 5>"$work/reports"; echo "$?" >"$work/outcome"; } | store_packed "$file.part" "$packer" -q ||
    fail "$file cannot be written"
  return "$(cat "$work/outcome")"
}

store_undisturbed_dump() {
  attempt=1
  : >"$work/read-first"
  until store_dump "$attempt"; do
    [ "$?" = "$disturbed" ] || fail "the dump of $pod is incomplete"
    rm -f "$file.part"
    [ "$attempt" -lt "$max_attempts" ] || fail "schema changes or locks have disturbed $max_attempts dumps of $pod"
    attempt=$((attempt + 1))
    echo "warning: a schema change or a lock has disturbed the dump, so it starts again when migrations have ended, or in ten minutes" >&2
  done
}

reported() { sed -n "s/^kubectl-mariadb: $1 //p" "$work/reports"; }

reported_as_json() { reported "$1" | sed -e 's/["\\]/\\&/g' -e 's/.*/"&"/'; }

list_enabled_events() {
  ask "SELECT JSON_QUOTE(EVENT_NAME) FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'" 2>/dev/null
}

# Without these privileges, the server hides databases and triggers, and reports no error.
print_hidden_objects() {
  if ! is_privileged; then
    visible=$(ask 'SELECT BINARY CONVERT(SCHEMA_NAME USING filename) FROM information_schema.SCHEMATA') || return 1
    for hidden in ${HIDDEN_DATABASES:-}; do
      echo "$visible" | grep -qxF -e "$hidden" || echo "\"the database $hidden, which the account may not read\""
    done
    ask "SELECT JSON_QUOTE(CONCAT('what the account may not read in ', SCHEMA_NAME))
      FROM information_schema.SCHEMATA WHERE SCHEMA_NAME $user_schemas AND 5 >
        (SELECT COUNT(DISTINCT PRIVILEGE_TYPE) FROM information_schema.SCHEMA_PRIVILEGES
          WHERE BINARY SCHEMA_NAME LIKE TABLE_SCHEMA
          AND PRIVILEGE_TYPE IN ('SELECT', 'SHOW VIEW', 'TRIGGER', 'EVENT', 'EXECUTE'))"
    return
  fi
  grants=$(ask 'SHOW GRANTS') || return 1
  for privilege in SELECT TRIGGER; do
    echo "$grants" | grep -qE "^GRANT [A-Z_, ]*(ALL PRIVILEGES|$privilege)[A-Z_, ]* ON \*\.\* " ||
      echo "\"what the account cannot see without the global privilege $privilege\""
  done
}

print_unreplicated_rows() {
  ask "SELECT 'kubectl-mariadb: left out any rows that MyISAM and Aria tables have only on other members'
    FROM information_schema.TABLES WHERE @@wsrep_on AND ENGINE IN ('MyISAM', 'Aria')
      AND TABLE_SCHEMA IN (SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME $user_schemas) LIMIT 1"
}

# A new server has only accounts. One that has lost its databases must not seem to be backed up.
ensure_databases_exist() {
  reported database >"$work/databases"
  [ ! -s "$work/databases" ] || return 0
  last=$(list_backups | head -n 1)
  [ -z "$last" ] || [ -z "$(described_databases "$last")" ] ||
    fail "$pod has no database of users, but $last has: there is nothing to back up"
  echo "warning: $pod has no database of users yet" >&2
}

# Identifies the data directory of each server by the time at which its system tables were created.
# Aria keeps that time within its files, so a physical copy has the same.
# An application's account sees only its own tables. One that has not been altered is enough.
list_data_directories() {
  if ! is_privileged; then
    ask "SELECT DISTINCT UNIX_TIMESTAMP(CREATE_TIME) FROM information_schema.TABLES
      WHERE TABLE_SCHEMA <> 'information_schema' AND CREATE_TIME IS NOT NULL ORDER BY 1 LIMIT 20" |
      paste -s -d ' ' -
    return
  fi
  grep -v '^unknown ' "$work/servers" | while read -r _ _ host _; do
    ask "SELECT UNIX_TIMESTAMP(MIN(CREATE_TIME)) FROM information_schema.TABLES
      WHERE TABLE_SCHEMA = 'mysql' AND ENGINE IN ('Aria', 'MyISAM')" </dev/null
  done | sort -u | paste -s -d ' ' -
}

print_description() {
  sha256=$(sha256sum <"$file.part") && ended=$(server_time 0) &&
    version=$(ask "SELECT SUBSTRING_INDEX(VERSION(), '-', 1)") &&
    lower_case=$(ask 'SELECT @@lower_case_table_names') && packet=$(ask 'SELECT @@max_allowed_packet') || return 1
  settings=\"$(print_settings)\" || settings=null
  gtid=$(reported position)
  cat <<DESCRIPTION
{
  "format": $description_format,$(print_encryption)
  "namespace": "$NAMESPACE",
  "name": "$CLUSTER",
  "pod": "$pod",
  "dataDirectories": "$(list_data_directories)",
  "serverSettings": $settings,
  "serverVersion": "$version",
  "began": "$began",
  "ended": "$ended",
  "gtid": $([ -n "$gtid" ] && echo "\"$gtid\"" || echo null),
  "databases": [$(paste -s -d , "$work/databases")],
  "lowerCaseTableNames": $lower_case,
  "maxAllowedPacket": $packet,
  "hasAllDatabases": $(is_privileged && echo true || echo false),
  "events": [$(list_enabled_events | paste -s -d , -)],
  "incomplete": $([ -s "$work/missing" ] && echo true || echo false),
  "leftOut": [$({ cat "$work/missing"; reported_as_json 'left out'; } | paste -s -d , -)],
  "accounts": [$(reported_as_json account | paste -s -d , -)],
  "compression": "$packer",
  "sizeBytes": $(stat -c %s "$file.part"),
  "sha256": "${sha256%% *}"
}
DESCRIPTION
}

# The pod mounts the unfinished operation of each workload.
ensure_no_restore() {
  ! grep -qsF '"loading":true' /kubectl-mariadb/operations/* ||
    fail "a restore has not ended, so the databases may be incomplete: see kubectl mariadb operation show $CLUSTER -n $NAMESPACE"
}

# A dump reads all rows into the buffer pool. That is harmless if the pool already holds as much.
ensure_pool_fits() {
  [ -n "${POOL_ROOM_MIB:-}" ] || return 0
  # The statistics can be outdated, so the files count too, without their spare room.
  files=$(ask "SELECT IFNULL(SUM(0.9 * FILE_SIZE - 4194304), 0) FROM information_schema.INNODB_SYS_TABLESPACES
    WHERE FILE_SIZE > 8388608 AND NAME LIKE '%/%' AND NAME NOT REGEXP '^mysql/|^kubectl_mariadb_|/FTS_|/#sql'" 2>/dev/null) || files=0
  needed=$(ask "SELECT LEAST(@@innodb_buffer_pool_size, GREATEST(SUM(DATA_LENGTH), $files - SUM(DATA_FREE + INDEX_LENGTH))) DIV 1048576 AS km_needed
    FROM information_schema.TABLES WHERE ENGINE = 'InnoDB' AND TABLE_SCHEMA IN (SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME $user_schemas)
    HAVING km_needed > GREATEST($POOL_ROOM_MIB, (SELECT 4 + (@@innodb_buffer_pool_size - VARIABLE_VALUE * @@innodb_page_size) DIV 1048576
      FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'INNODB_BUFFER_POOL_PAGES_FREE'))") || fail "$pod does not respond"
  [ -z "$needed" ] ||
    fail "a dump would get $pod OOMKilled: it fills $needed MiB of the buffer pool, and $POOL_ROOM_MIB MiB fit. Lower innodb_buffer_pool_size with SET GLOBAL. Or, only if the data is on a PVC, raise the memory limit, which replaces the pod, and run kubectl mariadb backup schedule $CLUSTER --name $SCHEDULE --refresh -n $NAMESPACE"
}

make_backup() {
  ensure_no_restore
  choose_backup_source
  was_read_only=$(ask 'SELECT @@read_only')
  [ "$foreign_events" = 0 ] ||
    echo "warning: $foreign_events events run on another server, and are disabled in the backup" >&2
  ensure_pool_fits

  packer=gzip extension=gz
  command -v zstd >/dev/null && packer=zstd extension=zst
  prepare_recipe
  store_undisturbed_dump
  ensure_databases_exist
  ensure_no_restore
  # A restore begins with that, and the mounted operation may be a minute old.
  [ "$(ask 'SELECT @@read_only')" = "$was_read_only" ] || fail "read_only of $pod has changed during the dump"
  { { reported_as_json missing && print_hidden_objects; } >"$work/missing" && print_unreplicated_rows >>"$work/reports"; } ||
    fail "$pod does not respond"

  read_content "$file.part" | "$packer" -dc >/dev/null || fail "$file cannot be read back"
  print_description >"$file.json.part" || fail "$file.json cannot be written"
  { sync "$file.part" "$file.json.part" && mv "$file.part" "$file" &&
    mv "$file.json.part" "$file.json" && sync .; } || fail "$file cannot be completed"
  publish_backup "$file"
  echo "$file is stored"
  reported 'left out' | sed 's/^/left out: /'
}
