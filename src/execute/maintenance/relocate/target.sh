# shellcheck shell=sh disable=SC2154,SC2015
# Which files on the new volume a move may delete: those of its unfinished copy, or exactly those with disposable_digest.
# Set by the caller: new (the folder), mount_path (where the server has the volume), move_id, and disposable_digest (or empty).

# While a copy is unfinished, this file lists what it has put in place, and tells when a server began to test it. Its own time is the
# last at which that server ran.
record_name=.kubectl-mariadb-move-$move_id
record=$new/$record_name
record_lag_seconds=5
# Files are written here first, so that a partial one cannot be confused with a file of another pod.
staging=$record.part
# What that server may add, and which of the copied files it may change.
server_files='/(ibtmp1|ib_logfile[0-9]+|ddl_recovery.*\.log|tc\.log|#sql.*|[^/]*\.([0-9]{6,}(\.idx)?|state|~rec~))$'
engine_files='(/(ibdata[0-9]+|undo[0-9]+|aria_log_control|redo-state)|\.(ibd|M[AY][ID]|CSM|index|info))$'

find_files() ( # find_files FOLDER ACTION…
  cd "$1" && shift && find . \( -path ./lost+found -o -path "./${staging##*/}" \) -prune -o ! -type d ! -type s ! -name "$record_name" "$@"
)
# With the time of the last write: an fsGroup renews that of the last change at each mount.
list_files() { find_files "$1" -exec stat -c '%Y %s %n' {} +; }
print_digest() { list_files "$1" | LC_ALL=C sort | sha256sum | cut -d ' ' -f 1; }

# Prints a file that is neither as it was copied, nor one that the testing server was writing.
print_foreign_file() (
  export LC_ALL=C
  [ -f "$record" ] || { list_files "$new" | sort -n | tail -n 1 | cut -d ' ' -f 3-; exit; }
  start=$(grep '^tested ' "$record" | cut -d ' ' -f 2)
  end=$(($(stat -c %Y "$record") + record_lag_seconds))
  { list_files "$new"; cat "$record"; echo; cat "$record"; echo; } | sort | uniq -u | while read -r time _ name; do
    if [ -n "$start" ] && [ "$start" -le "$time" ] && [ "$time" -le "$end" ]; then
      printf '%s\n' "$name" | grep -qE "$server_files" && continue
      cut -d ' ' -f 3- "$record" | grep -E "$engine_files" | grep -qxF "$name" && continue
    fi
    printf '%s\n' "${name:-$time}"
    break
  done
)

is_disposable() {
  for tool in find stat sort uniq tail cut; do find_tool "$tool"; done
  find_files "$new" -print >/dev/null 2>&1 || fail "the new volume has a folder that user $(id -u) cannot read"
  [ -z "$disposable_digest" ] || [ "$disposable_digest" != "$(print_digest "$new")" ] || return 0
  foreign=$(print_foreign_file)
  [ -n "$foreign" ] || return 0
  report foreign "${foreign#./}"
  return 1
}

# Only after is_disposable. Folders outside of the server's mount stay, because a subPath may be mounted from them.
clear_new_volume() {
  # For an interruption. A full volume is cleared without it.
  { echo; list_files "$new"; } | cat 2>/dev/null >>"$record"
  find_files "$new" -exec rm -f {} + && rm -rf "$staging" "$record" || fail "the new volume cannot be cleared"
  find "$mount_path" -xdev -depth -mindepth 1 -type d ! -name lost+found -exec rmdir {} + 2>/dev/null
}

begin_copy() {
  clear_new_volume
  touch "$record" && mkdir "$staging" || fail "the new volume cannot be written"
}

# The kubelet owns the folders that exist already.
move_into() {
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    [ -e "$entry" ] || [ -L "$entry" ] || continue
    if [ -d "$entry" ] && [ ! -L "$entry" ] && [ -d "$2/${entry##*/}" ]; then
      copy_owner "$entry" "$2/${entry##*/}"
      move_into "$entry" "$2/${entry##*/}"
    else
      [ ! -e "$2/${entry##*/}" ] || fail "another pod has written ${entry##*/} to the new volume"
      mv "$entry" "$2/" || fail "the copy could not be put in place"
    fi
  done
}
copy_owner() { [ "$(id -u)" != 0 ] || chown "$(stat -c %u:%g "$1")" "$2"; }

place_copy() {
  find "$staging" -type s -exec rm -f {} +
  list_files "$staging" >>"$record" || fail "the new volume cannot be written"
  move_into "$staging" "$new"
  rm -rf "$staging"
}

begin_test() {
  # By the clock of the volume.
  touch "$record" && start=$(stat -c %Y "$record") && echo "tested $start" >>"$record" || fail "the new volume cannot be written"
  keep_record_current
}

keep_record_current() {
  (
    exec </dev/null >/dev/null 2>&1 9<&-
    while touch -c "$record" && { kill -0 $$ || is_server_running; }; do sleep 1; done
  ) &
}

report_new_digest() { report digest "$(print_digest "$new")"; }

inspect_copy() {
  touch -c "$record"
  is_disposable
  report_new_digest
}
