# shellcheck shell=sh disable=SC2034,SC2154
# Finds the server that a Job of backup.sh reads from.

# The seconds for which a replica may lag behind its primary.
max_lag=10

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

  replica_status=$(query --column-names --vertical --execute='SHOW ALL SLAVES STATUS') || return 1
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

# Whether the GTID position $1 is not after the position $2, in any domain.
is_not_after() {
  for own in $(echo "$1" | tr , ' '); do
    other=$(echo "$2" | tr , '\n' | grep "^${own%%-*}-") || return 1
    [ "${own##*-}" -le "${other##*-}" ] || return 1
  done
}
