# shellcheck shell=sh disable=SC2034,SC2154
# Deletes the backups of backup.sh that have expired.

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
  echo none >"$work/expired"
  # A cluster that was created again must not displace the backups that it needs.
  if [ -z "$(described_databases "$file")" ]; then
    echo "warning: $CLUSTER has no tables, so no backup is deleted" >&2
    return
  fi

  list_expired_backups >>"$work/expired" || return 1
  grep -vxF -e "$file" -e none "$work/expired" | while read -r old; do
    echo "deleting $old"
    delete_stored "$old" || exit 1
  done
}

# `backup show` reads this from the status of the pod, without opening the storage.
report_earliest_backup() {
  earliest=$(list_backups | grep -vxF -f "$work/expired" | tail -n 1)
  [ ! -w /dev/termination-log ] || echo "earliest $(described "$earliest" began)" >/dev/termination-log
}
