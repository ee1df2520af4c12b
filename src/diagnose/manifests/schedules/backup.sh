#!/bin/sh
# Scheduled backups of a MariaDB cluster, written by `kubectl mariadb backup schedule`.
#
#   backup.sh backup   makes a dump with its description, then deletes old backups
#   backup.sh logs     copies the binary logs that continue the newest backup
#
# STATEFUL_SETS has a word NAME:SERVICE:FIRST_ORDINAL:REPLICAS for each StatefulSet of the cluster, or
# NAME:SERVICE for a Deployment or a single pod.
# APPLICATION_ACCOUNT is set if the account can read only its own databases. HIDDEN_DATABASES then has
# the folders of the others.
# WRITER_SERVICE, if there is one, is the Service through which clients reach the primary.
# POOL_ROOM_MIB is what the servers' memory limit leaves for the buffer pool, if that may be larger.
# FOLDER is where the backups are stored. With BUCKET, they only pass through STAGING_FOLDER.
# Exits with 3 after a failure that leaves a stored backup, which another attempt would store again.
set -u
: "${SCHEDULE:?}" "${NAMESPACE:?}" "${CLUSTER:?}" "${FOLDER:=${STAGING_FOLDER:?}}"
: "${STATEFUL_SETS:?}" "${SQL_PORT:?}" "${SESSION_SETUP:?}"
PATH=$PATH:/opt/bitnami/mariadb/bin
export LC_ALL=C
umask 077

# The seconds for which a replica may lag behind its primary.
max_lag=10
severity=error
built_in_users="'', 'PUBLIC', 'root', 'mariadb.sys', 'healthcheck', 'debian-sys-maint'"
user_schemas="NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys', 'lost+found')
  AND LEFT(SCHEMA_NAME, 9) <> '#mysql50#' AND LEFT(SCHEMA_NAME, 16) <> 'kubectl_mariadb_'"

fail() {
  echo "$severity: $*" >&2
  exit 1
}

find_program() {
  command -v "$1" || command -v "$2" || fail "the image has no $1"
}

# Some images have only zstd, which also handles this format.
command -v gzip >/dev/null 2>&1 || gzip() { zstd -q --format=gzip "$@"; }

is_privileged() {
  [ -z "${APPLICATION_ACCOUNT:-}" ]
}

read_login() {
  user=${MARIADB_ROOT_USER:-${MARIADB_MASTER_ROOT_USER:-root}}
  MYSQL_PWD=${MARIADB_ROOT_PASSWORD:-${MYSQL_ROOT_PASSWORD:-${MARIADB_MASTER_ROOT_PASSWORD:-}}}
  if ! is_privileged; then
    user=${MARIADB_USER:-${MYSQL_USER:-}} MYSQL_PWD=${MARIADB_PASSWORD:-${MYSQL_PASSWORD:-}}
  fi
  if [ -n "${PASSWORD_FILE:-}" ]; then
    MYSQL_PWD=$(cat "$PASSWORD_FILE") || fail "the password cannot be read"
  fi
  if [ -n "${PASSWORD_IS_ONE_LINE:-}" ]; then
    MYSQL_PWD=$(printf %s "$MYSQL_PWD" | tr -d '\r\n')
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
    --init-command="$SESSION_SETUP" --batch --raw "$@"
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

# The storage, if it is a volume. bucket.sh replaces these functions.
fetch_backups() { :; }
fetch_logs() { :; }
publish_backup() { :; }
publish_log() { :; }
complete_earlier_logs() { :; }
stored_size() { stat -c %s "$1"; }
read_stored() { cat "$1"; }
delete_stored() { rm -rf "$1.binlogs" && rm -f "$1" "$1.json"; }

# The content of dumps and logs, if it is not encrypted. encryption.sh replaces these.
description_format=1 suffix='' key_id=''
write_content() { cat >"$1"; }
read_content() { read_stored "$1"; }
print_encryption() { :; }

rclone_with_input() {
  SSL_CERT_FILE=$RCLONE_FOLDER/ca-certificates.crt "$RCLONE_FOLDER/rclone" --config=/dev/null \
    --quiet --contimeout=15s --low-level-retries=5 --s3-no-check-bucket --use-server-modtime "$@"
}

rclone() { rclone_with_input "$@" </dev/null; }

# Prints "POD HOST" for every pod, also for those that were added after the schedule.
list_pods() {
  echo "$STATEFUL_SETS" | tr ' ' '\n' | while IFS=: read -r name service ordinal replicas; do
    [ -n "$ordinal" ] || { echo "$name $service"; continue; }
    end=$((ordinal + replicas))
    while :; do
      host=$name-$ordinal.$service
      if ! getent hosts "$host" >/dev/null; then
        [ "$ordinal" -lt "$end" ] || break
        [ "$STATEFUL_SETS" != "$name:$service:$ordinal:1" ] || host=$service
      fi
      echo "$name-$ordinal $host"
      ordinal=$((ordinal + 1))
    done
  done
}

# The NetworkPolicies that admit a new pod may take effect only after its start. Client errors have
# the codes from 2000 on; any other response is the server's.
await_network() {
  deadline=$(($(date +%s) + 30))
  while [ "$(date +%s)" -lt "$deadline" ]; do
    for host in $(list_pods | cut -d ' ' -f 2); do
      ask 'DO 0' 2>&1 | grep -q '^ERROR 20' || return 0
    done
    sleep 1
  done
}

replica_field() {
  printf '%s\n' "$replica_status" | sed -n "s/^ *$1: //p"
}

# Reads the facts of $host, and sets role:
#   member, unsynced      of Galera: Synced in a primary component, or not
#   writable, read-only   a server without a source
#   replica, broken       one with a source: it applies every row, or not
inspect_server() {
  facts=$(ask "SELECT @@hostname, @@server_id, @@wsrep_on, @@log_bin, @@log_slave_updates,
    CONCAT(@@read_only), @@slave_skip_errors = 'OFF' AND @@slave_exec_mode = 'STRICT',
    (SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'),
    (SELECT COUNT(*) FROM mysql.event WHERE status = 'SLAVESIDE_DISABLED'),
    SUBSTRING_INDEX(VERSION(), '.', 1) * 100 + SUBSTRING_INDEX(SUBSTRING_INDEX(VERSION(), '.', 2), '.', -1),
    @@gtid_current_pos") || return 1
  read -r hostname server_id is_galera has_log logs_all read_only applies_all followers \
    foreign_events series current_position <<FACTS
$facts
FACTS
  lag=0

  if [ "$is_galera" = 1 ]; then
    component=$(ask "SELECT GROUP_CONCAT(VARIABLE_VALUE ORDER BY VARIABLE_NAME SEPARATOR ' ')
      FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME IN
      ('wsrep_cluster_size', 'wsrep_cluster_state_uuid', 'wsrep_cluster_status', 'wsrep_local_state')") ||
      return 1
    case $component in *' Primary 4') role=member ;; *) role=unsynced ;; esac
    return
  fi

  replica_status=$(query --vertical --execute='SHOW ALL SLAVES STATUS') || return 1
  if [ -z "$replica_status" ]; then
    logs_all=1
    case $read_only in 0 | OFF) role=writable ;; *) role=read-only ;; esac
  elif replica_field 'Slave_\(IO\|SQL\)_Running' | grep -qvx Yes || [ "$applies_all" != 1 ] ||
    replica_field 'Replicate_[A-Za-z_]*\(DB\|Table\|Ids\)' | grep -q . ||
    replica_field SQL_Delay | grep -qvx 0 || replica_field Seconds_Behind_Master | grep -qx NULL; then
    role=broken
  else
    role=replica lag=$(replica_field Seconds_Behind_Master | sort -n | tail -n 1)
  fi
}

# Writes "ROLE POD HOST IDENTITY FOREIGN_EVENTS LAG SERIES POSITION" for each pod to $work/servers.
survey_servers() {
  : >"$work/components"
  list_pods | while read -r pod host; do
    inspect_server </dev/null || { echo "unknown $pod $host"; continue; }
    echo "$role $pod $host $hostname/$server_id $foreign_events $lag $series $current_position"
    [ "$is_galera" = 0 ] || echo "$component" | grep ' Primary ' >>"$work/components"
  done >"$work/servers"
}

servers_with_role() {
  grep -E "^($1) " "$work/servers"
}

# Makes the server of the line $1 of the survey the current one. Fails if its role has changed.
use_server() {
  read -r surveyed_role pod host _ <<SERVER
$1
SERVER
  [ -n "$host" ] && inspect_server </dev/null && [ "$role" = "$surveyed_role" ]
}

refuse() {
  roles=$(while read -r its_role its_pod _; do printf '%s' "$its_pod is $its_role, "; done <"$work/servers")
  fail "$1 (${roles%, }): see kubectl mariadb doctor $CLUSTER -n $NAMESPACE"
}

# Chooses the member $1, or else the last one among those that run the most scheduled events.
# A canary comes last: the others could not load its dump.
choose_member() {
  smallest=$(sort -n "$work/components" | head -n 1 | cut -d ' ' -f 1)
  if [ "$(wc -l <"$work/components")" -gt "${smallest:-0}" ] ||
    [ "$(cut -d ' ' -f 2 "$work/components" | sort -u | wc -l)" -gt 1 ]; then
    refuse "there are several primary components"
  fi
  use_server "$(servers_with_role "member${1:+ $1}" | sort -k 5,5nr -k 7,7nr -k 2,2 | tail -n 1)" ||
    refuse "no member ${1:+$1 }is Synced in a primary component"
}

# Chooses one of the lines $1 of the survey. Being writable proves nothing: a former primary may be.
choose_primary() {
  if [ -n "${WRITER_SERVICE:-}" ] && host=$WRITER_SERVICE && inspect_server; then
    use_server "$(echo "$1" | grep -F " $hostname/$server_id ")" ||
      refuse "the Service $WRITER_SERVICE does not lead to the primary"
    return
  fi

  { [ "$(echo "$1" | wc -l)" = 1 ] && use_server "$1"; } || refuse "there is no single primary"
  if servers_with_role unknown >/dev/null; then
    { [ "$role" = writable ] && [ "$followers" -gt 0 ] && [ -z "${WRITER_SERVICE:-}" ]; } ||
      refuse "a server that does not respond may be the primary"
  fi
  [ "$followers" -gt 0 ] || while read -r _ other_pod _ _ _ _ _ other_position; do
    is_not_after "$other_position" "$current_position" || refuse "$other_pod is ahead of $pod"
  done <"$work/servers"
}

# Chooses a server that has what clients write, or exits. $1: the pod, if it is a Galera member.
choose_server() {
  survey_servers
  if servers_with_role 'member|unsynced' >/dev/null; then
    choose_member "$1"
  elif candidates=$(servers_with_role writable || servers_with_role read-only); then
    choose_primary "$candidates"
  else
    # The servers form a ring, or their primary is outside of the cluster.
    { ! servers_with_role unknown >/dev/null &&
      use_server "$(servers_with_role replica | sort -k 6,6n | head -n 1)" &&
      [ "$lag" -le "$max_lag" ]; } || refuse "no primary responds"
  fi
}

# Whether the replica of the line $1 gives the same backup as the current server, its primary: with
# the same series and transactions, a GTID position, and the scheduled events enabled.
can_replace_primary() (
  primary_id=$server_id primary_series=$series awaited=$current_position
  primary_state=$(ask "SELECT CONCAT(@@gtid_binlog_state, ',', @@gtid_slave_pos)") && use_server "$1" &&
    [ "$has_log$logs_all$foreign_events" = 110 ] && [ "$lag" -le "$max_lag" ] &&
    [ "$series" = "$primary_series" ] && [ "$(replica_field Master_Server_Id)" = "$primary_id" ] &&
    [ "$(ask "SELECT MASTER_GTID_WAIT('$awaited', $max_lag)")" = 0 ] &&
    state=$(ask 'SELECT @@gtid_binlog_state') || exit 1
  for last in $(echo "$state" | tr , '\n' | grep -v -e "-$primary_id-"); do
    case ,$primary_state, in *",$last,"*) ;; *) exit 1 ;; esac
  done
)

# An application's account cannot read the role of a server, or the position of a dump.
choose_only_server() {
  list_pods >"$work/pods"
  [ "$(wc -l <"$work/pods")" = 1 ] || fail "the account $user cannot find out which server is the primary"
  read -r pod host <"$work/pods"
  role='the only server' has_log=0 logs_all=0 foreign_events=0
  ask 'DO 0' || fail "$pod does not respond"
}

choose_backup_source() {
  is_privileged || { choose_only_server; return; }
  choose_server ''
  replica=$(servers_with_role replica | while read -r line; do
    can_replace_primary "$line" </dev/null && echo "$line" && break
  done)
  [ -z "$replica" ] || use_server "$replica" || refuse "$pod has stopped replicating"
}

unix_time() {
  date -u -d "$(echo "$1" | tr T ' ' | tr -d Z)" +%s
}

print_settings() {
  query --skip-column-names <"${0%/*}/settings.sql"
}

server_time() {
  ask "SELECT DATE_FORMAT(UTC_TIMESTAMP() - INTERVAL $1 SECOND, '%Y-%m-%dT%H:%i:%sZ')"
}

# The backups of this schedule and this cluster, the newest first.
list_backups() {
  for description in "$SCHEDULE"-????????T??????Z.sql.*.json; do
    [ -f "${description%.json}" ] &&
      [ "$(described "${description%.json}" namespace)" = "$NAMESPACE" ] &&
      [ "$(described "${description%.json}" name)" = "$CLUSTER" ] &&
      echo "${description%.json}"
  done | sort -r
}

# The newest backup with a GTID position. That of a replica without a binary log has none.
find_continuable_backup() {
  list_backups | while read -r candidate; do
    [ -n "$(described "$candidate" gtid)" ] && echo "$candidate" && break
  done
}

# Prints the field $2 of the description of the backup $1, unless it is null.
described() {
  sed -n "s/^  \"$2\": //p" "$1.json" | sed -e '/^null/d' -e 's/,$//' -e 's/"//g'
}

# Prints the databases that have tables in the backup $1, as JSON.
described_databases() {
  tr -d '\n' <"$1.json" | grep -oE '"name": "([^"\\]|\\.)*", *"tables": "?[1-9]' | sed 's/, *"tables": "*.$//'
}

quoted_sql() {
  echo "'\`', REPLACE($1, '\`', '\`\`'), '\`'"
}

print_accounts() {
  is_privileged || { : >"$work/users"; return; }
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

# Writes the options of mariadb-dump to $work/options, the parts that cannot be read to
# $work/missing, and what no dump can keep to $work/left-out.
plan_dump() {
  schemas="(SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME $user_schemas)"
  # A dump ends at the first view that cannot be read. Such a view has no columns.
  broken_views="FROM information_schema.VIEWS WHERE TABLE_SCHEMA IN $schemas
    AND (BINARY TABLE_SCHEMA, BINARY TABLE_NAME) NOT IN
      (SELECT BINARY TABLE_SCHEMA, BINARY TABLE_NAME FROM information_schema.COLUMNS)"
  versioned="FROM information_schema.TABLES
    WHERE TABLE_SCHEMA IN $schemas AND TABLE_TYPE = 'SYSTEM VERSIONED'"
  events=mysql.event
  accounts_left_out="JSON_QUOTE('the grants to PUBLIC') FROM mysql.global_priv WHERE User = 'PUBLIC'
    AND (JSON_VALUE(Priv, '\$.access') > 0 OR EXISTS (SELECT 1 FROM mysql.tables_priv WHERE User = 'PUBLIC')
      OR EXISTS (SELECT 1 FROM mysql.procs_priv WHERE User = 'PUBLIC')
      OR EXISTS (SELECT 1 FROM mysql.db, $schemas AS dumped WHERE User = 'PUBLIC' AND BINARY SCHEMA_NAME LIKE Db))"
  if ! is_privileged; then
    events='(SELECT EVENT_NAME AS name, STATUS FROM information_schema.EVENTS) AS events'
    accounts_left_out="JSON_QUOTE('the accounts, and any databases of other accounts')"
  fi
  # Old programs cannot dump a history, and none can dump one that is kept by transaction.
  dumps_history=0
  "$dumper" --no-defaults --help | grep -q -e --dump-history &&
    dumps_history="NOT EXISTS (SELECT 1 FROM information_schema.COLUMNS
      WHERE GENERATION_EXPRESSION = 'ROW START' AND DATA_TYPE = 'bigint')"

  ask "SET SESSION wsrep_sync_wait = IF(@@wsrep_on, 1, 0);
    SELECT CONCAT('--ignore-table=', TABLE_SCHEMA, '.', TABLE_NAME) $broken_views;
    SELECT DISTINCT '--dump-history' $versioned AND $dumps_history;
    SELECT '--events' FROM DUAL WHERE @@event_scheduler <> 'DISABLED';
    SELECT '--master-data=2\n--gtid' FROM DUAL WHERE $has_log AND ($logs_all OR @@wsrep_on);
    SELECT '--databases\n--'; $schemas ORDER BY 1" >"$work/options" &&
    ask "SELECT JSON_QUOTE(CONCAT('the view ', TABLE_SCHEMA, '.', TABLE_NAME,
        ', which cannot be read')) $broken_views;
      SELECT JSON_QUOTE('the events, which cannot be read with event_scheduler=DISABLED')
        FROM $events WHERE @@event_scheduler = 'DISABLED' LIMIT 1" >"$work/missing" &&
    print_hidden_objects >>"$work/missing" &&
    ask "SELECT JSON_QUOTE(CONCAT('the history of ', GROUP_CONCAT(TABLE_SCHEMA, '.', TABLE_NAME SEPARATOR ', ' LIMIT 30)))
        $versioned AND NOT ($dumps_history) HAVING COUNT(*);
      SELECT $accounts_left_out" >"$work/left-out" &&
    ask "SELECT JSON_OBJECT('name', SCHEMA_NAME, 'tables', CAST(COUNT(TABLE_NAME) AS UNSIGNED),
        'dataBytes', CAST(COALESCE(SUM(DATA_LENGTH), 0) AS UNSIGNED))
      FROM information_schema.SCHEMATA LEFT JOIN information_schema.TABLES
        ON BINARY TABLE_SCHEMA = BINARY SCHEMA_NAME AND TABLE_TYPE <> 'VIEW'
      WHERE SCHEMA_NAME $user_schemas GROUP BY BINARY SCHEMA_NAME" >"$work/databases" &&
    ask "SELECT JSON_QUOTE(name) FROM $events WHERE status = 'ENABLED'" >"$work/events"
}

# A new server has only accounts. One that has lost its databases must not seem to be backed up.
plan_dump_without_databases() {
  last=$(list_backups | head -n 1)
  [ -z "$last" ] || [ -z "$(described_databases "$last")" ] ||
    fail "$pod has no database of users, but $last has: there is nothing to back up"
  echo "warning: $pod has no database of users yet" >&2
  # mariadb-dump requires the name of a table, even if it prints nothing of it.
  printf '%s\n' --no-data --no-create-info --skip-routines --skip-triggers information_schema ENGINES \
    >"$work/options"
}

# With the server's sql_select_limit, mariadb-dump drops rows, columns and tables without an error.
# It has no --init-command, but from 10.6 on its library accepts one in a connection string.
set_up_dump_session() {
  dump_host="host=$host;init_command={$SESSION_SETUP}"
  query --host="$dump_host" --execute='DO 0' 2>/dev/null && return
  dump_host=$host
  [ "$(ask 'SELECT @@global.sql_select_limit = ~0')" = 1 ] ||
    fail "the sql_select_limit of $pod would cut the dump short: remove that setting"
}

print_dump() {
  set --
  while IFS= read -r option; do set -- "$@" "$option"; done <"$work/options"
  connect "$dumper" --host="$dump_host" --default-character-set=utf8mb4 --max-allowed-packet=1G \
    --single-transaction --quick --routines --triggers --hex-blob --skip-add-locks --skip-lock-tables \
    --add-drop-database "$@" && print_accounts && : >"$work/dumped"
}

# Compresses stdin with the command "$2"… into the file $1.
store_packed() {
  stored_file=$1
  shift
  rm -f "$work/packed"
  { "$@" -c -1 && : >"$work/packed"; } | write_content "$stored_file" && [ -f "$work/packed" ]
}

# Reads the stored file back, and sets gtid to its position as a JSON value.
read_back() {
  gtid=$({ read_content "$file.part" | "$packer" -dc && : >"$work/read"; } |
    grep -a '^-- SET GLOBAL gtid_slave_pos=' | tail -n 1 | cut -d "'" -f 2)
  gtid=${gtid:+\"$gtid\"}
  [ -f "$work/read" ]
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
    lower_case=$(ask 'SELECT @@lower_case_table_names') || return 1
  settings=\"$(print_settings)\" || settings=null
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
  "gtid": ${gtid:-null},
  "databases": [$(paste -s -d , "$work/databases")],
  "lowerCaseTableNames": $lower_case,
  "hasAllDatabases": $(is_privileged && echo true || echo false),
  "events": [$(paste -s -d , "$work/events")],
  "incomplete": $([ -s "$work/missing" ] && echo true || echo false),
  "leftOut": [$(cat "$work/missing" "$work/left-out" | paste -s -d , -)],
  "accounts": [$(paste -s -d , "$work/users")],
  "compression": "$packer",
  "sizeBytes": $(stat -c %s "$file.part"),
  "sha256": "${sha256%% *}"
}
DESCRIPTION
}

# Runs the SQL file $1 for the databases of the dump.
run_sql_file() {
  { echo "SET @began = $(unix_time "$began"), group_concat_max_len = 16777216;
    SET @databases = (SELECT CONCAT('[', GROUP_CONCAT(JSON_QUOTE(SCHEMA_NAME)), ']') FROM $schemas AS dumped);"
    cat "${0%/*}/$1"; } | query --skip-column-names
}

print_corrected_dump() {
  run_sql_file definitions.sql >"$work/corrections" ||
    echo '"any emojis in ENUM and SET columns, and in defaults"' >>"$work/missing"
  if [ -s "$work/corrections" ]; then
    print_dump | sed -f "$work/corrections" || rm -f "$work/dumped"
  else
    print_dump
  fi
}

print_inexact_parts() {
  run_sql_file inexact.sql ||
    echo 'any FLOAT digits after the sixth, and the consistency of non-InnoDB tables'
  ask "SELECT 'any rows that MyISAM and Aria tables have only on other members' FROM information_schema.TABLES
    WHERE @@wsrep_on AND TABLE_SCHEMA IN $schemas AND ENGINE IN ('MyISAM', 'Aria') LIMIT 1"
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
  needed=$(ask "SELECT LEAST(@@innodb_buffer_pool_size, GREATEST(SUM(DATA_LENGTH), $files - SUM(DATA_FREE + INDEX_LENGTH))) DIV 1048576 AS needed
    FROM information_schema.TABLES WHERE ENGINE = 'InnoDB' AND TABLE_SCHEMA IN $schemas
    HAVING needed > GREATEST($POOL_ROOM_MIB, (SELECT 4 + (@@innodb_buffer_pool_size - VARIABLE_VALUE * @@innodb_page_size) DIV 1048576
      FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'INNODB_BUFFER_POOL_PAGES_FREE'))") || fail "$pod does not respond"
  [ -z "$needed" ] ||
    fail "a dump would get $pod OOMKilled: it fills $needed MiB of the buffer pool, and $POOL_ROOM_MIB MiB fit. Lower innodb_buffer_pool_size with SET GLOBAL. Or, only if the data is on a PVC, raise the memory limit, which replaces the pod, and run kubectl mariadb backup schedule $CLUSTER --name $SCHEDULE --refresh -n $NAMESPACE"
}

make_backup() {
  ensure_no_restore
  choose_backup_source
  was_read_only=$(ask 'SELECT @@read_only')
  set_up_dump_session
  [ "$foreign_events" = 0 ] ||
    echo "warning: $foreign_events events run on another server, and are disabled in the backup" >&2
  plan_dump || fail "the databases of $pod cannot be listed"
  [ -s "$work/databases" ] || plan_dump_without_databases
  ensure_pool_fits

  packer=gzip extension=gz
  command -v zstd >/dev/null && packer=zstd extension=zst
  began=$(server_time 0) || fail "$pod does not respond"
  file=$SCHEDULE-$(echo "$began" | tr -d :-).sql.$extension$suffix
  [ ! -e "$file" ] || fail "$file exists already"

  echo "backing up $pod ($role) to $file"
  print_corrected_dump | store_packed "$file.part" "$packer" -q || fail "$file cannot be written"
  [ -f "$work/dumped" ] || fail "the dump of $pod is incomplete"
  ensure_no_restore
  # A restore begins with that, and the mounted operation may be a minute old.
  [ "$(ask 'SELECT @@read_only')" = "$was_read_only" ] || fail "read_only of $pod has changed during the dump"
  print_inexact_parts | sed -e 's/["\\]/\\&/g' -e 's/.*/"&"/' >>"$work/left-out"
  read_back || fail "$file cannot be read back"
  print_description >"$file.json.part" || fail "$file.json cannot be written"
  { sync "$file.part" "$file.json.part" && mv "$file.part" "$file" &&
    mv "$file.json.part" "$file.json" && sync .; } || fail "$file cannot be completed"
  publish_backup "$file"
  echo "$file is stored"
  sed 's/^/left out: /' "$work/left-out"
}

is_of_same_directory() {
  recorded=$(described "$2" dataDirectories)
  for created in $(described "$1" dataDirectories | tr ' ' '\n' | grep '^[1-9]'); do
    case " $recorded " in *" $created "*) return 0 ;; esac
    # An earlier release made it, while the present directory existed or before.
    grep -q '^  "dataDirectories"' "$2.json" || [ "$created" -gt "$(unix_time "$(described "$2" began)")" ] || return 0
  done
  return 1
}

# Backups outlive the cluster. One that was created again or emptied has the same name, and soon
# the same tables, but its backup $1 does not replace the earlier $2.
may_replace() {
  [ "$1" != "$2" ] || return 0
  if ! is_of_same_directory "$1" "$2"; then
    difference='may be of another data directory'
  elif [ -n "$key_id" ] && described "$2" keyId | grep -qvxF -e "$key_id"; then
    difference='was encrypted with another key'
  elif [ "$(stored_size "$2")" -gt "$((2 * $(stored_size "$1")))" ]; then
    difference='is more than twice as large as the new backup'
  else
    return 0
  fi
  echo "warning: $2 $difference, so it stays: see kubectl mariadb backup list cronjob/$SCHEDULE -n $NAMESPACE" >&2
  return 1
}

is_within_retention() {
  if [ -n "${KEEP_COUNT:-}" ]; then
    [ "$intact_count" -lt "$KEEP_COUNT" ]
  else
    [ "$intact_count" = 0 ] || [ "$(described "$1" began | tr -cd 0-9)" -ge "$oldest_kept" ]
  fi
}

# Prints the backups that `backup prune` would delete. Beyond the retention, each database keeps its
# newest intact backup, and its newest complete one.
list_expired_backups() {
  oldest_kept=$(date -u -d "@$(($(date +%s) - ${KEEP_SECONDS:-0}))" +%Y%m%d%H%M%S) &&
    echo none >"$work/covered" || return 1
  intact_count=0
  list_backups | while read -r stored; do
    may_replace "$file" "$stored" || continue
    contents=$(described_databases "$stored" |
      if [ "$(described "$stored" incomplete)" = true ]; then cat; else sed 'p; s/^/complete /'; fi)
    uncovered=$(printf '%s\n' "$contents" | grep -vxF -f "$work/covered")
    if [ -z "$uncovered" ] && ! is_within_retention "$stored"; then
      echo "$stored"
    elif [ "$(stored_size "$stored")" = "$(described "$stored" sizeBytes)" ] &&
      { [ -z "$uncovered" ] || [ "$(read_stored "$stored" | sha256sum)" = "$(described "$stored" sha256)  -" ]; }; then
      intact_count=$((intact_count + 1))
      printf '%s\n' "${uncovered:-none}" >>"$work/covered"
    else
      echo "warning: $stored is damaged, and is not counted" >&2
    fi
  done
}

delete_old_backups() {
  # A cluster that was created again must not displace the backups that it needs.
  if [ -z "$(described_databases "$file")" ]; then
    echo "warning: $CLUSTER has no tables, so no backup is deleted" >&2
    return
  fi

  list_expired_backups >"$work/expired" || return 1
  grep -vxF -e "$file" "$work/expired" | while read -r old; do
    echo "deleting $old"
    delete_stored "$old" || exit 1
  done
}

# Whether the GTID position $1 is not after the position $2, in any domain.
is_not_after() {
  for own in $(echo "$1" | tr , ' '); do
    other=$(echo "$2" | tr , '\n' | grep "^${own%%-*}-") || return 1
    [ "${own##*-}" -le "${other##*-}" ] || return 1
  done
}

# Prints the name of the log in which the server reached the GTID position $1. The later logs of an
# idle server begin at that position too, but do not show that they continue the backup.
find_first_log() {
  sort -r "$work/logs" | while read -r candidate _; do
    start=$(ask "SELECT BINLOG_GTID_POS('$candidate', 4)" </dev/null) || break
    { [ "$start" != NULL ] && is_not_after "$start" "$1"; } || continue
    echo "$candidate"
    is_not_after "$1" "$start" || break
  done | tail -n 1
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
    [ "$created" = "$(read_content "$copy" | gzip -dc 2>/dev/null | creation_time)" ]
  else
    [ "$created" -le "$(unix_time "$(described "$backup" ended)")" ]
  fi || fail "the binary logs of $pod began after $backup: only a new backup can be continued"
}

copy_log() {
  copy=$backup.binlogs/$server_id.$log.gz
  connect "$log_reader" --read-from-remote-server --raw --result-file="$work/" "$log" ||
    fail "$log of $pod cannot be read"
  [ "$log" != "$first_log" ] || ensure_same_history
  { mkdir -p "$backup.binlogs" && store_packed "$copy.part" gzip -n <"$work/$log" && sync "$copy.part" &&
    mv "$copy.part" "$copy"; } || fail "$copy cannot be written"
  rm -f "$work/$log"
  publish_log "$copy"
}

# Without log_slave_updates, a promoted server has not logged what it replicated. The backup, or the
# last stored log of the former primary, must reach as far.
ensure_no_gap() {
  unlogged=$(ask "SELECT IF(@@log_slave_updates, '', @@gtid_slave_pos)") || fail "$pod does not respond"
  for replicated in $(echo "$unlogged" | tr , ' '); do
    is_not_after "$replicated" "$position" && continue
    for copy in "$backup.binlogs/$(echo "$replicated" | cut -d - -f 2)".*.gz; do :; done
    # What the server replicated before it was backed up is in the backup.
    [ -f "$copy" ] || [ "$pod" != "$backup_pod" ] || continue
    read_content "$copy" | gzip -dc | "$log_reader" --no-defaults --loose-skip-gtid-strict-mode - |
      grep -aqwF -e "$replicated" ||
      fail "the stored logs lack $replicated, which $pod has not logged: only a new backup can be continued"
  done
}

# Copies the binary logs that continue the backup $1. Runs in a subshell.
# $2 is "warning" if the Job succeeds without them.
copy_logs() (
  backup=$1 severity=${2:-error}
  position=$(described "$backup" gtid)
  backup_pod=$(described "$backup" pod)
  [ -n "$position" ] || fail "$backup has no GTID position, so no binary log continues it"
  [ "$(described "$backup" keyId)" = "$key_id" ] || fail "the key has changed since $backup: only a new backup can be continued"
  log_reader=$(find_program mariadb-binlog mysqlbinlog) || exit 1
  lock logs
  fetch_logs "$backup"
  # The logs of Galera members differ, so only those of the pod of the backup continue it.
  choose_server "$backup_pod"
  [ "$has_log$logs_all" = 11 ] || fail "$pod has no binary logs that continue $backup"

  { until=$(server_time "$lag") &&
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
  ensure_no_gap
  if settings=$(print_settings); then
    record=$backup.binlogs/settings.${settings%% *}
    { echo "$settings" >"$record.part" && mv "$record.part" "$record"; } || fail "the volume cannot be written"
    publish_log "$record"
  fi
  { echo "$until" >"$backup.binlogs/until.part" &&
    mv "$backup.binlogs/until.part" "$backup.binlogs/until"; } || fail "the volume cannot be written"
  publish_log "$backup.binlogs/until"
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
  if [ -n "${COPY_LOGS:-}" ] && [ -s "$work/databases" ]; then
    [ -z "$previous" ] || copy_logs "$previous" warning
    copy_logs "$file" warning
  fi
  (lock logs && delete_old_backups) || { echo "error: old backups cannot be deleted" >&2; exit 3; }
  if [ -s "$work/missing" ]; then
    echo "error: $file is incomplete: it lacks $(paste -s -d , "$work/missing")" >&2
    exit 3
  fi
}

run_logs() {
  newest=$(list_backups | head -n 1)
  [ -n "$newest" ] || { echo "there is no backup yet"; return; }
  ! grep -qF '"databases": []' "$newest.json" || { echo "no backup has a database yet"; return; }
  continuable=$(find_continuable_backup)
  copy_logs "${continuable:-$newest}" && complete_earlier_logs "$continuable"
}

trap 'exit 143' TERM
client=$(find_program mariadb mysql) && work=$(mktemp -d) || exit 1
{ mkdir -p "$FOLDER" && cd "$FOLDER" && [ -w . ]; } || fail "user $(id -u) cannot write to the volume"
# shellcheck source=/dev/null
[ -z "${STAGING_FOLDER:-}" ] || . "${0%/*}/bucket.sh"
# shellcheck source=/dev/null
[ -z "${KEY_SECRET:-}" ] || . "${0%/*}/encryption.sh"
read_login
await_network
fetch_backups
case ${1:-} in
  backup) run_backup ;;
  logs) run_logs ;;
  *) fail "usage: backup.sh backup|logs" ;;
esac
