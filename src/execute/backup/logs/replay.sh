# shellcheck shell=sh disable=SC2154
# Applies a binary log to the temporary server in this pod. After client.sh and common.sh. Set by the caller: size (of the log, which comes
# from stdin in gzip), last (its last GTID) and volume (a mount path). since and before, if set, limit it to a period in UTC.

# The log is made of several, so that mariadb-binlog cannot check its GTIDs; the caller has.
print_statements() {
  head -c "$size" | gzip -dc | {
    TZ=UTC "$tool" --no-defaults --verify-binlog-checksum --loose-skip-gtid-strict-mode --local-load="$volume/.kubectl-mariadb" \
      ${since:+"--start-datetime=$since"} ${before:+"--stop-datetime=$before"} - && cat >/dev/null
  } &&
    echo "SELECT CONCAT('reached ', @@session.gtid_domain_id, '-', @@session.server_id, '-', @@session.gtid_seq_no, '.');"
}

replay() {
  find_server
  find_socket
  find_client || fail "the image has no mariadb client"
  log_in
  find_tool mariadb-binlog mysqlbinlog
  beat
  errors=$volume/.kubectl-mariadb/replay-errors
  reached=$(print_statements 2>"$errors.decoder" |
    query --binary-mode --comments --local-infile --max-allowed-packet=1G --skip-reconnect --loose-skip-print-query-on-error \
      --init-command="$unlimited_session,innodb_strict_mode=OFF" 2>"$errors" | tail -n 1)
  rest
  [ "$reached" = "reached $last." ] || { [ -n "$before" ] && [ "${reached%% *}" = reached ]; } ||
    fail "the binary logs were not applied up to $last: $(cat "$errors" "$errors.decoder" | grep -av print-query-on-error |
      grep -a -m 1 -i -e error || echo "$reached")"
  echo "$done"
}
