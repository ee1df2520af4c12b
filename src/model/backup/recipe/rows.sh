# shellcheck shell=sh disable=SC2034,SC2154
# Step 6 of dump.sh: the rows of one snapshot.

rows_header="/*!40101 SET NAMES utf8mb4 */;
/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE, TIME_ZONE='+00:00' */;
/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES' */;"
rows_footer="/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;
/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;"

print_rows() {
  { errors=$({ hold_locks 2>&1 | read_under_locks; } 2>&1 >&7); } 7>&1 && return
  print_first_error "$(printf '%s\n' "$errors" | LC_ALL=C sed 's/ <[0-9A-F<>]*>$//')"
  is_disturbance "$errors" || return 1
  note_disturbance "$(printf '%s\n' "$errors" | LC_ALL=C sed -n 's/^ERROR .* \(<[0-9A-F<>]*>\)$/\1/p' | tr -d '\n')"
  return "$disturbed"
}

# A table has changed or is gone, a lock was not granted or has been lost, or the dump has yielded.
is_disturbance() {
  printf '%s\n' "$1" | grep -aqE '^ERROR (1049|1054|1094|1146|1205|1213|1317|1412) '
}

# Keeps the writers from the tables that have no snapshot, until the reader ends this session.
hold_locks() {
  [ -n "$(planned lock)" ] || { echo 'locked 0'; return; }
  {
    printf '%s\n' "SET $dump_request;" 'SET SESSION lock_wait_timeout = CAST(POW(10, @attempt - 1) AS UNSIGNED);' \
      "LOCK TABLES $(planned lock | sed '$s/,$//');" "SELECT CONCAT('locked ', CONNECTION_ID());"
    # During one long statement, the server would not notice that the client is gone.
    while echo 'SELECT /*!40001 SQL_NO_CACHE */ SLEEP(0.2) INTO @slept;'; do :; done 2>/dev/null
  } | query_as_is
}

read_under_locks() {
  answer=''
  while read -r answer; do case $answer in 'locked '* | 'ERROR '*) break ;; esac; done
  case $answer in
    'locked '*) lock_holder=${answer#locked } ;;
    *)
      ! is_disturbance "$answer" || { echo "$answer" >&2; return 1; }
      lock_holder=0
      report "left out the consistency of non-InnoDB tables with writes meanwhile, as LOCK TABLES failed: ${answer#*: }"
      ;;
  esac
  filter_through follow_snapshot read_snapshot && return
  [ "$lock_holder" = 0 ] || ask "KILL $lock_holder" 2>/dev/null
  return 1
}

print_steps() {
  print_planned_session && printf '%s\n' "SET @lock_holder = $lock_holder;" "$rows_sql" "$(planned hold)" \
    'EXECUTE IMMEDIATE @check_digest;' "$steps" 'EXECUTE IMMEDIATE @check_tables;'
}

read_snapshot() { filter_through query_as_is print_steps; }

# Copies what rows.sql prints, and adds the GTID position.
follow_snapshot() {
  read -r reader holds_tables log offset || return 1
  case $reader in '' | *[!0-9]*) echo "an option file makes the client print more than rows" >&2; return 1 ;; esac
  printf '%s\n' "SET @reader = $reader, @lock_holder = $lock_holder, @holds_tables = $holds_tables;" "$yield_sql" | query_as_is >/dev/null &
  echo "$rows_header" && cat
  copied=$?
  # The reader must notice that its output is closed.
  exec </dev/null
  [ -z "$log" ] || print_position
  wait
  [ "$copied" = 0 ] && echo "$rows_footer"
}

print_position() {
  position=$(ask "SELECT BINLOG_GTID_POS(UNHEX('$log'), $offset)") && [ "$position" != NULL ] || return 0
  echo "-- SET GLOBAL gtid_slave_pos='$position';"
  report "position $position"
  report "log $log $offset"
}
