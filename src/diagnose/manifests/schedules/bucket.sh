# shellcheck shell=sh
# Replaces the storage functions of backup.sh for a bucket, which is the only state of the schedule.
# The current folder starts empty. It gets the descriptions, and an empty file for each other object.
#
# A bucket has no locks, so each object has one writer: one CronJob writes backups, the other logs.
: "${BUCKET:?}" "${RCLONE_FOLDER:?}" "${work:?}"
remote=:s3:$BUCKET

# Makes the objects of the folder $1 that match $2 appear in the local one.
fetch_names() {
  mkdir -p "./$1" && rclone lsf "$remote$1" --files-only --include="$2" --format=sp --separator=' ' \
    --low-level-retries=3 >"$work/listed" || return 1
  while read -r object_size object; do
    : >"$1$object" && echo "$object_size" >"$1.$object.size" || return 1
  done <"$work/listed"
}

fetch_backups() {
  pattern="/$SCHEDULE-????????T??????Z.sql.{gz,zst,gz.rclone,zst.rclone}"
  { fetch_names '' "$pattern" && rclone copy "$remote" . --max-depth=1 --include="$pattern.json"; } ||
    fail "s3://$BUCKET cannot be read"
}

fetch_logs() {
  fetch_names "$1.binlogs/" '/*.gz' || fail "s3://$BUCKET$1.binlogs cannot be listed"
}

stored_size() {
  cat ".$1.size" 2>/dev/null || stat -c %s "$1"
}

read_stored() {
  if [ -s "$1" ]; then cat "$1"; else rclone cat "$remote$1"; fi
}

upload() {
  uploaded=$1
  shift
  rclone copyto "./$uploaded" "$remote$uploaded" --checksum --s3-upload-cutoff=16M "$@" && return
  : >"$work/upload-failed"
  fail "$uploaded cannot be uploaded to s3://$BUCKET"
}

# An object appears whole or not at all, and a description alone is no backup: so the dump comes last.
# A cluster of another namespace may have chosen the same name in the same second.
publish_backup() {
  for part in "$1.json" "$1"; do
    upload "$part" --ignore-existing
    [ "$(rclone cat "$remote$1.json")" = "$(cat "$1.json")" ] ||
      fail "s3://$BUCKET$1.json cannot be read back, or belongs to another backup"
  done
  [ "$(rclone lsf "$remote$1" --format=s)" = "$(stat -c %s "$1")" ] ||
    fail "s3://$BUCKET$1 does not have the size of the dump"
}

publish_log() {
  upload "$1" && : >"$1"
}

delete_stored() {
  rclone delete "$remote$1.binlogs/" --max-depth=1 && rclone deletefile "$remote$1" &&
    rclone deletefile "$remote$1.json"
}

# Continues the logs of the backups before $1 up to their successors.
complete_earlier_logs() {
  successor=$1
  for earlier in $(list_backups | grep -xF -A 999999 -e "$1" | tail -n +2); do
    copied_until=$(read_stored "$earlier.binlogs/until" | tr -cd 0-9)
    [ "${copied_until:-0}" -le "$(described "$successor" ended | tr -cd 0-9)" ] || break
    # Logs that were never copied are begun only for the previous backup.
    [ -n "$copied_until" ] || [ "$successor" = "$1" ] || break
    copy_logs "$earlier" warning ||
      { echo "warning: the logs of $earlier end before the next backup" >&2; break; }
    successor=$earlier
  done
  [ ! -e "$work/upload-failed" ] || fail "the logs of $earlier cannot be uploaded"
}
