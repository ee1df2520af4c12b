# shellcheck shell=sh disable=SC2154,SC2015,SC2034
# The files of `pvc move`, after target.sh. Set by the caller: old (the folder), moved_datadir, and includes_binlog (yes or empty).

list_entries() { find . -mindepth 1 -maxdepth 1 ! -name lost+found; }
measure() { echo "kubectl-mariadb: size $(du -sk "$1/" 2>/dev/null | cut -f 1)"; }

# In the helper pod, after server.sh.
inspect_volumes() {
  [ -w "$new" ] || fail "user $(id -u) cannot write to the new volume: set securityContext.fsGroup in the pod template"
  report room $(($(df -Pk "$new" | { read -r _; read -r _ _ _ free _; echo "$free"; }) + $(du -sk "$new" 2>/dev/null | cut -f 1)))
  [ ! -d "$old" ] || measure "$old"
}

copy_files() {
  begin_copy
  [ -r "$old" ] || fail "$old cannot be read"
  report digest "$(print_digest "$old")"
  copy_owner "$old" "$new"
  for entry in "$old"/* "$old"/.[!.]* "$old"/..?*; do
    { [ -e "$entry" ] || [ -L "$entry" ]; } && [ ! -S "$entry" ] && [ "$entry" != "$old/lost+found" ] || continue
    cp -a "$entry" "$staging/" || fail "the files could not be copied"
  done
  place_copy
}

store_files() { tar -x -p -f - -C "$staging"; }

receive_files() {
  beat
  ended=$({ { receive_from_peer; echo "received:$?" >&3; } | { store_files >&2; echo "stored:$?" >&3; cat >/dev/null; }; } 3>&1)
  case $ended in *stored:0*) ;; *) fail "the files could not be stored" ;; esac
  case $ended in *received:0*) ;; *) fail "the files did not arrive" ;; esac
  place_copy
  rest
  echo "$done"
}

start_on_copy() {
  [ ! -d "$moved_datadir/mysql" ] || default_datadir=$moved_datadir
  locate
  is_on_volume "$data" && [ -d "$data/mysql" ] || fail "the copy has no database in $data"
  give_to_owner "$data"
  [ -n "$includes_binlog" ] || { binlog=''; set -- --skip-log-bin; }
  begin_test
  start_server --skip-grant-tables --innodb-buffer-pool-size=64M "$@" || fail "no server starts on the copy: $(print_cause "$run/log")"
}

finish_copy() { rm -f "$record"; sync -f "$new" 2>/dev/null || sync; }

# In the server's container.
inspect_source() {
  command -v tar >/dev/null || echo "kubectl-mariadb: lacks tar"
  measure "$path"
  echo "$done"
}

# In the server's container. Text logs keep growing, which makes GNU tar exit with 1.
send_files() {
  cd "$mount_path" || fail "$mount_path cannot be entered"
  beat
  ended=$({ { list_entries | tar_listed; echo "read:$?;" >&3; } | { send_to_peer; echo "sent:$?" >&3; }; } 3>&1)
  case $ended$(tar --version 2>&1) in *read:0*|*'read:1;'*GNU*) ;; *) fail "the files could not be read" ;; esac
  case $ended in *sent:0*) ;; *) fail "the files could not be sent" ;; esac
  rest
  echo "$done"
}
