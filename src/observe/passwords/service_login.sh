# shellcheck shell=sh disable=SC2154
# After client.sh and logins.sh. Set by the caller: host, port, login_user, database (or empty), and `value` (the password).

# Prints `reads`, `writes`, or the client's error. Whether an application uses TLS is unknown, so this does if it can.
log_in_through_service() {
  find_client || { echo 'the container has no MariaDB client' >&2; exit 1; }
  MYSQL_PWD=$value "$client" --no-defaults --loose-ssl --loose-skip-ssl-verify-server-cert --connect-timeout=3 --skip-reconnect \
    --default-character-set=utf8mb4 --protocol=tcp "--host=$host" "--port=$port" "--user=$login_user" ${database:+"--database=$database"} \
    -NBe "SELECT IF(COUNT(*), 'reads', 'writes') FROM information_schema.SESSION_VARIABLES
      WHERE VARIABLE_NAME IN ('READ_ONLY', 'TX_READ_ONLY', 'TRANSACTION_READ_ONLY') AND VARIABLE_VALUE <> 'OFF'" 2>&1 </dev/null |
    grep -E '^(ERROR|reads|writes)' | head -n 1
}
