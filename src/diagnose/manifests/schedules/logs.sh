# shellcheck shell=sh disable=SC2034,SC2154
# Copies the binary logs that continue a backup of backup.sh.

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
