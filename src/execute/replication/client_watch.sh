# shellcheck shell=sh disable=SC2154,SC2015
# After lease.sh. Set by the caller: received, a replica's Gtid_IO_Pos; watch_lock and write_lock, names of user locks.

# Holds watch_lock until the replica receives more, or write_lock ends. Stored SQL cannot read that position.
hold_until_more_is_received() {
  {
    echo "DO GET_LOCK('$watch_lock', 0);"
    while echo "SHOW SLAVE STATUS; EXECUTE IMMEDIATE IF(IS_USED_LOCK('$write_lock'), 'DO SLEEP(0.1)', 'KILL CONNECTION_ID()');"; do :; done
  } | query --skip-reconnect --skip-force --unbuffered --vertical --column-names | while read -r name value; do
    [ "$name" != Gtid_IO_Pos: ] || [ "$value" = "$received" ] || ask "KILL IS_USED_LOCK('$watch_lock')"
  done
}

watch_for_clients() {
  log_in_or_fail
  (trap '' HUP && hold_until_more_is_received) </dev/null >/dev/null 2>&1 &
  run_detached
}
