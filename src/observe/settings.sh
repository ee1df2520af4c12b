# shellcheck shell=sh disable=SC2154,SC3013
# Prints the options with which a server would start again, and its option files. After client.sh. Set by the caller: init_file, names
# (the variables to look for in that file, one per line), socket_file, and end (the last line of the output).

# Passwords stay in the container.
drop_passwords() { grep -viE '^[^=]*(auth|password|key|token|secret)[[:space:]]*='; }

# The owner of /proc/PID/environ is root if the server began as root, and so has read its options as root.
could_server_read() { # could_server_read PATH
    reader=$(stat -c %u "/proc/$pid/environ") && mode=$(stat -Lc '%A %u %g' "$1") || return 0
    case $reader:$mode in
        0:* | *:???????r* | *:?r*" $reader "*) return 0 ;;
        *:????r*) grep -E '^(Gid|Groups):' "/proc/$pid/status" | grep -qw "${mode##* }" ;;
        *) return 1 ;;
    esac
}

print_option_file() ( # print_option_file PATH DEPTH
  [ -f "$1" ] && [ "$2" -lt 10 ] || exit 0
  printf 'file %s\nreal %s\n' "$1" "$(readlink -f "$1")"
  [ ! "$1" -nt "$socket_file" ] || echo newer
  case $warnings in *"World-writable config file '$1'"*) echo writable ;; esac
      could_server_read "$1" || echo unreadable
    [ -r "$1" ] || exit 0
grep '^[[:space:]]*[^#;[:space:]]' "$1" | drop_passwords | sed 's/^/| /'
  grep '^[[:space:]]*!include' "$1" | tr -d '\r' | while read -r directive path; do
    case $directive in
      *dir) for file in "${path%/}"/*.cnf; do print_option_file "$file" $(($2 + 1)); done ;;
      *) print_option_file "$path" $(($2 + 1)) ;;
    esac
  done
)

print_option_files() {
  warnings=$(my_print_defaults ${defaults:+"$defaults"} --mysqld 2>&1 >/dev/null)
  roots="$(my_print_defaults --help | sed -n '/^Default options are read/{n;p;}') ${defaults#*=}"
  case $defaults in --defaults-file=*) roots=${defaults#*=} ;; esac
  for root in $roots; do
    echo "root $root"
    print_option_file "$root" 0
  done
}

# The server's arguments. A value that is a word of its own is joined with its option.
print_arguments() {
  pending=''
  while IFS= read -r o; do
    case $pending:$o in :*) ;; *:-*) printf '%s\n' "$pending" ;; *) o=$pending=$o ;; esac
    case $o in --*=*) pending=''; printf '%s\n' "$o" ;; --?*) pending=$o ;; *) pending='' ;; esac
  done <<OPTIONS
$options
-
OPTIONS
}

# What the server's program says about the options in $tried, one per line, without starting a server. It gets the same plugins.
try_options() {
  find_server
  [ -n "$pid" ] || { echo 'no server runs' >&2; exit 1; }
  set -- --no-defaults --datadir=/nonexistent
  while IFS= read -r o; do [ -z "$o" ] || set -- "$@" "$o"; done <<OPTIONS
$({ my_print_defaults ${defaults:+"$defaults"} --mysqld; print_arguments; } | grep '^--plugin.\(load\|dir\|maturity\)')
$tried
OPTIONS
  "$(printf '%s\n' "$options" | head -n 1)" "$@" --verbose --help 2>&1 >/dev/null </dev/null
  printf '\nexit %s\n%s\n' "$?" "$end"
}

print_start_options() {
  find_server
  [ -n "$pid" ] || { echo 'no server runs' >&2; exit 1; }
  # Unlike mariadbd --help, this requires almost no memory.
  from_files=$(my_print_defaults ${defaults:+"$defaults"} --mysqld) || exit 1
  { printf '%s\n' "$from_files" arguments; print_arguments; } | grep -e '^--' -e '^arguments$' | drop_passwords
      print_option_files
    grep -s '^MemTotal:' /proc/meminfo
    [ -z "$init_file" ] || [ -z "$names" ] || grep -oiwF -e "$names" "$init_file" | sed 's/^/init /'
  echo "$end"
}
