# shellcheck shell=sh disable=SC2154
# After client.sh. Set by the caller: done (the last line of the output).

load_time_zones() {
  find_server
  if ! { find_client && find_socket && log_in; }; then fail 'no administrator can log in'; fi
  # An interrupted load leaves only some zones.
  if [ "$(ask "SELECT COUNT(*) FROM mysql.time_zone_name WHERE Name IN ('Africa/Cairo', 'UTC', 'Pacific/Auckland')")" != 3 ]; then
    find_tool mariadb-tzinfo-to-sql mysql_tzinfo_to_sql
    [ -d /usr/share/zoneinfo ] || fail 'the image has no /usr/share/zoneinfo'
    "$tool" --skip-write-binlog /usr/share/zoneinfo 2>/dev/null | query mysql >/dev/null || fail 'the server has rejected them'
  fi
  echo "$done"
}
