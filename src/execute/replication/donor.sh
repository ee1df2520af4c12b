# Sends a copy of a server's data. POSIX sh, after client.sh, common.sh, follow.sh and copy.sh. Set by the caller: home, the data directory.

# Whether all files are in the data directory.
is_in_one_place() {
  find_server
  find_configured
  elsewhere='--(innodb[-_](log[-_]group[-_]home[-_]dir|data[-_]home[-_]dir|undo[-_]directory)|aria[-_]log[-_]dir[-_]path)='
  other=$(printf '%s\n%s\n' "$options" "$configured" | grep -E -- "$elsewhere" | head -n 1)
  [ -z "$other" ] || fail "it keeps files outside of its data directory ($other): copying such a server is not supported"
}

# Sends a physical copy to the other pod of a relay, while the server keeps running.
give() {
  find_tool mbstream
  packer=$tool
  begin_copy
  beat end_if_blocking_clients
  ended=$({ { print_copy; echo "copied:$?" >&3; print_image_files; } | send_to_peer; echo "sent:$?"; } 3>&1)
  rest
  case $ended in *copied:0*) ;; *) fail "$(print_cause "$work/log")" ;; esac
  case $ended in *sent:0*) ;; *) fail "the connection to the receiver failed" ;; esac
  echo "$done"
}

# The official image has an account for its probes, with a password that only the first file contains. Without the second, Bitnami's image runs
# the init scripts again. mbstream accepts no name that begins with a dot.
print_image_files() {
  for name in my-healthcheck.cnf user_scripts_initialized; do
    [ ! -f "$home/.$name" ] || (cp "$home/.$name" "$work/$name" && cd "$work" && "$packer" -c "$name")
  done
}
