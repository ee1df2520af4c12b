# Archives and replaces the data directory of a stopped server. POSIX sh, after common.sh and files.sh. Set by the caller: datadir, and
# folder (the volume for the archive).

# Tests what the other functions require. The server may still run.
try_volumes() {
  for name in tar sha256sum find; do find_tool "$name"; done
  [ -w "$folder" ] || fail "the PVC for the archive cannot be written"
  [ ! -d "$datadir" ] || try_files
  [ -n "$(find "$datadir/" -maxdepth 3 -name grastate.dat -o -name 'master*.info' 2>/dev/null)" ] || echo "kubectl-mariadb: joins none"
  echo "$done"
}

# Tests the files in the data directory. They may be the only evidence: no server needs to respond.
try_files() {
  cd "$datadir" || fail "$datadir cannot be read"
  unreadable=$(archived_files | while IFS= read -r name; do find "$name" ! -type l 2>/dev/null; done |
    while IFS= read -r name; do [ -r "$name" ] || [ ! -e "$name" ] || echo "$name"; done | head -n 1)
  [ ! -e "$unreadable" ] || fail "$datadir/${unreadable#./} cannot be read"
  for name in ./*.ibb; do
    [ ! -e "$name" ] || fail "the binary log is in InnoDB ($name), and cannot be replaced: restore with --method logical"
  done
  for name in master.info master-*.info; do
    [ ! -e grastate.dat ] || [ ! -s "$name" ] ||
      fail "this Galera member replicates from another cluster: restore that one, or first delete $datadir/$name to end this replication"
  done
}

# Prints what an archive contains of the current directory: all but caches, and foreign folders, which stay as they are.
archived_files() {
  for name in ./* ./.[!.]*; do
    case $name in ./galera.cache) continue ;; ./ibtmp1) [ ! -d "$name" ] || echo "$name"; continue ;; esac
    [ ! -e "$name" ] || is_foreign_folder "$name" || echo "$name"
  done
}

# Writes $file.part.
archive() {
  mkdir -p "$datadir" && cd "$datadir" || fail "$datadir cannot be read"
  packer=gzip
  command -v zstd >/dev/null 2>&1 && packer=zstd
  umask 077
  rm -f "$folder/$file" "$folder/$file.json"
  beat
  ended=$({ { archived_files | tar_listed; echo "read:$?" >&3; } |
    { "$packer" -q -c -1; echo "packed:$?" >&3; } | { tee "$folder/$file.part"; echo "stored:$?" >&3; } | sha256sum >&3; } 3>&1)
  rest
  for step in read packed stored; do
    case $ended in *$step:0*) ;; *) fail "the data directory could not be archived" ;; esac
  done
  for sum in $ended; do [ ${#sum} = 64 ] && break; done
  echo "kubectl-mariadb: sha256 $sum"
  echo "kubectl-mariadb: size $(stat -c %s "$folder/$file.part")"
  echo "kubectl-mariadb: compression $packer"
  find_tool mariadbd mysqld
  "$tool" --no-defaults --version
  echo "$done"
}

# Replaces the data by what the other pod of a relay sends. $grastate: the new grastate.dat, or empty.
replace() {
  [ -s "$folder/$file" ] && [ -s "$folder/$file.json" ] || fail "the archive of the old data is missing"
  cd "$datadir" || fail "$datadir cannot be read"
  beat
  ended=$({ { receive_from_peer; echo "received:$?" >&3; } | { receive >&2; echo "stored:$?" >&3; }; } 3>&1)
  case $ended in *stored:0*) ;; *) fail "the files of the backup were not stored" ;; esac
  case $ended in *received:0*) ;; *) fail "the files of the backup did not arrive" ;; esac
  # A replica keeps its source and its account, and begins with the first binary log.
  for name in master.info master-*.info; do
    [ ! -s "$name" ] || sed -i '2s/.*//; 3s/.*/4/' "$name" || fail "$name cannot be written"
  done
  if [ -n "$grastate" ]; then
    printf '%s\n' "$grastate" >grastate.dat || fail "grastate.dat cannot be written"
    [ "$(id -u)" != 0 ] || chown "$(stat -L -c %u:%g ibdata1)" grastate.dat
  fi
  sync -f . || fail "$datadir cannot be written"
  rest
  if [ -n "$is_only_member" ]; then allow_start; else echo "$done"; fi
}

# A server creates these files at every start, so folders in their place keep it off incomplete data. MariaDB 10.5 has only the first one,
# which some owners move to another volume.
block_start() {
  for name in ibtmp1 ddl_recovery.log; do
    [ -d "$name" ] || { rm -f "$name" && mkdir "$name"; } || return
  done
  sync -f .
}

allow_start() {
  cd "$datadir" && rmdir ddl_recovery.log ibtmp1 && sync -f . || fail "$datadir cannot be written"
  echo "$done"
}

# Nothing is deleted before the sender has connected.
receive() {
  IFS= read -r probe || return
  block_start || return
  # An empty one marks the data as incomplete.
  if [ -n "$grastate" ]; then true >grastate.dat; else rm -f grastate.dat; fi || return
  { engine_files; log_files; } | while IFS= read -r name; do rm -rf "$name" || exit; done || return
  rm -rf ./*relay-log*.info tc.log ddl_recovery?*.log gvwstate.dat galera.cache gcache.page.* sst_in_progress .sst \
    ./*sst*.pid xtrabackup_* mariadb_backup_* .kubectl-mariadb-seed .kubectl-mariadb-moving .kubectl-mariadb-copied || return
  tar -x -f - && cat >/dev/null || return
  [ ! -f .my-healthcheck.cnf ] || echo "s/^password=.*/password=$probe/" | sed -i -f - .my-healthcheck.cnf
}
