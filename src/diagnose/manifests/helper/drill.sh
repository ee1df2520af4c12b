# A temporary server on a backup. It listens on a socket in its own pod only. POSIX sh, after client.sh, common.sh, load.sh, files.sh, unpack.sh and launch.sh.
# Set by the caller: volume, a mount path; lower, the lower_case_table_names of the backup, if it is known; datadir_of_cluster, if the files
# will be copied there.

home=$volume/.kubectl-mariadb

begin() {
  umask 077
  mkdir -p "$home/data" || fail "the volume of the temporary server cannot be written"
  as_owner=''
  [ "$(id -u)" != 0 ] || { as_owner=--user=mysql && chown mysql: "$home" "$home/data"; }
  beat
  write_settings
}

# The options of the cluster that decide how files are read, and what a statement writes. The others are left out, because they size memory
# for the real load, name its files and peers, or restrict clients.
write_settings() {
  option_file=$(print_defaults_file)
  [ -z "$option_file" ] || defaults=--defaults-file=$option_file
  find_configured
  printf '%s\n%s\n' "$configured" "$SERVER_OPTIONS" | sed 's/^--\(loose.\)\{0,1\}//' >"$home/options"
  wanted='innodb.(page.size|data.file.path|undo.tablespaces|encrypt)|aria.(encrypt|block.size)|plugin.(load|dir|maturity)|[a-z]+.key.management'
  { echo '[mysqld]'; grep -E "^($wanted|lower.case.table|character.set.server|collation.server)" "$home/options" | sed 's/^\([a-z]*.key.m\)/loose-\1/'; } >"$home/my.cnf"
  wanted='div.precision.increment|group.concat.max.len|default.(week.format|regex.flags|storage.engine)|block.encryption.mode|old.mode'
  wanted="$wanted|max.(sort.length|recursive.iterations)|character.set.collations|innodb.default.row.format"
  grep -E "^($wanted)=" "$home/options" | sed 's/^/loose-/' >>"$home/my.cnf"
  [ -z "$lower" ] || echo "lower-case-table-names=$lower" >>"$home/my.cnf"
  [ -n "$datadir_of_cluster" ] || return 0
  # Old files would remain there, beside the new data.
  other=$(grep -E '^(innodb.(log.group.home.dir|data.home.dir|undo.directory)|aria.log.dir.path|log.bin|relay.log)=.*/' "$home/options" |
    grep -Ev "=(\.|$datadir_of_cluster)/?\$|^(log.bin|relay.log)=(\.|$datadir_of_cluster)/[^/]*\$" | head -n 1)
  [ -z "$other" ] || fail "the cluster keeps files in another directory than its data ($other): restore it with --method logical"
}

# Starts the server. $1: the option for its binary log.
serve() {
  run=$home owner=mysql:
  [ -z "$as_owner" ] || chown -R mysql: "$home"
  # Files for the cluster must work with the options of the cluster.
  settings=--defaults-file=$home/my.cnf
  [ ! -e "$home/data/backup-my.cnf" ] || [ -n "$datadir_of_cluster" ] || settings=--defaults-file=$home/data/backup-my.cnf
  # Under a low memory limit, large rows need the room more than the caches do.
  caches='--key-buffer-size=8M --aria-pagecache-buffer-size=8M --innodb-buffer-pool-size=32M'
  [ "$(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null)" -lt 600000000 ] 2>/dev/null || caches=''
  launch_on_copy "$settings" $caches --datadir="$home/data" "${1:---skip-log-bin}" ${lower:+--lower-case-table-names="$lower"} \
    --innodb-flush-log-at-trx-commit=0 --innodb-doublewrite=OFF || fail "no server starts on the backup: $(print_cause "$home/log")"
}

# Starts it again with the same options. $zone: the bytes of a time zone file, as escapes.
change_time_zone() {
  run=$home owner=mysql:
  find_server
  beat
  { kill "$pid" && await_end && printf %b "$zone" >"$home/zone"; } || fail "the temporary server cannot be restarted"
  give_to_owner "$home/zone"
  export TZ=":$home/zone"
  # shellcheck disable=SC2086
  set -- $options
  shift
  launch "$@" || fail "the temporary server does not start again: $(print_cause "$home/log")"
  rest
  echo "$done"
}

# Starts it without data, and unless $skips_zones with the time zones of the image, which a dump may name.
start_empty() {
  begin
  find_tool mariadb-install-db mysql_install_db
  "$tool" --defaults-file="$home/my.cnf" $as_owner --datadir="$home/data" --auth-root-authentication-method=normal --skip-test-db \
    >"$home/log" 2>&1 </dev/null || fail "no empty database could be made: $(print_cause "$home/log")"
  serve
  find_server
  find_socket
  find_client && log_in
  [ -n "$skips_zones" ] || (find_tool mariadb-tzinfo-to-sql mysql_tzinfo_to_sql && "$tool" /usr/share/zoneinfo | query mysql) >/dev/null 2>&1
  rest
  echo "$done"
}

# Counts as work for the first process of the container, which looks every 5 s.
stay() { sleep 6; echo "$done"; }

# Gives the tables statistics that no longer change, so that the plans of two servers can be compared.
analyze() {
  find_server
  find_socket
  find_tool mariadb-check mysqlcheck
  beat
  "$tool" --no-defaults --user="$MARIADB_ROOT_USER" --socket="$socket" --all-databases --analyze >"$home/checked" 2>&1 </dev/null ||
    fail "the tables could not be analyzed: $(tail -n 3 "$home/checked")"
  rest
  echo "$done"
}

shut_down() {
  run=$home
  find_server
  beat
  { kill "$pid" && await_end; } || fail "the temporary server cannot be stopped"
  rest
  echo "$done"
}

# Starts it on the files that the server of another container has left.
take_over() { begin; serve; rest; echo "$done"; }

# Fails for a backup that may be a good one, but that the user has to convert first.
fail_unconverted() {
  echo "kubectl-mariadb: cause needs-conversion" >&2
  fail "$@"
}

# See block_start in replace.sh.
ensure_not_half_restored() {
  [ -z "$(find . -maxdepth 6 -type d -name ibtmp1)" ] ||
    fail "this is a copy of the incomplete data of an interrupted restore: use the archive that this earlier restore made, or a backup"
}

# Unpacks a backup, and enters the directory with its files: an archive may have folders above that.
enter_backup() {
  begin
  mkdir "$home/unpacked" && cd "$home/unpacked" || fail "the volume of the temporary server cannot be written"
  unpack_backup
  # Wrong modes may be why the server had to be saved as an archive.
  chmod -R u+rwX . || fail "the files of the backup cannot be made writable"
  ensure_not_half_restored
  [ -z "$(find . -maxdepth 6 -name 'ibdata1.qp' -o -name 'backup-my.cnf.qp')" ] ||
    fail_unconverted "the files of the backup are compressed by qpress: run \`find FOLDER -name '*.qp' -execdir qpress -d {} . ';' -delete\`, and name FOLDER"
  [ -z "$(find . -maxdepth 6 -name 'ibdata1.delta')" ] ||
    fail_unconverted "the backup is incremental: run \`mariadb-backup --prepare --target-dir=FULL\`, then the same with --incremental-dir=THIS, and name FULL"
  [ ! -e ibdata1 ] && ! grep -q XBSTCK01 "$home/magic" || return 0
  found=$(find . -maxdepth 6 -name ibdata1)
  [ -f "$found" ] && cd "${found%/*}" || fail "the backup does not contain exactly one data directory"
}

# Applies the redo log of the copy in the current directory, unless that was done.
prepare() {
  # mariadb-backup writes this file last: without it, the copy is incomplete.
  [ -e mariadb_backup_info ] || [ -e xtrabackup_info ] || fail "the backup ended before it was complete, or is not one of mariadb-backup"
  for name in ./*.ibb; do
    [ ! -e "$name" ] || [ -z "$datadir_of_cluster" ] || fail "the backup has its binary log in InnoDB: restore it with --method logical"
  done
  # The server would take these folders for databases with invalid names.
  for name in *[!A-Za-z0-9_@#]*/; do rm -rf "./$name"; done
  mv -T "$PWD" "$home/data" && cd "$home/data" || fail "the files of the backup cannot be moved"
  find_tool mariadb-backup mariabackup
  "$tool" --prepare --target-dir="$home/data" >"$home/log" 2>&1 </dev/null || fail "the backup cannot be prepared: $(print_cause "$home/log")"
}

prepare_copy() { enter_backup; prepare; rest; echo "$done"; }

# Starts it with a backup of mariadb-backup. An archive without its files is one of a data directory.
start_copy() {
  enter_backup
  [ -e backup-my.cnf ] || grep -q XBSTCK01 "$home/magic" || { recover; return; }
  prepare
  serve
  rest
  echo "$done"
}

# Moves the files whose names are on stdin to the temporary server.
adopt() {
  while IFS= read -r name; do mv "$name" "$home/data/" || return; done
}

# Starts it with the files of a snapshot, which are on the volume already. $pod: its name is in the path if pods share a volume.
start_snapshot() {
  begin
  found=$(find "$volume" -maxdepth 6 -name '.?*' -prune -o -name ibdata1 -print 2>/dev/null)
  [ "$(echo "$found" | wc -l)" -eq 1 ] || found=$(echo "$found" | grep -F "/$pod/")
  [ -f "$found" ] || fail "the snapshot does not contain exactly one data directory"
  cd "${found%/*}" || fail "the snapshot cannot be read"
  ensure_not_half_restored
  # Another program may have taken it without a lock.
  [ -n "$pod" ] || { recover; return; }
  engine_files | adopt || fail "the files of the snapshot cannot be moved"
  serve
  rest
  echo "$done"
}

# Starts it with an archive of a data directory.
start_archive() { enter_backup; recover; }

# Starts it with the files in the current directory. After a crash, only the binary log shows which transactions were committed.
recover() {
  binlog=$(for index in *.index; do case $index in *relay*|'*.index') ;; *) echo "${index%.index}"; break ;; esac; done)
  [ -z "$binlog" ] || sed -i 's,.*/,./,' "$binlog.index"
  { engine_files; log_files; ls ddl_recovery.log 2>/dev/null; } | adopt || fail "the files of the backup cannot be moved"
  serve ${binlog:+"--log-bin=$binlog"}
  rest
  echo "$done"
}

# Reads every table, counts the rows of users, and reads the position in the restored files.
check() {
  find_server
  find_socket
  find_tool mariadb-check mysqlcheck
  beat
  "$tool" --no-defaults --user="$MARIADB_ROOT_USER" --socket="$socket" --all-databases --check >"$home/checked" 2>&1 </dev/null ||
    fail "the tables could not be checked: $(tail -n 3 "$home/checked")"
  find_client && log_in
  rows=$(ask "SELECT CONCAT('SET @n = @n + (SELECT COUNT(*) FROM \`', REPLACE(TABLE_SCHEMA, '\`', '\`\`'), '\`.\`', \
    REPLACE(TABLE_NAME, '\`', '\`\`'), '\`);') FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
    AND ENGINE IN ('InnoDB', 'Aria', 'MyISAM') AND TABLE_SCHEMA NOT IN ('mysql', 'sys')" |
    { echo 'SET @n = 0;'; sed 's/\\\\/\\/g'; echo 'SELECT @n;'; } | query) || fail "the rows could not be counted"
  position=$({ cut -d ' ' -f 1 "$home"/data/*_galera_info; cut -f 3 "$home"/data/*_binlog_info; ask 'SELECT @@gtid_slave_pos'; } 2>/dev/null |
    grep -m 1 .)
  rest
  # Warnings do not count: a MyISAM table that was open when it was copied causes one.
  grep -i -B 1 '^error ' "$home/checked" >&2 && fail "tables are damaged"
  echo "kubectl-mariadb: rows $rows"
  [ -z "$position" ] || echo "kubectl-mariadb: position $position"
  echo "kubectl-mariadb: tables $(grep -c ' OK$' "$home/checked")"
  echo "$done"
}

# Makes the files fit for every server of a cluster, and shuts the server down. $events: a list in SQL of the scheduled events that ran,
# each as DATABASE.NAME, or as .NAME for any database.
# $made: the version that made the backup, if it is known.
#
# The events are disabled, and marked by originator 0 for the one server that will run them. The probes of the official image have an account whose
# password differs between servers: all get a new one.
finish() {
  find_server
  find_socket
  find_client && log_in
  [ -z "$(find "$home/data" -name '*.isl' | head -n 1)" ] || fail "a table has a DATA DIRECTORY: restore it with --method logical"
  runs=$(ask 'SELECT VERSION()')
  case $runs in "${made%.*}"${made:+.}*) ;; *) fail "the backup was made by MariaDB $made, and the cluster has $runs" ;; esac
  probe=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
  probes="User = 'healthcheck' AND Host IN ('localhost', '127.0.0.1', '::1')"
  beat
  query >&2 <<SQL || fail "the restored files could not be adapted to the cluster"
SET GLOBAL gtid_slave_pos = '';
$(ask "SELECT CONCAT('DROP DATABASE ', SCHEMA_NAME, ';') FROM information_schema.SCHEMATA WHERE SCHEMA_NAME RLIKE '^kubectl_mariadb_[a-z0-9_]*\$'")
UPDATE mysql.event SET originator = IF(status = 'ENABLED' OR CONCAT(db, '.', name) IN ($events) OR CONCAT('.', name) IN ($events), 0, 4294967295), status = 'SLAVESIDE_DISABLED' WHERE status <> 'DISABLED';
SET @probes = (SELECT COUNT(*) FROM mysql.global_priv WHERE $probes);
UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '\$.authentication_string', PASSWORD('$probe')) WHERE $probes AND @probes = 3;
DROP USER '$MARIADB_ROOT_USER'@localhost;
SHUTDOWN;
SQL
  while [ -n "$pid" ]; do sleep 0.2; find_server; done 2>/dev/null
  grep -q ': Shutdown complete$' "$home/log" || fail "the temporary server did not shut down: $(print_cause "$home/log")"
  (umask 077 && echo "$probe" >"$home/finished") && sync -f "$home" || fail "the volume of the temporary server cannot be written"
  rest
  echo "$done"
}

# Sends that password and the files to the other pod of a relay.
give_files() {
  [ -s "$home/finished" ] && cd "$home/data" || fail "the volume does not contain the restored backup"
  beat
  ended=$({ { cat "$home/finished" && engine_files | tar_listed; echo "read:$?" >&3; } | send_to_peer; echo "sent:$?"; } 3>&1)
  rest
  case $ended in *read:0*sent:0*) echo "$done" ;; *) fail "the files were not sent" ;; esac
}
