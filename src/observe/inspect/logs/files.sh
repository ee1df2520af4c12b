# shellcheck shell=sh disable=SC2154
# Finds and prints the log files of a server. POSIX sh, after client.sh. Read-only.
# Set by the caller: mark (begins the lines that are no part of a file), and the variables of client.sh.

# Prints the options that decide where the logs are. Others are left out, because they may contain passwords.
list_log_settings() {
  find_server
  find_configured
  read -r host </proc/sys/kernel/hostname
  echo "host=$host"
  date +zone=%z
  while IFS= read -r o; do
    case $o in
      --*log[-_]error*|--log[-_]basename=*|--*slow[-_]query*|--pid[-_]file=*|--datadir=*|--wsrep[-_]provider=*) printf '%s\n' "$o" ;;
    esac
  done <<OPTIONS
$configured
$options
--datadir=$datadir
OPTIONS
}

# The slow log is often turned on and renamed while the server runs.
ask_for_slow_log() {
  find_client && find_socket && log_in && as="$limit $as" && ask "SELECT CONCAT('--slow-query-log-file=', @@slow_query_log_file)"
}

# The default name has the host name, so each pod of a Deployment leaves a file of its own.
print_slow_logs() { # print_slow_logs LINES PATH
  case $2 in *-slow.log) print_files "$1" "${2%/*}"/*-slow.log ;; *) print_files "$@" ;; esac
}

# Only regular files count: some images link the error log to the container's output.
print_files() { # print_files LINES PATH…
  lines=$1 state=absent modified=''
  shift
  for f; do
    [ -f "$f" ] || continue
    state=present changed=$(date -r "$f" +%s)
    [ "$changed" -lt "${modified:-0}" ] || modified=$changed
    [ -r "$f" ] || { state=unreadable; break; }
  done
  echo "$mark $state $modified"
  # shellcheck disable=SC2012 # Only ls sorts by age.
  [ "$state" = present ] && ls -dtr "$@" 2>/dev/null | while IFS= read -r f; do
    [ -f "$f" ] && tail -n "$lines" "$f"
  done
  printf '%s end\n' "$mark"
}

# Prints the files and what is added to them, until the connection ends.
follow_files() { # follow_files LINES PATH…
  lines=$1
  shift
  for f; do
    shift
    if [ -f "$f" ] || [ ! -e "$f" ]; then set -- "$@" "$f"; fi
  done
  [ $# -gt 0 ] || { printf '%s absent\n' "$mark"; return; }
  echo "$mark present"
  tail -q -F -n "$lines" "$@" 2>/dev/null &
  read -r _
  kill $!
}
