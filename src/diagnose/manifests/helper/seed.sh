# Receives a copy of another server's data. `new`: to an empty volume. `copy`: beside the old data, on which a server may still run.
# `place` replaces the old data by the copy, when no server runs on it. `discard` deletes the copy, and `erase` the data.
# After folders.sh, files.sh, launch.sh and start_mark.sh.
datadir=$1 task=$2 mark=$3 donor=$4
seed=$datadir/.kubectl-mariadb-seed moving=$datadir/.kubectl-mariadb-moving seeded=$datadir/.kubectl-mariadb-seeded
# This file names the operation whose copy is complete.
copied=$datadir/.kubectl-mariadb-copied
refuse() { echo "kubectl-mariadb: refused: $*"; exit 3; }
say() { echo "kubectl-mariadb: $1"; }
find_tool() {
  tool=$1
  command -v "$tool" >/dev/null 2>&1 || refuse "the image has no $1"
}
# The copy of a replica contains the GTID position from which to replicate. For the copy of a primary, it is the one at its end.
begin_at_end() {
  info=$seed/mariadb_backup_binlog_info
  [ -s "$info" ] || info=$seed/xtrabackup_binlog_info
  at=$(tail -n 1 "$info" | cut -f 3)
  [ -n "$at" ] || refuse "the copy contains no GTID position"
  # The file and offset in master.info belong to other data, or to the binary log of another server. 2 is slave_pos.
  sed -i 's/^using_gtid=0$/using_gtid=2/' "$seed/master.info" || refuse "$seed cannot be written"
  set_position "$at"
}
set_position() { # set_position GTIDS
  find_tool mariadbd
  give_to_owner -R "$seed"
  {
    echo 'DELETE FROM mysql.gtid_slave_pos;'
    echo "$1" | tr ',' '\n' | while IFS=- read -r domain server sequence; do
      [ -z "$domain" ] || echo "INSERT INTO mysql.gtid_slave_pos VALUES ($domain, 1, $server, $sequence);"
    done
  } | (exec_on_data --defaults-file="$seed/backup-my.cnf" --datadir="$seed" --bootstrap) || refuse "no server starts on the copy"
}
# receive_seed.sh runs by exec, unpacks the copy, and reports by files in the folder $signals.
await_copy() {
  read -r host </proc/sys/kernel/hostname
  signals=$seed/.kubectl-mariadb-$host waited=0
  mkdir "$signals" || refuse "$seed cannot be written"
  until [ -s "$signals/receiver" ]; do
    [ $((waited += 1)) -le 900 ] || refuse "no copy was sent within 3 minutes"
    sleep 0.2
  done
  read -r receiver <"$signals/receiver"
  while [ -d "/proc/$receiver" ] && [ ! -e "$signals/complete" ]; do sleep 0.2; done
  [ -e "$signals/complete" ] || refuse "the copy did not arrive, or could not be unpacked"
  rm -rf "$signals"
}
take() {
  umask 077
  find_owner "$datadir"
  rm -rf "$seed" && mkdir "$seed" || refuse "$seed cannot be created"
  find_tool mariadb-backup
  say listening
  await_copy
  # mariadb-backup writes this file last: without it, the copy is incomplete.
  [ -e "$seed/mariadb_backup_info" ] || [ -e "$seed/xtrabackup_info" ] || refuse "the copy ended before it was complete"
  for name in my-healthcheck.cnf user_scripts_initialized; do
    [ ! -f "$seed/$name" ] || mv "$seed/$name" "$seed/.$name" || refuse "$seed cannot be written"
  done
  # The copy has the result of the init scripts. Bitnami's chart mounts them only in the primary, so another donor lacks the mark.
  for entry in $init_marks; do [ ! -d "${entry%:*}" ] || touch "$seed/${entry#*:}" || refuse "$seed cannot be written"; done
  # A primary replicates from no server, so the replica keeps its own replication account. A former primary has none, and uses that of the donor
  # from the time when it was a replica.
  [ "$donor" != primary ] || [ ! -s "$datadir/master.info" ] || cp "$datadir/master.info" "$seed/" || refuse "$seed cannot be written"
  [ "$donor" = unlogged ] || [ -s "$seed/master.info" ] || refuse "the replication source is unknown: neither $datadir nor the donor has a master.info"
  "$tool" --prepare --target-dir="$seed" || refuse "the copy could not be prepared"
  [ -d "$seed/mysql" ] && [ -e "$seed/ibdata1" ] || refuse "the copy contains no database"
  case $donor in
  primary) begin_at_end ;;
  # The donor has no binary log, so no position describes the copy: it must not replicate.
  unlogged) rm -f "$seed/master.info" && set_position '' ;;
  esac
  rm -f "$seed"/xtrabackup_* "$seed"/mariadb_backup_* "$seed/backup-my.cnf"
  give_to_owner -R "$seed" || refuse "the owner of the copy cannot be changed"
  sync
}
# Moves a file or a folder of the copy to the data directory, where a foreign folder may have the same name.
move_in() {
  existing=$datadir/${1##*/}
  if [ -d "$existing" ]; then
    is_database_folder "$1" || return 0
    rmdir "$existing" 2>/dev/null || { find "$1" -mindepth 1 -maxdepth 1 -exec mv -t "$existing" {} +; return; }
  fi
  mv "$1" "$datadir/"
}
place() {
  add_start_mark || refuse "$datadir cannot be written"
  # The mysql schema is moved last: without it, no server takes an incomplete copy for a database.
  for file in "$seed"/* "$seed"/.[!.]*; do
    [ -e "$file" ] && [ "$file" != "$seed/mysql" ] || continue
    move_in "$file" || refuse "${file##*/} cannot be moved to the data directory"
  done
  [ ! -e "$seed/mysql" ] || move_in "$seed/mysql" || refuse "mysql cannot be moved to the data directory"
  printf '%s\n' "$mark" >"$seeded" && rm -rf "$seed" "$moving" "$copied" && sync || refuse "$datadir cannot be written"
  say finished
}
# Prints what belongs to the data of a server in the current directory: databases, logs and the state of replication. All else stays, such as
# keys, certificates and the marks of start scripts.
server_files() {
  engine_files
  log_files
  for folder in ./*; do
    ! is_foreign_folder "$folder" || log_files "$folder"
  done
  for name in ./*master*.info ./*relay-log*.info ./*.ibb ./tc.log ./ddl_recovery*.log ./ibtmp1 ./grastate.dat ./gvwstate.dat ./galera.cache \
    ./xtrabackup_* ./mariadb_backup_* ./.my-healthcheck.cnf "$seeded"; do
    [ ! -e "$name" ] || echo "$name"
  done
}
delete_data() {
  server_files | while IFS= read -r name; do rm -rf "$name" || exit; done || refuse "the old data cannot be deleted"
}
# By now the command may have been killed, and a server started.
ensure_not_after() { # ensure_not_after SECONDS
  [ "$(date +%s)" -le "$1" ] || refuse "this pod started too late to replace data, or the clock of its node is ahead of yours"
}

mkdir -p "$datadir" && cd "$datadir" || refuse "$datadir cannot be created"
case $task in
new)
  # Completed by an earlier run whose response was lost.
  [ ! -e "$seeded" ] || { say finished; exit 0; }
  if [ ! -e "$moving" ]; then
    found=$(server_files | head -n 1)
    [ -z "$found" ] || refuse "$datadir is not empty: it holds ${found#./}"
    take
    give_to_owner "$datadir" || refuse "the owner of $datadir cannot be changed"
    : >"$moving" || refuse "$datadir cannot be written"
  fi
  place
  ;;
copy)
  if [ "$(cat "$copied" 2>/dev/null)" != "$mark" ]; then
    # An incomplete copy must not fill the volume of the old server.
    trap 'rm -rf "$seed"' EXIT
    # An interrupted replacement has deleted the old file, and may have left the new one in $seed.
    [ ! -e "$moving" ] || [ -s "$datadir/master.info" ] || mv "$seed/master.info" "$datadir/" 2>/dev/null
    rm -f "$copied" "$moving" && take
    trap - EXIT
    echo "$mark" >"$copied" && sync || refuse "$datadir cannot be written"
  fi
  say finished
  ;;
place)
  # Completed by an earlier run whose response was lost.
  [ -e "$moving" ] || [ "$(cat "$seeded" 2>/dev/null)" != "$mark" ] || { say finished; exit 0; }
  ensure_not_after "$4"
  if [ ! -e "$moving" ]; then
    [ "$(cat "$copied" 2>/dev/null)" = "$mark" ] || refuse "there is no complete copy in $seed"
    delete_data
    : >"$moving" || refuse "$datadir cannot be written"
  fi
  place
  ;;
erase)
  ensure_not_after "$3"
  delete_data
  sync
  say finished
  ;;
discard)
  rm -rf "$seed" "$copied" || refuse "$seed cannot be deleted"
  say finished
  ;;
esac
