# shellcheck shell=sh disable=SC2154
# After client.sh. Set by the caller: host, port, new_user, new_password, database, and done (the last line of the output).

# Prints `ok`, or the client's error.
log_in_through_service() {
  find_client || fail 'the container has no client'
  MYSQL_PWD=$new_password "$client" --no-defaults --loose-skip-ssl-verify-server-cert --connect-timeout=5 --default-character-set=utf8mb4 \
    --protocol=tcp "--host=$host" "--port=$port" "--user=$new_user" "--database=$database" -NBe "SELECT 'ok'" 2>&1 </dev/null | tail -n 1
  echo "$done"
}
