# shellcheck shell=sh disable=SC2154,SC2086
# Dumps databases. POSIX sh, after client.sh, common.sh and send.sh. Set by the caller: position (the options that add the GTID position,
# or empty), and the function print_passes, which gets the databases and calls the print_ functions here. Rows pass a filter only if they must.

dump() {
  find_dumper
  began=$(date +%s) corrections=
  send print_dump "$@"
}

print_dump() {
  print_passes "$@"
  echo "made:$?" >&3
}

# At dump_allowance, in KiB, the programs fail instead of getting the server OOMKilled. sed gets half of it.
limit_memory() {
  # shellcheck disable=SC3045
  [ -z "$dump_allowance" ] || ulimit -d $((dump_allowance / (${#corrections} ? 2 : 1)))
}

# The options replace those of the configuration files: with another character set, characters would be lost.
run_dumper() (
  limit_memory
  $as "$tool" $plain --user="$user" ${socket:+--socket="$socket"} $tcp $tls ${dump_host:+"$dump_host"} \
    --default-character-set=utf8mb4 --max-allowed-packet=1G \
    --single-transaction --quick --hex-blob --skip-add-locks --skip-lock-tables --skip-routines --skip-events --skip-triggers "$@" </dev/null
)

# Pipes the output of the command "$2"… through the function $1. Fails if either does.
filter_through() {
  filter=$1
  shift
  { failures=$({ { "$@" || echo failed >&6; } | "$filter" >&7 || echo failed; } 6>&1); } 7>&1
  [ -z "$failures" ]
}

print_tables() {
  set -- run_dumper --routines --comments $position "$@"
  [ -z "$corrections" ] || set -- filter_through correct_definitions "$@"
  if [ -n "$position" ]; then filter_through report_position "$@"; else "$@"; fi
}

# Runs definitions.sql, which is on stdin.
read_corrections() {
  query --raw || echo 'kubectl-mariadb: missing any emojis in ENUM and SET columns, and in defaults' >&5
}

correct_definitions() (
  limit_memory
  LC_ALL=C sed -e "$corrections"
)

print_rows() { run_dumper --skip-comments --no-create-info "$@"; }

print_objects() { print_rows --no-data --no-create-db "$@"; }

# $1: a program for sed.
print_events() {
  program=$1
  shift
  filter_through enable_events print_objects --events "$@"
}

enable_events() { LC_ALL=C sed -e "$program"; }

# Runs inexact.sql, which is on stdin.
report_inexact_parts() {
  { { echo "SET @began = $began;"; cat; } | query --raw || echo 'any FLOAT digits after the sixth, and the consistency of non-InnoDB tables'; } |
    sed 's/^/kubectl-mariadb: left out /' >&5
}

# Copies a dump, and writes its GTID position to descriptor 5. Newer versions print that at the end of the dump, but the header has the
# offset in the binary log, unless the log is in InnoDB.
report_position() {
  while IFS= read -r line; do
    printf '%s\n' "$line"
    case $line in
      "-- CHANGE MASTER TO MASTER_LOG_FILE='"*)
        log=${line#*\'} offset=${line##*=}
        ask "SELECT CONCAT('gtid_slave_pos=', QUOTE(BINLOG_GTID_POS('${log%\'*}', ${offset%;})))" >&5 &
        cat && wait
        return ;;
      '-- SET GLOBAL gtid_slave_pos'*) echo "$line" >&5; cat; return ;;
      '-- Current Database: '*|'-- Table structure '*) break ;;
    esac
  done
  LC_ALL=C sed -e '/^-- SET GLOBAL gtid_slave_pos/w /dev/stderr' 2>&5
}
