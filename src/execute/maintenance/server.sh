# shellcheck shell=sh disable=SC2154,SC2086,SC2015,SC2034
# A server without network on the files of a stopped member. After client.sh, common.sh, folders.sh, files.sh and launch.sh.
# Set by the caller: mounts (the paths of the lasting volumes), default_datadir, run_id, and has_start_script (yes or empty).
# SERVER_OPTIONS has one option per line.
run=/tmp/kubectl-mariadb

report() { echo "kubectl-mariadb: $*"; }
read_option() { printf '%s\n' "$all_options" | sed -n "s/^--\(loose.\)\{0,1\}$1=//p" | tail -n 1; }
has_option() { printf '%s\n' "$all_options" | grep -qE "^--($1)(=|\$)"; }
is_on_volume() {
  for mount in $mounts; do case $1/ in "${mount%/}"/*) return 0 ;; esac; done
  return 1
}

# Sets data, owner, aria_logs, binlog, relay_log and aside. Nothing on the volume changes.
locate() {
  mkdir -p "$run" && chmod 700 "$run" || fail "/tmp is not writable"
  option_file=$(print_defaults_file) defaults=''
  if [ -n "$option_file" ]; then
    for name in $option_file $appended_files; do [ ! -f "$name" ] || echo "!include $name"; done >"$run/my.cnf"
    defaults=--defaults-file=$run/my.cnf
  fi
  defaults=$(printf '%s\n' "$SERVER_OPTIONS" "$defaults" | grep -m 1 '^--defaults-.*file=')
  find_configured
  all_options=$(printf '%s\n' "$configured" "$SERVER_OPTIONS") server_defaults=$defaults
  data=$(read_option datadir)
  is_on_volume "$data" || data=$default_datadir
  data=${data%/}

  find_owner "$data"
  give_to_owner -R "$run" 2>/dev/null
  place_aside
  cd "$data" 2>/dev/null || return 0

  aria_logs=$(read_option aria.log.dir.path) binlog=$(read_option log.bin) relay_log=''
  aria_logs=${aria_logs:-.}
  # Without its binary log, a server would not complete the commits that a crash has interrupted.
  for index in *.index; do
    case $index in
      '*.index') ;;
      *relay*) has_option 'relay.log|log.basename' || relay_log=${index%.index} ;;
      *) if [ -n "$has_start_script" ] || has_option log.bin; then binlog=${binlog:-${index%.index}}; fi ;;
    esac
  done
}

start_server() { # start_server OPTIONS…
  count=$#
  while IFS= read -r option; do
    case $option in ''|--defaults-*file=*) ;; *) set -- "$@" "$option" ;; esac
  done <<OPTIONS
$SERVER_OPTIONS
OPTIONS
  while [ $((count -= 1)) -ge 0 ]; do set -- "$@" "$1"; shift; done
  mark_own_use
  launch ${server_defaults:+"$server_defaults"} "$@" "--datadir=$data" ${binlog:+"--log-bin=$binlog"} ${relay_log:+"--relay-log=$relay_log"} && return
  end_own_use
  return 1
}

stop_server() {
  ! is_server_running || kill "$(cat "$run/process")"
  await_end
  end_own_use
  grep -q ': Shutdown complete$' "$run/log"
}

start_without_accounts() { start_server --skip-grant-tables || fail "the server does not start: $(print_cause "$run/log")"; }
shut_down() { stop_server || fail "the server did not shut down: $(print_cause "$run/log")"; }

survey() {
  find_tool mariadbd mysqld
  "$tool" --no-defaults --version
  report user "$(id -u):$(id -g)"
  report owner "$owner"
  is_on_volume "$data" || fail "the data directory $data is on no volume"
  if [ ! -d "$data" ]; then [ -w "${data%/*}" ] || report unwritable "${data%/*}"; return 0; fi
  cd "$data" 2>/dev/null || { report unwritable "$data"; return; }
  [ ! -d ibtmp1 ] || fail "a physical restore has left the data incomplete: repeat \`restore --method physical\`"
  for name in . ./ibdata1 ./ib_logfile0 ./aria_log_control ./mysql; do
    [ ! -e "$name" ] || [ -w "$name" ] || { report unwritable "$data${name#.}"; return; }
  done
  [ -z "$(engine_files)" ] || report has-files yes
  [ ! -d mysql ] || report has-system-folder yes
  ! has_user_tables || report has-user-tables yes
  for name in ./*/ibdata1 ./*/*/ibdata1 ./*/*/*/ibdata1; do
    [ ! -d "${name%/*}/mysql" ] || has_user_tables || { name=${name%/*}; report nested "$data${name#.}"; }
  done
  report redo-version "$(dd if=ib_logfile0 bs=16 skip=1 count=2 2>/dev/null | tr -cd '[:print:]' | sed -n 's/^MariaDB //p')"
  report tables-version "$({ cat mariadb_upgrade_info || cat mysql_upgrade_info; } 2>/dev/null | tr -d '\0')"
}

has_user_tables() {
  for folder in */; do
    case $folder in mysql/|sys/|performance_schema/|lost+found/|'*/') continue ;; esac
    [ -r "$folder" ] || return 0
    for name in "$folder"*.frm "$folder"*.ibd "$folder"*.M[AY]D; do [ ! -e "$name" ] || return 0; done
  done
  return 1
}

# Prints the log of one start.
test_start() {
  if start_server; then
    socket=$run/socket limit='' login=root tcp='' denied_logins=''
    if find_client && credentials && ! lacks_root_password && ! is_accepted; then report password rejected; fi
    ! stop_server || report started yes
  fi
  grep -av '\[Note]' "$run/log" | head -n 400 | cut -c 1-600
}
