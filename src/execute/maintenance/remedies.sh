# shellcheck shell=sh disable=SC2154,SC2086,SC2015,SC2030,SC2031
# The changes of a repair, and the lists of their files. After server.sh and aside.sh, in the data directory.

aria_log_files() { existing "$aria_logs"/aria_log.* "$aria_logs/aria_log_control"; }
aria_tables() { existing ./*/*.MA[DI]; }
# Aria's tables fit only the log of their time.
aria_tables_and_log() { aria_tables; aria_log_files; existing ./mysql/*.MY[DI]; }
system_tables() { aria_tables_and_log; existing ./mysql/*.frm; }
tc_log() { existing ./tc.log; }
replication_index() { existing ./multi-master.info; }
database_files() {
  engine_files
  [ ! -d mysql ] || is_database_folder ./mysql || echo ./mysql
  existing ./ibtmp* ./tc.log ./ddl_recovery*.log ./grastate.dat ./gvwstate.dat ./galera.cache
  [ -z "$binlog" ] || existing "$(binlog_base)".*
}
all_files() { for name in ./* ./.[!.]*; do case $name in ./lost+found|./.kubectl-mariadb-repair|./.snapshot) ;; *) existing "$name" ;; esac; done; }

# The server drops an extension from the name in its option.
binlog_base() {
  case ${binlog##*/} in *.*) set -- "${binlog%.*}" ;; *) set -- "$binlog" ;; esac
  case $1 in */*) echo "$1" ;; *) echo "./$1" ;; esac
}
binlog_index() { read_option log.bin.index | grep . || echo "$(binlog_base).index"; }
binlogs() { existing "$(binlog_base)".[0-9]*[0-9]; }
damaged_binlog_files() {
  existing "$(binlog_index)"
  ! grep -qsavE '^[0-9]+-[0-9]+-[0-9]+$' "$(binlog_base).state" || echo "$(binlog_base).state"
  binlogs | while IFS= read -r log; do
    [ "$(od -An -N4 -tx1 "$log" | tr -d ' ')" = fe62696e ] && [ "$(stat -c %s "$log")" -ge 256 ] || existing "$log" "$log.idx"
  done
}
write_binlog_index() { { binlogs >"$(binlog_index)" && give_to_owner "$(binlog_index)"; } || fail "the index cannot be written"; }

# The server ends by itself after this.
commit_prepared() { ! start_server --tc-heuristic-recover=COMMIT || shut_down; }

# The program skips its work if it finds the view mysql.user, so the tables come from a new database.
add_system_tables() {
  find_tool mariadb-install-db mysql_install_db
  (run_as_owner "$tool" --no-defaults "--datadir=$run/new" --skip-test-db --auth-root-authentication-method=socket --innodb-log-file-size=8M) \
    >"$run/log" 2>&1 </dev/null || fail "no system tables could be made: $(print_cause "$run/log")"
  make_folder ./mysql
  for definition in "$run"/new/mysql/*.frm; do
    table=${definition%.frm}
    [ ! -e "$table.ibd" ] || continue
    # Rows without their definition are kept.
    [ ! -e "mysql/${table##*/}.MAD" ] && [ ! -e "mysql/${table##*/}.MYD" ] || rm -f "$table".MA[DI]
    for name in "$table".*; do [ -e "mysql/${name##*/}" ] || cp -p "$name" mysql/ || fail "the volume is full"; done
  done
}

healthcheck_files() { aria_tables_and_log; existing ./.my-healthcheck.cnf; }
restore_healthcheck_account() {
  password=$(sed -n 's/^password=//p' .my-healthcheck.cnf 2>/dev/null)
  case $password in ''|*[\'\\#]*)
    password=Km7-$(od -An -N14 -tx1 /dev/urandom | tr -d ' \n') port=$(read_option port) socket=$(read_option socket)
    (umask 077 && printf '%s\n' '[mariadb-client]' "port=${port:-3306}" ${socket:+"socket=$socket"} user=healthcheck "password=$password" \
      >.my-healthcheck.cnf && give_to_owner .my-healthcheck.cnf) || fail ".my-healthcheck.cnf cannot be written" ;;
  esac
  start_without_accounts
  find_client
  {
    echo 'SET sql_log_bin = 0; FLUSH LOCAL PRIVILEGES;'
    for host in localhost 127.0.0.1 ::1; do
      printf "GRANT %s ON *.* TO healthcheck@'%s' IDENTIFIED BY '%s';\n" "${MARIADB_HEALTHCHECK_GRANTS:-USAGE}" "$host" "$password"
    done
  } | "$client" --no-defaults "--socket=$run/socket" >/dev/null 2>&1 || { stop_server; fail "the server does not create the account"; }
  shut_down
}

report_unlogged_tables() { existing ./*/*.MAD ./mysql/*.MYD | sed 's,^\./\(.*\)\....$,kubectl-mariadb: table \1,'; }

# Runs as root. $1: USER:GROUP. The list of the former owners is written first.
change_owner() {
  owner=$1
  make_folder "$data" && cd "$data" && make_folder "$kept" || fail "the storage does not let root change the owner of $data"
  set -- . -xdev \( -name lost+found -o -name .snapshot -o -type l \) -prune -o \( ! -user "${owner%:*}" -o ! -perm -600 \)
  [ -e "$kept/owners" ] || { find "$@" -exec stat -c '%u:%g %a %n' {} + >"$kept/list" && mv "$kept/list" "$kept/owners"; } || fail "the volume is full"
  { find "$@" -exec chown "$owner" {} + -exec chmod u+rwX {} + && chown -R "$owner" "$aside"; } || fail "the storage does not let root change the owner of $data"
}
restore_owner() {
  [ -e "$kept/owners" ] || return 0
  while read -r former mode name; do
    [ ! -e "$name" ] || { chown -h "$former" "$name" && chmod "$mode" "$name"; } || fail "the owner of $name cannot be changed"
  done <"$kept/owners"
}

# The rest comes after drill.sh, whose `home` is on the disk of the node.

require_one_folder() {
  for option in innodb.log.group.home.dir innodb.data.home.dir innodb.undo.directory aria.log.dir.path; do
    case $(read_option $option) in ''|.|./|"$data"|"$data/") ;; *) fail "InnoDB or Aria has files outside of $data" ;; esac
  done
  [ -z "$(existing ./*/*.isl)" ] || fail "a table has a DATA DIRECTORY"
}
free_kib() { df -Pk "$1" | awk 'NR == 2 { print $4 }'; }

copy_for_salvage() {
  require_one_folder
  rest; begin
  needed=$(database_files | while IFS= read -r name; do du -skL "$name"; done | awk '{ n += $1 } END { printf "%.0f", n }')
  # The kubelet evicts pods when less than 15 % of its disk is free.
  free=$(df -Pk "$home" | awk 'NR == 2 { printf "%.0f", ($4 - $2 * 0.15 > $4 / 10 ? $4 - $2 * 0.15 : $4 / 10) }')
  [ "$needed" -lt "$free" ] || fail "the copy needs $((needed / 1024)) MiB, and the disk of the node can spare $((free / 1024)) MiB"
  database_files | while IFS= read -r name; do cp -RL "$name" "$home/data/" || exit; done || fail "the files cannot be copied"
  (cd "$home/data" && [ -n "$binlog" ] && binlog=${binlog##*/} && binlogs >"$(binlog_base).index")
  give_to_owner -R "$home"
  for name in */*.frm; do
    case $name in mysql/*|sys/*|performance_schema/*|'*/*.frm') continue ;; esac
    grep -q '^TYPE=VIEW' "$name" || report table "${name%.frm}"
  done
}

# $1: the value of innodb_force_recovery.
start_forced() {
  kill_server
  for logging in ${binlog:+"--log-bin=${binlog##*/}"} --skip-log-bin; do
    launch_on_copy "--defaults-file=$home/my.cnf" "--datadir=$home/data" "$logging" "--innodb-force-recovery=$1" || continue
    report started yes
    return
  done
  report error "$(print_cause "$run/log")"
}

# $1: FOLDER/FILE of a table in the copy.
hide_table() { rm -f "$home/data/$1.frm" "$home/data/$1.TRG"; }

# Gives the temporary server's files, with the accounts of the damaged server, to the member.
install_loaded_data() {
  require_one_folder
  put_back database_files :
  find_server; find_socket; find_client && log_in
  # Root has no password on a temporary server.
  ask "DELETE FROM mysql.global_priv WHERE User IN ('$MARIADB_ROOT_USER', 'root'); SHUTDOWN" || fail "the temporary server cannot be stopped"
  while [ -n "$pid" ]; do sleep 0.2; find_server; done 2>/dev/null
  grep -q ': Shutdown complete$' "$home/log" || fail "the temporary server did not shut down: $(print_cause "$home/log")"
  existing mysql/*_priv.* mysql/db.[fM]* mysql/roles_mapping.* mysql/plugin.* mysql/func.* mysql/servers.* |
    while IFS= read -r name; do cp "$name" "$home/data/mysql/" || exit; done || fail "the accounts cannot be copied"

  new=$kept/new
  rm -rf "$new"
  needed=$(du -sk "$home/data" | cut -f 1)
  [ "$needed" -lt "$(free_kib .)" ] || fail "the volume needs $((needed / 1024)) MiB beside the damaged files: expand it"
  make_folder "$new" && (cd "$home/data" && engine_files | while IFS= read -r name; do cp -R "$name" "$new/" || exit; done) &&
    give_to_owner -R "$new" && sync -f "$new" || { rm -rf "$new"; fail "the new files cannot be written"; }
  keep_files database_files :
  mark_own_use
  mv "$new"/* . && sync -f . || fail "the new files cannot be moved"
  end_own_use
}
