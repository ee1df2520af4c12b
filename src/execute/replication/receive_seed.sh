# shellcheck shell=sh disable=SC2154
# Delivers a copy to the helper pod in which seed.sh waits for it. POSIX sh, after common.sh. Set by the caller: datadir.

seed=$datadir/.kubectl-mariadb-seed
read -r host </proc/sys/kernel/hostname
signals=$seed/.kubectl-mariadb-$host
umask 077

# The folder of an earlier attempt may still be there, and is about to be deleted.
await_folder() {
  until [ -d "$signals" ]; do sleep 0.2; done
}

# Writes the replication source, whose bytes are the escapes in $in_octal.
write_source_file() {
  await_folder
  printf %b "$in_octal" >"$seed/master.info" && echo "$done"
}

unpack_copy() {
  find_tool mbstream
  beat
  await_folder
  echo $$ >"$signals/receiver" || fail "$seed cannot be written"
  ended=$({ { receive_from_peer; echo "received:$?" >&3; } | { "$tool" -x -C "$seed" >&2; echo "stored:$?" >&3; }; } 3>&1)
  rest
  case $ended in *stored:0*) ;; *) fail "the copy could not be unpacked" ;; esac
  case $ended in *received:0*) ;; *) fail "the copy did not arrive" ;; esac
  : >"$signals/complete"
  echo "$done"
}
