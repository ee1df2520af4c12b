# shellcheck shell=sh disable=SC2154,SC2015
# Starts every temporary server. Set by the caller: tool, the program; and owner, the USER:GROUP as which root runs it, or empty.
# `launch` also requires common.sh, and run, a folder of that owner for the socket, the log and temporary files.

find_owner() { # find_owner DATADIR
  owner=$(id -u):$(id -g)
  [ "$(id -u)" != 0 ] || owner=$(stat -L -c %u:%g "$1/ibdata1" "$1" 2>/dev/null | grep -v -m 1 '^0:') || owner=$(id -u mysql):$(id -g mysql)
}

give_to_owner() { [ "$(id -u)" != 0 ] || chown "$owner" "$@"; }

# Replaces this shell by a server that admits no client from the network, does not replicate, and logs to stderr.
exec_isolated() { # exec_isolated OPTIONS…
  set -- "$tool" "$@" --skip-networking --extra-port=0 --skip-slave-start --skip-log-error --skip-core-file
  [ -n "$owner" ] && [ "$(id -u)" = 0 ] || exec "$@"
  ! entry=$(grep -m 1 -E "^([^:]*:[^:]*:)?${owner%:*}:" /etc/passwd) || exec "$@" "--user=${entry%%:*}"
  for switch in gosu su-exec s6-setuidgid; do ! command -v "$switch" >/dev/null || exec "$switch" "$owner" "$@"; done
  exec setpriv "--reuid=${owner%:*}" "--regid=${owner#*:}" --clear-groups "$@"
}

# The same on real data: it runs no event, and leaves the logs and the saved buffer pool as they are.
exec_on_data() { # exec_on_data OPTIONS…
  exec_isolated "$@" --event-scheduler=OFF --skip-general-log --skip-slow-query-log --expire-logs-days=0 \
    --loose-binlog-expire-logs-seconds=0 --loose-max-binlog-total-size=0 --loose-innodb-buffer-pool-load-at-startup=0 \
    --loose-innodb-buffer-pool-dump-at-shutdown=0 --loose-innodb-fast-shutdown=1
}

# Starts one in the background, without Galera and the init file. Fails if it ends, or logs nothing for ten minutes.
launch() { # launch OPTIONS…
  find_tool mariadbd mysqld
  touch "$run/init.sql" && : >"$run/log" && give_to_owner "$run/init.sql"
  (exec_on_data "$@" --loose-wsrep-on=OFF --loose-wsrep-provider=none "--socket=$run/socket" "--pid-file=$run/pid" "--tmpdir=$run" \
    "--init-file=$run/init.sql") </dev/null >>"$run/log" 2>&1 &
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
