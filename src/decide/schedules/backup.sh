#!/bin/sh
# Scheduled backups of a MariaDB cluster, written by `kubectl mariadb backup schedule`.
#
#   backup.sh backup   makes a dump with its description, then deletes old backups
#   backup.sh logs     copies the binary logs that continue the newest backup
set -u
: "${SCHEDULE:?}" "${NAMESPACE:?}" "${CLUSTER:?}" "${SERVICE:?}" "${FOLDER:?}"
: "${FIRST_ORDINAL:?}" "${REPLICAS:?}" "${SQL_PORT:?}"
PATH=$PATH:/opt/bitnami/mariadb/bin
export LC_ALL=C
umask 077

# A replica that is further behind, in seconds, is used only if no other server responds.
max_lag=10
built_in_users="'', 'PUBLIC', 'root', 'mariadb.sys', 'healthcheck', 'debian-sys-maint'"
user_schemas="NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys', 'lost+found')
  AND LEFT(SCHEMA_NAME, 9) <> '#mysql50#' AND LEFT(SCHEMA_NAME, 16) <> 'kubectl_mariadb_'"

fail() {
  echo "error: $*" >&2
  exit 1
}

find_program() {
  command -v "$1" || command -v "$2" || fail "the image has no $1"
}

read_login() {
  user=${MARIADB_ROOT_USER:-${MARIADB_MASTER_ROOT_USER:-root}}
  MYSQL_PWD=${MARIADB_ROOT_PASSWORD:-${MYSQL_ROOT_PASSWORD:-${MARIADB_MASTER_ROOT_PASSWORD:-}}}
  if [ -n "${PASSWORD_FILE:-}" ]; then
    MYSQL_PWD=$(cat "$PASSWORD_FILE") || fail "the password cannot be read"
  fi
  export MYSQL_PWD
}

# Runs a client program against $host, with TLS if the server offers it.
connect() {
  program=$1
  shift
  "$program" --no-defaults --host="$host" --port="$SQL_PORT" --user="$user" \
    --ssl --skip-ssl-verify-server-cert "$@"
}

query() {
  connect "$client" --connect-timeout=5 --default-character-set=utf8mb4 \
    --init-command="SET SESSION sql_mode = '', max_statement_time = 0" --batch --raw "$@"
}

ask() {
  query --skip-column-names --execute="$1"
}

# Waits until no other Job on this node holds the lock $1. It is released when the caller exits.
lock() {
  command -v flock >/dev/null || return 0
  exec 9>".$SCHEDULE.$1.lock"
  flock 9 || echo "warning: the volume does not support locks" >&2
}

# Prints "POD HOST" for every pod, also for those that were added after the schedule.
list_pods() {
  ordinal=$FIRST_ORDINAL
  while :; do
    pod=$CLUSTER-$ordinal
    if getent hosts "$pod.$SERVICE" >/dev/null; then
      echo "$pod $pod.$SERVICE"
    elif [ "$ordinal" -ge $((FIRST_ORDINAL + REPLICAS)) ]; then
      return
    elif [ "$REPLICAS" = 1 ]; then
      echo "$pod $SERVICE"
    else
      echo "$pod has no address: it is not running, or not ready" >&2
    fi
    ordinal=$((ordinal + 1))
  done
}

replica_field() {
  printf '%s\n' "$replica_status" | sed -n "s/^ *$1: //p"
}

# Sets role (member, primary, replica or standby), lag, has_log, logs_all, followers and
# foreign_events for $host. Fails if the server does not have the data of the cluster.
inspect_server() {
  facts=$(ask "SELECT @@wsrep_on, @@log_bin, @@log_slave_updates, @@read_only IN ('1', 'ON'),
    (SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'),
    (SELECT COUNT(*) FROM mysql.event WHERE status = 'SLAVESIDE_DISABLED'),
    (SELECT COUNT(*) FROM information_schema.GLOBAL_STATUS WHERE (VARIABLE_NAME, VARIABLE_VALUE)
      IN (('wsrep_local_state', '4'), ('wsrep_cluster_status', 'Primary'))),
    @@slave_skip_errors = 'OFF'") || return 1
  read -r is_galera has_log logs_all is_read_only followers foreign_events synced applies_all <<FACTS
$facts
FACTS
  lag=0

  if [ "$is_galera" = 1 ]; then
    role=member
    [ "$synced" = 2 ] || { echo "$pod is not Synced" >&2; return 1; }
    return 0
  fi

  replica_status=$(query --vertical --execute='SHOW ALL SLAVES STATUS') || return 1
  if [ -z "$replica_status" ]; then
    role=primary logs_all=1
    return 0
  fi

  if replica_field 'Slave_\(IO\|SQL\)_Running' | grep -qx No; then
    echo "$pod does not replicate" >&2
    return 1
  fi
  if [ "$applies_all" != 1 ] || replica_field 'Replicate_[A-Za-z_]*\(DB\|Table\)' | grep -q . ||
    replica_field SQL_Delay | grep -qvx 0; then
    echo "$pod replicates with a filter or a delay, or skips errors" >&2
    return 1
  fi
  role=standby
  replica_field Seconds_Behind_Master | grep -qx NULL && return 0
  lag=$(replica_field Seconds_Behind_Master | sort -n | tail -n 1)
  [ "$lag" -gt "$max_lag" ] || role=replica
}

# The primary is spared if a replica gives the same backup: one with a GTID position, and with
# the scheduled events enabled. Of several servers without a source, the primary has replicas.
rank_for_backup() {
  case $role in
    member) echo $((100000 - foreign_events)) ;;
    replica) [ "$has_log$logs_all$foreign_events" = 110 ] && echo 5 || echo 3 ;;
    primary) [ "$followers" -gt 0 ] && echo 4 || echo $((2 - is_read_only)) ;;
    standby) echo 1 ;;
  esac
}

# The logs of Galera members differ, so only those of the pod of the backup continue it.
rank_for_logs() {
  [ "$has_log$logs_all" = 11 ] || return 0
  case $role in
    member) [ "$pod" != "$backup_pod" ] || echo 1 ;;
    replica) echo 2 ;;
    # A read-only server without a source or replicas may be a former primary.
    primary)
      if [ "$followers" -gt 0 ]; then
        echo 3
      elif [ "$is_read_only" = 0 ] || [ "$REPLICAS" = 1 ]; then
        echo 1
      fi
      ;;
  esac
}

# Inspects the server to which the function $1 gives the highest rank; of equal ones the last.
choose_server() {
  best=$(list_pods | while read -r pod host; do
    inspect_server </dev/null || continue
    rank=$("$1")
    [ -z "$rank" ] || echo "$rank $pod $host"
  done | sort -n | tail -n 1)
  [ -n "$best" ] || return 1
  read -r rank pod host <<BEST
$best
BEST
  inspect_server
}

server_time() {
  ask "SELECT DATE_FORMAT(UTC_TIMESTAMP() - INTERVAL $1 SECOND, '%Y-%m-%dT%H:%i:%sZ')"
}

# The complete backups of this schedule and this cluster, the newest first.
list_backups() {
  for description in "$SCHEDULE"-????????T??????Z.sql.*.json; do
    [ -f "${description%.json}" ] &&
      [ "$(described "${description%.json}" namespace)" = "$NAMESPACE" ] &&
      [ "$(described "${description%.json}" name)" = "$CLUSTER" ] &&
      echo "${description%.json}"
  done | sort -r
}

list_backups_with_tables() {
  list_backups | while read -r candidate; do
    grep -q '"tables": [1-9]' "$candidate.json" && echo "$candidate"
  done
}

# The newest backup with a GTID position. That of a replica without a binary log has none.
find_continuable_backup() {
  list_backups | while read -r candidate; do
    [ -n "$(described "$candidate" gtid)" ] && echo "$candidate" && break
  done
}

# Prints the text field $2 of the description of the backup $1.
described() {
  sed -n "s/^  \"$2\": \"\(.*\)\",\$/\1/p" "$1.json"
}

quoted_sql() {
  echo "'\`', REPLACE($1, '\`', '\`\`'), '\`'"
}

print_accounts() {
  name=$(quoted_sql User)
  account="$name, '@', $(quoted_sql Host)"
  is_role="IFNULL(JSON_VALUE(Priv, '\$.is_role'), 0) IN ('1', 'true')"
  from="FROM mysql.global_priv WHERE User NOT IN ($built_in_users) AND"

  ask "SELECT CONCAT('CREATE ROLE IF NOT EXISTS ', $name, ';') $from $is_role" &&
    ask "SELECT JSON_QUOTE(IF($is_role, User, CONCAT(User, '@', Host))) $from TRUE" >"$work/users" &&
    ask "SELECT CONCAT('SHOW CREATE USER ', $account, ';') $from NOT $is_role;
      SELECT CONCAT('SHOW GRANTS FOR ', $name, ';') $from $is_role;
      SELECT CONCAT('SHOW GRANTS FOR ', $account, ';') $from NOT $is_role" >"$work/show" &&
    query --skip-column-names <"$work/show" >"$work/accounts" &&
    sed -e 's/^CREATE USER /&IF NOT EXISTS /' -e 's/$/;/' "$work/accounts" &&
    echo '-- Dump completed'
}

# Writes the options of mariadb-dump to $work/options, and what it leaves out to $work/left-out.
plan_dump() {
  schemas="(SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME $user_schemas)"
  # A dump ends at the first view that cannot be read. Such a view has no columns.
  broken_views="FROM information_schema.VIEWS WHERE TABLE_SCHEMA IN $schemas
    AND (BINARY TABLE_SCHEMA, BINARY TABLE_NAME) NOT IN
      (SELECT BINARY TABLE_SCHEMA, BINARY TABLE_NAME FROM information_schema.COLUMNS)"
  versioned="FROM information_schema.TABLES
    WHERE TABLE_SCHEMA IN $schemas AND TABLE_TYPE = 'SYSTEM VERSIONED'"
  # Old programs cannot dump a history, and none can dump one that is kept by transaction.
  dumps_history=0
  "$dumper" --no-defaults --help | grep -q -e --dump-history &&
    dumps_history="NOT EXISTS (SELECT 1 FROM information_schema.COLUMNS
      WHERE GENERATION_EXPRESSION = 'ROW START' AND DATA_TYPE = 'bigint')"

  ask "SELECT CONCAT('--ignore-table=', TABLE_SCHEMA, '.', TABLE_NAME) $broken_views;
    SELECT DISTINCT '--dump-history' $versioned AND $dumps_history;
    SELECT '--events' FROM DUAL WHERE @@event_scheduler <> 'DISABLED';
    SELECT '--master-data=2\n--gtid' FROM DUAL WHERE $has_log AND ($logs_all OR @@wsrep_on);
    SELECT '--databases\n--'; $schemas ORDER BY 1" >"$work/options" &&
    ask "SELECT JSON_QUOTE(CONCAT('the view ', TABLE_SCHEMA, '.', TABLE_NAME,
        ', which cannot be read')) $broken_views;
      SELECT JSON_QUOTE(CONCAT('the history of ', TABLE_SCHEMA, '.', TABLE_NAME))
        $versioned AND NOT ($dumps_history);
      SELECT JSON_QUOTE('the grants to PUBLIC') FROM mysql.global_priv WHERE User = 'PUBLIC'" >"$work/left-out" &&
    ask "SELECT JSON_OBJECT('name', SCHEMA_NAME, 'tables', COUNT(TABLE_NAME),
        'dataBytes', CAST(COALESCE(SUM(DATA_LENGTH), 0) AS UNSIGNED))
      FROM information_schema.SCHEMATA LEFT JOIN information_schema.TABLES
        ON BINARY TABLE_SCHEMA = BINARY SCHEMA_NAME AND TABLE_TYPE <> 'VIEW'
      WHERE SCHEMA_NAME $user_schemas GROUP BY BINARY SCHEMA_NAME" >"$work/databases" &&
    ask "SELECT JSON_QUOTE(name) FROM mysql.event WHERE status = 'ENABLED'" >"$work/events"
}

print_dump() {
  set --
  while IFS= read -r option; do set -- "$@" "$option"; done <"$work/options"
  connect "$dumper" --default-character-set=utf8mb4 --max-allowed-packet=1G --single-transaction \
    --quick --routines --triggers --hex-blob --skip-add-locks --skip-lock-tables \
    --add-drop-database "$@" && print_accounts && : >"$work/dumped"
}

# Reads the stored file back, and sets gtid to its position as a JSON value.
read_back() {
  gtid=$({ "$packer" -dc <"$file.part" && : >"$work/read"; } |
    grep -a '^-- SET GLOBAL gtid_slave_pos=' | tail -n 1 | cut -d "'" -f 2)
  gtid=${gtid:+\"$gtid\"}
  [ -f "$work/read" ]
}

print_description() {
  sha256=$(sha256sum <"$file.part") && ended=$(server_time 0) &&
    version=$(ask "SELECT SUBSTRING_INDEX(VERSION(), '-', 1)") &&
    lower_case=$(ask 'SELECT @@lower_case_table_names') || return 1
  cat <<DESCRIPTION
{
  "format": 1,
  "namespace": "$NAMESPACE",
  "name": "$CLUSTER",
  "pod": "$pod",
  "serverVersion": "$version",
  "began": "$began",
  "ended": "$ended",
  "gtid": ${gtid:-null},
  "databases": [$(paste -s -d , "$work/databases")],
  "lowerCaseTableNames": $lower_case,
  "hasAllDatabases": true,
  "events": [$(paste -s -d , "$work/events")],
  "leftOut": [$(paste -s -d , "$work/left-out")],
  "accounts": [$(paste -s -d , "$work/users")],
  "compression": "$packer",
  "sizeBytes": $(stat -c %s "$file.part"),
  "sha256": "${sha256%% *}"
}
DESCRIPTION
}

make_backup() {
  choose_server rank_for_backup || fail "no server of $CLUSTER can be backed up"
  [ "$role" != standby ] || echo "warning: $pod may lack the last changes of its primary" >&2
  [ "$foreign_events" = 0 ] ||
    echo "warning: $foreign_events events run on another server, and are disabled in the backup" >&2
  plan_dump || fail "the databases of $pod cannot be listed"
  [ -s "$work/databases" ] || fail "$pod has no database of users: there is nothing to back up"

  packer=gzip extension=gz
  command -v zstd >/dev/null && packer=zstd extension=zst
  began=$(server_time 0) || fail "$pod does not respond"
  file=$SCHEDULE-$(echo "$began" | tr -d :-).sql.$extension
  [ ! -e "$file" ] || fail "$file exists already"

  echo "backing up $pod ($role) to $file"
  print_dump | "$packer" -q -c -1 >"$file.part" || fail "$file cannot be written"
  [ -f "$work/dumped" ] || fail "the dump of $pod is incomplete"
  read_back || fail "$file cannot be read back"
  print_description >"$file.json.part" || fail "$file.json cannot be written"
  { sync "$file.part" "$file.json.part" && mv "$file.part" "$file" &&
    mv "$file.json.part" "$file.json" && sync .; } || fail "$file cannot be completed"
  echo "$file is complete"
}

delete_old_backups() {
  # A cluster that was created again must not displace the backups that it needs.
  if ! grep -q '"tables": [1-9]' "$work/databases"; then
    echo "warning: $CLUSTER has no tables, so no backup is deleted" >&2
    return
  fi

  oldest_kept=0
  if [ -n "${KEEP_SECONDS:-}" ]; then
    oldest_kept=$(date -u -d "@$(($(date +%s) - KEEP_SECONDS))" +%Y%m%d%H%M%S) || return 1
  fi
  list_backups_with_tables | grep -vxF -e "$file" | tail -n "+${KEEP_COUNT:-1}" | while read -r old; do
    made=$(echo "${old#"$SCHEDULE"-}" | tr -cd 0-9)
    [ -n "${KEEP_COUNT:-}" ] || [ "$made" -lt "$oldest_kept" ] || continue
    echo "deleting $old"
    rm -rf "$old.binlogs" && rm -f "$old" "$old.json" || exit 1
  done
}

# Whether the GTID position $1 is not after the position $2, in any domain.
is_not_after() {
  for own in $(echo "$1" | tr , ' '); do
    other=$(echo "$2" | tr , '\n' | grep "^${own%%-*}-") || return 1
    [ "${own##*-}" -le "${other##*-}" ] || return 1
  done
}

# Prints the name of the last log of the server that begins at or before the GTID position $1.
find_first_log() {
  sort -r "$work/logs" | while read -r candidate _; do
    start=$(ask "SELECT BINLOG_GTID_POS('$candidate', 4)" </dev/null) || break
    [ "$start" != NULL ] && is_not_after "$start" "$1" && echo "$candidate" && break
  done
}

# The time at which the binary log on stdin was created, in seconds.
creation_time() {
  od -A n -t u4 -j 4 -N 4 | tr -d ' '
}

# A cluster that was restored or created again has other logs of the same names. They must neither
# replace the stored ones nor be added to them.
ensure_same_history() {
  created=$(creation_time <"$work/$log")
  if [ -f "$copy" ]; then
    [ "$created" = "$(gzip -dc <"$copy" 2>/dev/null | creation_time)" ]
  else
    [ "$created" -le "$(date -u -d "$(described "$backup" ended | tr TZ '  ')" +%s)" ]
  fi || fail "the binary logs of $pod began after $backup: only a new backup can be continued"
}

copy_log() {
  copy=$backup.binlogs/$server_id.$log.gz
  connect "$log_reader" --read-from-remote-server --raw --result-file="$work/" "$log" ||
    fail "$log of $pod cannot be read"
  [ "$log" != "$first_log" ] || ensure_same_history
  { mkdir -p "$backup.binlogs" && gzip -c -1 <"$work/$log" >"$copy.part" && sync "$copy.part" &&
    mv "$copy.part" "$copy"; } || fail "$copy cannot be written"
  rm -f "$work/$log"
}

# Copies the binary logs that continue the backup $1. Runs in a subshell.
copy_logs() (
  backup=$1
  position=$(described "$backup" gtid)
  backup_pod=$(described "$backup" pod)
  [ -n "$position" ] || fail "$backup has no GTID position, so no binary log continues it"
  log_reader=$(find_program mariadb-binlog mysqlbinlog) || exit 1
  lock logs
  choose_server rank_for_logs || fail "no server has binary logs that continue $backup"

  { until=$(server_time "$lag") && server_id=$(ask 'SELECT @@server_id') &&
    ask 'SET SESSION wsrep_sync_wait = IF(@@wsrep_on, 1, 0); SELECT 1 FROM mysql.db LIMIT 0;
      SHOW BINARY LOGS' >"$work/logs"; } || fail "the binary logs of $pod cannot be listed"

  first_log=''
  for copy in "$backup.binlogs/$server_id".*.gz; do
    [ -f "$copy" ] && first_log=${copy#"$backup.binlogs/$server_id".} && first_log=${first_log%.gz}
  done
  [ -n "$first_log" ] || first_log=$(find_first_log "$position")
  cut -f 1 "$work/logs" | grep -xF -A 999999 -e "$first_log" >"$work/wanted" ||
    fail "$pod no longer has the binary logs that continue $backup: only a new backup can be continued"

  while read -r log; do copy_log </dev/null; done <"$work/wanted"
  { echo "$until" >"$backup.binlogs/until.part" &&
    mv "$backup.binlogs/until.part" "$backup.binlogs/until"; } || fail "the volume cannot be written"
  echo "copied the binary logs of $pod for $backup, until $until"
)

run_backup() {
  dumper=$(find_program mariadb-dump mysqldump) || exit 1
  lock backup
  rm -f "$SCHEDULE"-????????T??????Z.sql.*.part
  file=''
  trap 'rm -f "$file.part" "$file.json.part"' EXIT
  previous=$(find_continuable_backup)
  make_backup

  # The backup is good without them. The Job for the logs reports a lasting failure.
  if [ -n "${COPY_LOGS:-}" ]; then
    [ -z "$previous" ] || copy_logs "$previous"
    copy_logs "$file"
  fi
  (lock logs && delete_old_backups) || fail "old backups cannot be deleted"
}

run_logs() {
  newest=$(list_backups | head -n 1)
  [ -n "$newest" ] || { echo "there is no backup yet"; return; }
  continuable=$(find_continuable_backup)
  copy_logs "${continuable:-$newest}"
}

trap 'exit 143' TERM
client=$(find_program mariadb mysql) && work=$(mktemp -d) || exit 1
{ mkdir -p "$FOLDER" && cd "$FOLDER" && [ -w . ]; } || fail "user $(id -u) cannot write to the volume"
read_login
case ${1:-} in
  backup) run_backup ;;
  logs) run_logs ;;
  *) fail "usage: backup.sh backup|logs" ;;
esac
