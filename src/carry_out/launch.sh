# shellcheck shell=sh disable=SC2154,SC2015
# Starts a temporary server in a helper pod. After common.sh. Set by the caller: run, a folder for its socket, log and temporary files; and
# owner, the USER:GROUP of that folder.

give_to_owner() { [ "$(id -u)" != 0 ] || chown "$owner" "$@"; }

run_as_owner() {
  name=$(stat -c %U "$run")
  [ "$(id -u)" = 0 ] || exec "$@"
  [ "$name" = UNKNOWN ] || exec "$@" "--user=$name"
  for switch in gosu su-exec s6-setuidgid; do ! command -v "$switch" >/dev/null || exec "$switch" "$owner" "$@"; done
  exec setpriv "--reuid=${owner%:*}" "--regid=${owner#*:}" --clear-groups "$@"
}

# Fails if the server ends, or logs nothing for ten minutes. It neither listens nor connects, and runs no event and no init file.
launch() { # launch OPTIONS…
  find_tool mariadbd mysqld
  touch "$run/init.sql" && : >"$run/log" && give_to_owner "$run/init.sql"
  (run_as_owner "$tool" "$@" --skip-networking --extra-port=0 --skip-slave-start --loose-wsrep-on=OFF --loose-wsrep-provider=none \
    "--socket=$run/socket" "--pid-file=$run/pid" "--tmpdir=$run" "--init-file=$run/init.sql" --event-scheduler=OFF --skip-log-error \
    --skip-general-log --skip-slow-query-log --expire-logs-days=0 --loose-binlog-expire-logs-seconds=0 --loose-max-binlog-total-size=0 \
    --loose-innodb-buffer-pool-load-at-startup=0 --loose-innodb-buffer-pool-dump-at-shutdown=0 --loose-innodb-fast-shutdown=1 \
    --skip-core-file) </dev/null >>"$run/log" 2>&1 &
  echo $! >"$run/process"
  until grep -q 'ready for connections' "$run/log"; do
    [ -z "$(find "$run/log" -mmin +10)" ] || kill_server
    is_server_running || return 1
    sleep 0.2
  done
}

is_server_running() { [ -s "$run/process" ] && grep -qs '^State:.[^Z]' "/proc/$(cat "$run/process")/status"; }
await_end() { while is_server_running; do sleep 0.2; done; }
kill_server() { ! is_server_running || kill -9 "$(cat "$run/process")"; await_end; }

# The same on a copy of the data, with an additional account without a password: what is loaded may change all other accounts.
launch_on_copy() { # launch_on_copy OPTIONS…
  account="'$MARIADB_ROOT_USER'@localhost"
  printf '%s\n' "CREATE OR REPLACE USER $account;" "GRANT ALL ON *.* TO $account WITH GRANT OPTION;" >"$run/init.sql"
  launch "$@" --max-allowed-packet=1G --loose-simple-password-check=OFF --loose-cracklib-password-check=OFF
}
