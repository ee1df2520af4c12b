# The check of one pod: first its files, then queries to its server. POSIX sh, after client.sh. Read-only; runs in the database container,
# or in a helper pod that mounts the volume. Set by the caller: mark (begins every section line), mounts (paths that may contain the data
# directory, one per line), measures (not empty: the size is measured, too), sql, view_sql, end_sql, sessions_sql and later_sql (the
# queries), stat_format, start_scripts and script_keywords (one per line), and the variables of client.sh and cgroup.sh.
# No secret is printed: only the options named here are used from the server's command line.
# Each process that is started costs the node 1 to 3 ms, so the script prefers builtins of the shell. But `read` reads byte by byte, and for
# each line bash makes the kernel generate the whole /proc file again: grep reads the files that grow with the number of connections.

section() { printf '\n%s %s\n' "$mark" "$*"; }

# The data directory: from the server's command line, from its configuration files, or the mount that looks like one.
find_datadir() {
  [ -n "$datadir" ] || while IFS= read -r o; do
    case $o in --datadir=*) datadir=${o#*=} ;; esac
  done <<OPTIONS
$configured
OPTIONS
  [ -n "$datadir" ] && [ -d "$datadir" ] || find_on_mounts
  [ -n "$datadir" ] || datadir=/var/lib/mysql
  datadir=${datadir%/}
}

# A folder called mysql may be the schema in a data directory, or the data directory itself; ibdata1 may be on a volume of its own.
find_on_mounts() {
  for sign in mysql/global_priv.frm mysql/user.frm grastate.dat ibdata1 mysql ibtmp1/.; do
    while IFS= read -r m; do
      for d in "$m/mysql" "$m" "$m/data" "$m/storage"; do
        if [ -e "$d/$sign" ]; then datadir=$d; return; fi
      done
    done <<MOUNTS
$mounts
MOUNTS
  done
}

file() { # file NAME: prints this file of the data directory, or why it cannot be read
  if [ ! -e "$datadir/$1" ]; then section "$1 absent"
  elif [ ! -r "$datadir/$1" ]; then section "$1 unreadable"
  else section "$1 present"; cat "$datadir/$1"; fi
}

# Whether a server has run since the container was started, and has exited. A server creates ibtmp1 again when it starts and writes
# aria_log_control when it exits; /dev/termination-log is new after every start of a container.
has_died() {
  [ -z "$busy" ] || return 1
  # Each process is a zombie for a moment, also the one that recovers Galera's position before a start.
  [ -n "$dead" ] && { sleep 0.2 2>/dev/null; [ -e "/proc/$dead" ]; return; }
  ran=''
  for f in ibtmp1 aria_log_control; do
    [ -e /dev/termination-log ] && [ "$datadir/$f" -nt /dev/termination-log ] || continue
    ran=yes
    # An entrypoint stops the temporary server that has initialised the database, and then starts the final one.
    written=$(stat -c %Y "$datadir/$f" 2>/dev/null) && [ $(($(date +%s) - written)) -lt 10 ] && return 1
  done
  [ -n "$ran" ]
}

# Whether this is the temporary server with which an entrypoint initialises a database. It accepts no remote clients; the final one follows.
is_preparing() {
  case $options in *--skip-networking*|*--bind-address=127.0.0.1*) ;; *) return 1 ;; esac
  # The PID of the parent is the second field after the command name.
  parent=${stat#* }
  parent=/$(tr '\0' / <"/proc/${parent%% *}/cmdline")
  for f in $setup_scripts; do case $parent in */"$f"/*) return 0 ;; esac; done
  return 1
}

# Whether PID 1 of the container neither handles nor blocks SIGTERM (bit 14 of the masks). Then the kernel does not deliver the signal to
# it, and at the end of the grace period the server is killed with the container.
is_deaf() {
  [ "$pid" != 1 ] && [ -r /proc/1/status ] || return 1
  while read -r key mask; do
    case $key in
      SigBlk:|SigCgt:) case ${mask%???} in *[4-7c-fC-F]) return 1 ;; esac ;;
    esac
  done </proc/1/status
  return 0
}

# Whether the server holds no file lock: it has not opened its databases since its start, so it has written nothing to them.
has_opened_nothing() {
  lock="POSIX  *[A-Z]*  *[A-Z]*  *$pid "
  # To list all locks, the kernel first waits for every CPU. A running server has a lock on one of its first files.
  grep -rqs "$lock" "/proc/$pid/fdinfo" && return 1
  grep -qs "$lock" /proc/locks
  # 0: it holds one; 2 or more: /proc/locks cannot be read.
  [ $? = 1 ]
}

look_at_process() {
  section process
  [ -n "$pid" ] || { has_died && echo died; return 0; }
  # The command name is in parentheses and may contain any character: the state is the first field after the last `)`.
  read -r stat <"/proc/$pid/stat" && {
    stat=${stat##*) }
    echo "$pid ${stat%% *}"
    is_preparing && echo preparing
    is_deaf && echo deaf
    has_opened_nothing && echo unopened
    [ -e "$datadir/.my.cnf" ] && grep -qs '^# kubectl mariadb:' "$datadir/.my.cnf" && echo marked
  }
  # The fourth field is the state; 0A is LISTEN.
  listeners=$(grep -hs ' 0A ' "/proc/$pid/net/tcp" "/proc/$pid/net/tcp6")
  while read -r _ local _; do [ -z "$local" ] || echo "listen ${local##*:}"; done <<LISTENERS
$listeners
LISTENERS
}

# Connects to the pod's address, unless the server is seen to listen on it: each connection without a login is a line in its log.
look_at_way_in() {
  case $errors in *'exit 0') ;; *) return 0 ;; esac
  address='' sql_port=3306 any=00000000
  while read -r ip name _; do [ "${name%%.*}" = "$HOSTNAME" ] && address=${address:-$ip}; done </etc/hosts
  while IFS= read -r o; do
    case $o in --port=*) sql_port=${o#*=} ;; --bind[-_]address=*"$address"*) return 0 ;; esac
  done <<OPTIONS
$configured
$options
OPTIONS
  case $address in '') return 0 ;; *:*) any=$any$any$any$any ;; esac
  while read -r _ local _; do
    [ "${local%:*}" = "$any" ] && [ "$((0x${local#*:}))" = "$sql_port" ] && return 0
  done <<LISTENERS
$listeners
LISTENERS
  case $($limit "$client" --no-defaults --protocol=tcp --host="$address" --port="$sql_port" --connect-timeout=1 2>&1 </dev/null) in
    *'ERROR 200'[23]*) section "refused $sql_port $address" ;;
  esac
}

# The mount path of the volume with the data directory, as in the pod template; / if it is on no volume. Symbolic links are resolved.
find_place() (
  cd -P "$datadir" 2>/dev/null || exit
  real=$PWD longest='' place=/
  while IFS= read -r m; do
    cd -P "$m" 2>/dev/null || continue
    case $real/ in "$PWD"/*) [ ${#PWD} -gt ${#longest} ] && longest=$PWD place=$m ;; esac
  done <<MOUNTS
$mounts
MOUNTS
  # A volume that the image declares hides a volume of the pod that is mounted above it.
  [ ! -r /proc/self/mountinfo ] || while read -r _ _ _ _ m _; do
    case $real/ in "$m"/*) [ ${#m} -gt ${#longest} ] && place=/ ;; esac
  done </proc/self/mountinfo
  echo "$place"
)

# Limited in time: a directory with very many files would delay the whole check.
measure() {
  command -v timeout >/dev/null 2>&1 && LC_ALL=C timeout 0.5 du -sk "$datadir" 2>/dev/null
}

# The file systems of the data directory, of / and of the mounts. After one that is nearly full: the KiB of its numbered logs.
look_at_file_systems() {
  section file-systems
  set -- "$datadir" /
  while IFS= read -r m; do set -- "$@" "$m"; done <<MOUNTS
$mounts
MOUNTS
  # A mount of a network file system may hang.
  brief=''
  command -v timeout >/dev/null 2>&1 && brief='timeout 1'
  $brief stat -f -c "$stat_format" -- "$@" 2>/dev/null | while read -r size blocks free available inodes free_inodes m; do
    echo "$size $blocks $free $available $inodes $free_inodes $m"
    [ "$m" != / ] && [ $((blocks - free)) -gt $((available * 5)) ] || continue
    LC_ALL=C $brief du -kc "$m"/*.[0-9][0-9][0-9][0-9][0-9][0-9] "$m"/*/*.[0-9][0-9][0-9][0-9][0-9][0-9] 2>/dev/null | grep '	total$'
  done
}

# A table's definition has the version that wrote it at byte 51, and a view's has it in a line.
print_definitions_version() { # print_definitions_version DATADIR
  od -An -tu1 -j51 -N4 "$1/mysql/proc.frm" 2>/dev/null
  grep -s '^mariadb-version=' "$1/sys/version.frm"
}

has_tables() { # has_tables DATADIR
  for f in "$1"/*/*.frm; do
    case ${f#"$1"/} in mysql/* | sys/* | performance_schema/*) ;; *) [ ! -e "$f" ] || return 0 ;; esac
  done
  return 1
}

# Images keep their files at the root of a volume, or in one of these folders. After a change of the image, the new one finds nothing.
look_for_older_datadir() {
  own=$datadir/mysql/db.opt
  for d in "$datadir/data" "$datadir/storage" "$datadir/mysql" "${datadir%/*}" "${datadir%/*}/data"; do
    [ "$d/mysql/db.opt" -ot "$own" ] && [ -e "$d/mysql/db.opt" ] && [ -e "$d/ibdata1" ] && [ ! -e "$d/not-needed" ] && has_tables "$d" || continue
    state=empty
    ! has_tables "$datadir" || state=used
    section older-datadir "$state" "$(date -r "$own" +%s)"
    echo "$d"
    section older-definitions
    print_definitions_version "$d"
    return
  done
}

look_at_files() {
  section datadir
  echo "$datadir"
  if [ ! -d "$datadir" ]; then echo missing
  elif [ ! -x "$datadir" ] || [ ! -r "$datadir" ]; then echo unreadable
  elif [ -d "$datadir/mysql" ]; then echo initialised
  elif [ -n "$nothing" ]; then echo empty
  else echo bare; fi
  look_for_older_datadir
  section markers
  for f in sst_in_progress .sst; do [ -e "$datadir/$f" ] && echo "$f"; done
  [ ! -d "$datadir/ibtmp1" ] || section restore incomplete
  [ ! -e "$datadir/grastate.dat" ] || for f in "$datadir"/*/*.M[YA]D; do
    case ${f#"$datadir"/} in mysql/*|sys/*|'*/'*) ;; *) section local-tables present; break ;; esac
  done
  file grastate.dat
  file gvwstate.dat
  for f in mariadb_upgrade_info mysql_upgrade_info; do [ -e "$datadir/$f" ] && { file "$f"; break; }; done
  section definitions
  print_definitions_version "$datadir"
  # The rows of a table with one page begin here.
  section stored-view
  [ -e "$datadir/gvwstate.dat" ] || [ ! -e "$datadir/mysql/wsrep_cluster.ibd" ] ||
    od -An -v -tu1 -j49272 -N320 "$datadir/mysql/wsrep_cluster.ibd" 2>/dev/null
  section space
  space=$(df -kP "$datadir" 2>&1)
  printf '%s\n' "${space##*
}"
  section switches
  printf %s "$flags"
  [ -n "$MARIADB_GALERA_CLUSTER_BOOTSTRAP" ] && [ "$MARIADB_GALERA_CLUSTER_BOOTSTRAP" != no ] && echo "environment MARIADB_GALERA_CLUSTER_BOOTSTRAP"
  switch_files=$(LC_ALL=C grep -rlsEi '^[[:space:]]*(wsrep[-_]new[-_]cluster[[:space:]]*(=[[:space:]]*"?(on|1|true)"?[[:space:]]*)?|wsrep[-_]cluster[-_]address[[:space:]]*=[[:space:]]*"?gcomm://"?[[:space:]]*)$' \
    $option_paths 2>/dev/null | while IFS= read -r f; do
    # The start script sets the address in this file anew at every start, from this variable.
    case " $readdressed_files " in *" $f "*) false ;; esac || [ -z "$MARIADB_GALERA_CLUSTER_ADDRESS" ] ||
      grep -qi '^[[:space:]]*wsrep[-_]new[-_]cluster' "$f" || continue
    echo "file $f"
  done)
  [ -z "$switch_files" ] || { printf '%s\n' "$switch_files"; look_at_switch_origins; }
}

# When the files with a bootstrap switch were written, and the keywords of each start script. The scripts themselves may contain secrets.
look_at_switch_origins() {
  section switch-origins
  while read -r _ f; do
    [ -e /dev/termination-log ] && ! [ /dev/termination-log -nt "$f" ] && echo "container $f"
    [ "$f" -ot "$datadir/mysql/global_priv.frm" ] && echo "older $f"
  done <<FILES
$switch_files
FILES
  while IFS= read -r f; do
    [ -f "$f" ] && printf 'script %s\n' "$(grep -ohsF -e "$script_keywords" "$f" | tr '\n' ';')"
  done <<SCRIPTS
$start_scripts
SCRIPTS
}

# Whether a stopped server has a replication source, and the GTID state at the end of its binary logs: each .state file after its name.
look_at_logs() {
  section follows
  [ -s "$datadir/master.info" ] && echo yes
  # A binary log in InnoDB (MariaDB 12.3) has no .state file, and the one of an earlier log is out of date.
  section innodb-log
  for f in "$datadir"/*.ibb; do [ -e "$f" ] && { echo yes; return 0; }; done
  section logged
  for f in "$datadir"/*.state; do
    [ -f "$f" ] && [ -r "$f" ] && { f=${f##*/}; echo "file ${f%.state}"; cat "$datadir/$f"; echo; }
  done
}

# The GTID state of a stopped replica's source, as far as the replica has received it: the last GTID of each domain and server in its relay
# logs. Nothing is printed unless they were read completely and contain a list of the source's earlier GTIDs.
look_at_relay_logs() {
  section received
  [ -s "$datadir/master.info" ] && [ -r "$datadir/relay-log.info" ] || return 0
  { read -r f && read -r f; } <"$datadir/relay-log.info" || return 0
  f=${f##*/}
  reader=$(command -v mariadb-binlog || command -v mysqlbinlog) || return 0
  { timeout 20 "$reader" --no-defaults --base64-output=decode-rows "$datadir/${f%.*}".[0-9]* && echo complete; } 2>/dev/null | awk '
    function note(gtid, part, key) {
      if (split(gtid, part, "-") != 3) return
      key = part[1] "-" part[2]
      if (part[3] + 0 >= last[key] + 0) last[key] = part[3]
    }
    /^#[0-9].*\tGtid list \[/ { has_list = in_list = 1; sub(/.*\[/, "# ") }
    in_list { in_list = !/]/; gsub(/[],]/, ""); note($2) }
    /^#[0-9].*\tGTID [0-9]/ { sub(/.*\tGTID /, ""); note($1) }
    { is_complete = $0 == "complete" }
    END { if (has_list && is_complete) for (key in last) print key "-" last[key] }' 2>/dev/null
}

# The SST script that runs beside the server: role, method, seconds since its start, address; then the KiB to send or already received.
look_at_transfer() {
  section transfer
  script=''
  if [ -e "$datadir/wsrep_sst.pid" ]; then read -r script <"$datadir/wsrep_sst.pid"
  elif [ -e "$datadir/sst_in_progress" ]; then
    # With mariadb-backup, the joiner deletes its PID file together with the old data.
    script=$(grep -lsE '/wsrep_sst_maria(db-)?backup' /proc/[0-9]*/cmdline)
    script=${script#/proc/}
    script=${script%%/*}
  fi
  [ -n "$script" ] && [ -r "/proc/$script/cmdline" ] || return 0
  side='' peer='' method='' word=''
  while IFS= read -r o; do
    # The address may contain a password before an @.
    case $word in --role) side=$o ;; --address) peer=${o##*@} ;; esac
    case $o in
      */wsrep_sst_*) method=${o##*/wsrep_sst_} ;;
      --bypass) return 0 ;; # IST: only write sets are sent.
    esac
    word=$o
  done <<WORDS
$(tr '\0' '\n' <"/proc/$script/cmdline")
WORDS
  # After a killed script, another process may have its PID.
  [ -n "$method" ] && read -r stat <"/proc/$script/stat" && read -r up _ </proc/uptime || return 0
  # The start time is field 22, in hundredths of a second since the node booted. The first field here, the state, is field 3.
  set -- ${stat##*) }
  shift 19
  echo "$side $method $((${up%.*} - $1 / 100)) $peer"
  brief=''
  command -v timeout >/dev/null 2>&1 && brief='timeout 1'
  if [ "$side" = donor ]; then
    LC_ALL=C $brief du -skc "$datadir"/*/ "$datadir"/ibdata* "$datadir"/ib_logfile* "$datadir"/undo* "$datadir"/aria_log* 2>/dev/null
  elif [ -e "$datadir/sst_in_progress" ]; then
    # With many files, find runs du more than once, and each run prints a total.
    LC_ALL=C $brief find "$datadir" -type f -newer "$datadir/sst_in_progress" ! -name galera.cache \
      ! -name '*.[0-9][0-9][0-9][0-9][0-9][0-9]' -exec du -kc {} + 2>/dev/null
    # Without any file, du prints no total. 124: the time limit was reached, so the total is incomplete.
    case $? in 0) echo '0	total' ;; 124) echo cut ;; esac
  fi | grep -e '^[0-9]*	total$' -e '^cut$'
}

# The certificates in the files that ssl_cert and ssl_ca name, or else the options of the Galera provider.
look_at_certificate() {
  section certificate
  cert='' ca=''
  while IFS= read -r o; do
    case $o in
      --ssl[-_]cert=*) cert=${o#*=} ;;
      --ssl[-_]ca=*) ca=${o#*=} ;;
      *socket.ssl_cert=*) [ -n "$cert" ] || { cert=${o#*socket.ssl_cert=}; cert=${cert%%;*}; } ;;
    esac
    case $o in *socket.ssl_ca=*) [ -n "$ca" ] || { ca=${o#*socket.ssl_ca=}; ca=${ca%%;*}; } ;; esac
  done <<OPTIONS
$configured
$options
OPTIONS
  [ -n "$pid" ] || return 0
  print_certificates "$cert"
  cert=$pem
  section authority
  print_certificates "$ca"
}

# Prints the path, and each certificate followed by a dash. A private key in the same file is not printed. A long bundle ends with dots.
print_certificates() {
  case $1 in ''|/*) pem=$1 ;; *) pem=$datadir/$1 ;; esac
  [ -r "$pem" ] || return 0
  echo "$pem"
  inside='' printed=0
  while IFS= read -r line; do
    case $line in
      *-BEGIN\ CERTIFICATE-*) inside=yes; [ $((printed += 1)) -le 8 ] || { echo ...; return 0; } ;;
      *-END\ CERTIFICATE-*) inside=''; echo - ;;
      *) [ -n "$inside" ] && printf '%s\n' "$line" ;;
    esac
  done <"$pem"
}

# The value of read_only in the options with which the server was started; the last one wins.
look_at_read_only() {
  section read-only
  [ -n "$pid" ] && [ -n "$configured_known" ] || return 0
  last=off
  while IFS= read -r o; do
    case $o in
      --read[-_]only) last=on ;;
      --read[-_]only=*) last=${o#*=} ;;
      --skip[-_]read[-_]only) last=off ;;
    esac
  done <<OPTIONS
$configured
$options
OPTIONS
  echo "$last"
}

look_at_backup_programs() {
  section backup-program
  for c in /proc/[0-9]*/comm; do
    read -r name <"$c" || continue
    case $name in mariadb-backup|mariabackup|mariadb-dump|mysqldump) echo "$name" ;; esac
  done
}

# Writes the results to descriptor 3; prints the errors and the exit code of the client.
run_client() { # run_client OPTIONS…
  { printf '%s\n' "$no_sync_wait" "$session_setup;" "SET SESSION max_statement_time=${wait_seconds:-2};" "$sql" "$view" "$end_sql" "$sessions_sql" |
    $limit $as "$client" $plain --user="$user" ${socket:+--socket="$socket"} $tcp --connect-timeout="${wait_seconds:-2}" \
      --default-character-set=utf8mb4 --batch --unbuffered --no-auto-rehash "$@" 2>&1 >&3; echo "exit $?"; }
}

# Whether the files prove that the server is neither a replica nor a Galera member.
is_standalone() {
  [ -r "$datadir" ] && [ -d "$datadir/mysql" ] && [ ! -e "$datadir/gvwstate.dat" ] || return 1
  case $configured$options in *master[-_]info[-_]file*) return 1 ;; esac
  for f in "$datadir"/master*.info; do [ ! -s "$f" ] || return 1; done
}

# Runs the queries, with another login if the last one is denied. Each denied login is a line in the server's log, and counts towards
# max_password_errors: once all were denied, only the 16th, 64th, 256th… sample tries one.
query_state() {
  if [ "$denied_samples" -gt 0 ]; then
    denied_samples=$((denied_samples + 1)) errors=$denial
    [ "$denied_samples" -ge "$next_attempt" ] || return 0
    next_attempt=$((next_attempt * 4))
    errors=$(run_client $tls)
    is_denied "$errors" || denied_samples=0
    return
  fi
  errors=$(run_client $tls)
  ! avoids_wrong_option "$errors" || errors=$(run_client $tls)
  is_denied "$errors" || return 0
  denial=$errors
  if log_in "<${login:-root},$plain,$tls>"; then errors=$(run_client $tls); else denied_samples=1 next_attempt=16 tls=${socket:+--loose-skip-ssl}; fi
}

ask_server() {
  if ! find_client; then section sql-end noclient; return; fi
  find_socket
  # A new server may have other accounts. A TLS handshake takes longer than all queries together, so a socket is first used without TLS.
  if [ "$known_server" != "$pid:$socket" ]; then
    known_server=$pid:$socket login='' plain='' denied_samples=0 tls=${socket:+--loose-skip-ssl}
    recall_login
  fi
  credentials
  limit=''
  command -v timeout >/dev/null 2>&1 && limit="timeout ${client_seconds:-2.5}"
  section sql
  # The table exists only if a Galera provider was ever loaded. With wsrep_sync_wait, every query would wait for a blocked applier.
  view='' no_sync_wait=''
  [ -e "$datadir/mysql/wsrep_cluster_members.frm" ] && view=$view_sql no_sync_wait='SET SESSION wsrep_sync_wait=0;'
  exec 3>&1
  query_state
  case $errors in
    *'ERROR 1227 '*'SLAVE MONITOR'*|*'ERROR 1227 '*'SLAVE ADMIN'*)
      if is_standalone; then
        errors=$(run_client $tls --force)
        section "limited-account $user"
      else
        case $login in application|healthcheck) errors=$denial ;; esac
      fi ;;
  esac
  exec 3>&-
  section login
  if [ "$denied_samples" -gt 0 ]; then print_known_login none; elif [ -n "$login" ]; then print_known_login "$login"; fi
  section "sql-end ${given:+given}"
  if [ ${#errors} -le 2000 ]; then printf '%s\n' "$errors"; else printf '%s\n' "$errors" | tail -c 2000; fi
}

# Only a connection with TLS shows which certificate the server has loaded. It is made if the file is newer than the server's socket.
look_at_loaded_certificate() {
  case $errors in *'exit 0') ;; *) return 0 ;; esac
  # shellcheck disable=SC3013 # dash and BusyBox have -nt.
  [ -n "$socket" ] && [ "$cert" -nt "$socket" ] || return 0
  section loaded-certificate
  (
    as="${limit:+timeout 1} $as" tls='--ssl --skip-ssl-verify-server-cert'
    ask "$no_sync_wait SELECT variable_value FROM information_schema.session_status WHERE variable_name = 'ssl_server_not_after'"
  ) 2>/dev/null
}

# The version of a server that could not be queried. The program of a supported one is called mariadbd, and is not started.
look_at_program() {
  case $errors in *'exit 0') return 0 ;; esac
  section program
  for program in "${pid:+${options%%[[:space:]]*}}" mariadbd mysqld /usr/sbin/mysqld /usr/libexec/mysqld; do
    program=$(command -v "$program") || continue
    case $(readlink -f "$program") in */mysqld) "$program" --no-defaults --version 2>/dev/null </dev/null ;; esac
    return 0
  done
}

# The rates of the container and of the server share one pause.
look_later() {
  section usage
  print_usage
  case $errors in *'exit 0') ;; *) return 0 ;; esac
  section later
  (sql='' view='' end_sql='' sessions_sql=$later_sql && run_client $tls) 3>&1 >/dev/null
}

sample() {
  nothing=''
  [ -z "$usage_pause" ] || [ -n "$later_sql" ] || { section usage; print_usage; }
  find_server
  find_configured
  find_datadir
  # The size is measured in parallel.
  if [ -n "$measures" ]; then measure | look; else look; fi
  [ -z "$usage_pause" ] || last_reading=$(read_cgroup)
}

# The output is written in large blocks: each write is a message through the container runtime, the kubelet and the API server.
# With obs above ibs, the dd of uutils 0.8 would lose output.
sample_and_exit() {
  if command -v dd >/dev/null 2>&1; then sample | dd ibs=65536 obs=32768 2>/dev/null; else sample; fi </dev/null
  exit
}

look() {
    section security
    label=''
    { read -r label </proc/self/attr/current; } 2>/dev/null
    echo "$label"
  look_at_process
  look_at_files
  look_at_file_systems
  section mount
  find_place
  look_at_transfer
  look_at_read_only
  look_at_certificate
  look_at_backup_programs
  ask_server
  look_at_loaded_certificate
  look_at_way_in
  look_at_program
  section size
  [ -z "$measures" ] || cat
  [ -z "$later_sql" ] || look_later
  section end
}

# A volume in a helper pod: there is no server whose options could be read or that could be queried.
sample_at_rest() {
  pid='' datadir='' flags='' nothing=''
  find_on_mounts
  [ -n "$datadir" ] || find_deeper
  if [ -z "$datadir" ]; then
    # `empty` only if that is certain: a member without data does not prevent the bootstrap of another one.
    datadir=${mounts%%
*}
    if ! holds_no_file "$datadir"; then
      section datadir
      echo "$datadir"
      echo foreign
      section end
      return
    fi
    nothing=yes
    while IFS= read -r m; do holds_no_file "$m" || nothing=''; done <<MOUNTS
$mounts
MOUNTS
  fi
  look_at_process
  look_at_files
  look_at_logs
  look_at_relay_logs
  section written
  (cd "$datadir" && stat -c %Y aria_log_control ib_logfile0 ibdata1 ibtmp1) 2>/dev/null
  section size
  measure
  section sql-end none
  section end
}

holds_nothing() { # holds_nothing DIRECTORY: whether it can be read and is empty
  [ -r "$1" ] && [ -x "$1" ] || return 1
  for f in "$1"/* "$1"/.[!.]*; do
    case $f in *'/*'|*'/.[!.]*'|*/lost+found) ;; *) return 1 ;; esac
  done
}

# Empty directories do not count: a chart leaves one behind after its data was deleted.
holds_no_file() {
  [ -r "$1" ] && [ -x "$1" ] || return 1
  for d in "$1"/* "$1"/.[!.]*; do
    case $d in *'/*'|*'/.[!.]*'|*/lost+found) continue ;; esac
    [ -d "$d" ] && [ ! -L "$d" ] && holds_nothing "$d" || return 1
  done
}

find_deeper() {
  while IFS= read -r m; do
    for d in "$m"/* "$m"/*/*; do
      if [ -d "$d/mysql" ] || [ -e "$d/ibdata1" ] || [ -e "$d/grastate.dat" ]; then datadir=$d; return; fi
    done
  done <<MOUNTS
$mounts
MOUNTS
}
