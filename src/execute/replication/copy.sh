# A physical copy of a running server. POSIX sh, after client.sh, common.sh and folders.sh.

begin_copy() {
  find_server
  find_socket
  find_client && log_in
  find_tool mariadb-backup mariabackup
  # With a read-only root file system, there may be no /tmp.
  work=$(mktemp -d 2>/dev/null || mktemp -d -p "$(ask 'SELECT @@tmpdir' | cut -d : -f 1)") || fail "a temporary directory cannot be created"
  trap 'rm -rf "$work"' EXIT
  [ -z "$as" ] || chown "$user" "$work"
  copied_datadir=$(ask 'SELECT @@datadir') && [ -n "$copied_datadir" ] || fail "the server does not report its data directory"
  leave_out_foreign_folders
}

# Sets selection, the option that leaves out foreign folders which mariadb-backup cannot read, whose name mbstream rejects because it
# begins with a dot, or that have copies of tablespaces. A name with a dot or a blank cannot be excluded: then all databases are listed
# instead. Of other foreign folders, mariadb-backup copies only the files of tables, and no restore uses them.
leave_out_foreign_folders() {
  excluded='' selection='' left_out=''
  for folder in "$copied_datadir"/* "$copied_datadir"/.[!.]*; do
    is_foreign_folder "$folder" || continue
    name=${folder##*/}
    case $name in
      lost+found|.*) ;;
      '#binlog_cache_files') continue ;;
      *) if $as test -r "$folder"; then
          any_exists "$folder"/* && ! any_exists "$folder"/*.index "$folder"/ibdata* "$folder"/ib_logfile* "$folder"/undo[0-9]* "$folder"/aria_log* &&
            note_left_out "the folder $name, which is not a database"
          any_exists "$folder"/*.ibd || continue
        else
          note_left_out "the folder $name, which cannot be read"
        fi ;;
    esac
    case $name in *[!A-Za-z0-9_+-]*) selection=--databases-file=$work/databases ;; *) excluded="$excluded $name" ;; esac
  done
  if [ -n "$selection" ]; then print_database_folders >"$work/databases"
  elif [ -n "$excluded" ]; then selection=--databases-exclude=${excluded# }
  fi
}

any_exists() {
  for path; do [ ! -e "$path" ] || return 0; done
  return 1
}

note_left_out() {
  left_out="${left_out}kubectl-mariadb: left out $1
"
}

print_database_folders() {
  for folder in "$copied_datadir"/*; do ! is_database_folder "$folder" || echo "${folder##*/}"; done
}

# Fails if a database is missing from the list with which the copy began.
has_listed_all_databases() {
  [ -e "$work/databases" ] || return 0
  unlisted=$(print_database_folders | grep -vxF -m 1 -f "$work/databases") || return 0
  echo "error: the database $unlisted was created during the copy, and is not in it: run the command again" >"$work/log"
  return 1
}

# Prints the copy; the log of mariadb-backup is in $work/log.
print_copy() {
  $as "$tool" ${defaults:+"$defaults"} --backup "$@" ${selection:+"$selection"} --stream=xbstream --target-dir="$work/t" --user="$user" ${socket:+--socket="$socket"} \
    ${remote_host:+"--datadir=$copied_datadir"} $tcp 2>"$work/log" && tail -n 1 "$work/log" | grep -q 'completed OK!' && has_listed_all_databases
}
