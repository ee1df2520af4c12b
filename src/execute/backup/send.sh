# Sends a compressed backup of the server in this container: to the other pod of a relay, or else to stdout. POSIX sh, after client.sh,
# common.sh and copy.sh. Set by the caller: packer (the program that compresses; if empty, zstd or else gzip), notes (lines for the description).

# Waits for the line by which the client confirms that everything has arrived. If the client dies, stdin is closed, and this ends the
# script: a backup that no client receives would keep its locks. It has no output open, so that the exec can end before it.
await_client() {
  trap 'exit 1' TERM
  exec 7<&0
  { IFS= read -r received <&7 || end_all; } >/dev/null 2>&1 4>&- 5>&- &
  awaits=$!
}

# Sends the output of the command "$@". The command writes `made:` and its exit code to descriptor 3, and details of the backup to 5.
send() {
  [ -n "$packer" ] || { packer=gzip; command -v zstd >/dev/null 2>&1 && packer=zstd; }
  beat end_if_blocking_clients
  # 4: the original stdout. 6: the report of dd, which counts the bytes.
  exec 4>&1 5>&2
  if [ -n "$relay_route" ]; then exec 5>&1; else await_client; fi
  ended=$({ { "$@" | { pack; echo "packed:$?" >&3; } | deliver; } 6>&1 | sed -n 's/^\([0-9]*\) byte.*/sent:\1/p' >&3; } 3>&1)
  rest
  case $ended in *made:0*) ;; *) fail "${tool##*/} did not finish${dump_allowance:+; the memory limit of the server left it $((dump_allowance / 1024)) MiB}" ;; esac
  case $ended in *packed:0*) ;; *) fail "$packer did not finish" ;; esac
  case $ended in *lost*) fail "the connection to the receiver failed" ;; esac
  case $ended in *sent:*) ;; *) fail "dd did not report how many bytes were sent" ;; esac
  for sent in $ended; do case $sent in sent:*) break ;; esac; done
  printf %s "$notes" >&5
  echo "kubectl-mariadb: compression $packer" >&5
  echo "kubectl-mariadb: sent ${sent#sent:}" >&5
  [ -z "$relay_route" ] || { echo "$done"; exit; }
  # If this exits before everything has arrived, the exec may lose the rest of the output.
  wait "$awaits"
}

pack() {
  if [ "$packer" = cat ]; then cat
  # Between two pipes, the I/O threads of newer versions only cost CPU time.
  elif [ "$packer" = zstd ] && zstd --no-asyncio -V </dev/null >/dev/null 2>&1; then zstd --no-asyncio ${is_cramped:+--single-thread} -q -c -1
  else "$packer" -q -c -1
  fi
}

# BusyBox's dd may not report bytes.
count() {
  if LC_ALL=C dd </dev/null 2>&1 | grep -q byte; then
    LC_ALL=C dd bs=262144 2>&6 || echo lost >&3
  else
    { echo "$({ tee /dev/fd/7 7>&1 >&8 || echo lost >&3; } | wc -c) bytes" >&6; } 8>&1
  fi
}

deliver() {
  [ -n "$relay_route" ] || { count >&4; return; }
  count | send_to_peer || echo lost >&3
}

# Finds mariadb-dump, and sets dump_host to an option that sets up its session, if the server limits sessions: with sql_select_limit, it
# drops rows, columns and tables without an error. It has no --init-command, but from 10.6 on its library accepts one in a connection string.
find_dumper() {
  find_server
  find_socket
  find_client && log_in
  find_tool mariadb-dump mysqldump
  dump_host=''
  limits=$(ask "SELECT CASE WHEN @@global.sql_select_limit < ~0 THEN 'silent' WHEN @@global.max_join_size < ~0 OR @@global.init_connect <> ''
    OR @@global.idle_transaction_timeout OR @@global.idle_readonly_transaction_timeout THEN 'other' ELSE 'none' END")
  [ "$limits" != none ] || return 0
  dump_host=${tcp:+${remote_host:-127.0.0.1}}
  dump_host="--host=host=${dump_host:-localhost};init_command={$session_setup}"
  echo 'DO 0' | query "$dump_host" 2>/dev/null && return
  dump_host=''
  [ -n "$limits" ] || fail "the settings of the server cannot be read"
  [ "$limits" = other ] || fail "sql_select_limit would cut the dump short: remove that setting, or use --method physical"
}

# Sends the accounts and their privileges as SQL, which replaces those of the same names.
accounts() {
  find_dumper
  send print_accounts
}

print_accounts() {
  echo 'USE mysql;'
  { $as "$tool" $plain --user="$user" ${socket:+--socket="$socket"} $tcp $tls ${dump_host:+"$dump_host"} \
    --default-character-set=utf8mb4 --compact --replace \
    --no-create-info --skip-lock-tables --skip-triggers mysql global_priv db tables_priv columns_priv procs_priv proxies_priv roles_mapping \
    </dev/null; echo "made:$?" >&3; } | sed '/^\/\*M!999999/d'
}

# Copies all files of the server with mariadb-backup.
copy() {
  begin_copy
  send copied
}

copied() {
  print_copy --slave-info
  ended=$?
  [ "$ended" = 0 ] || echo "$(print_cause "$work/log")" >&2
  printf %s "$left_out" >&5
  # The GTID position of the binary log or, on a replica without one, gtid_slave_pos.
  for line in "s/.*GTID of the last change '\([^']*\)'.*/\1/p" "s/.*gtid_slave_pos '\([^']*\)'.*/\1/p"; do
    at=$(sed -n "$line" "$work/log" | tail -n 1)
    [ -z "$at" ] || { echo "gtid_slave_pos='$at'" >&5; break; }
  done
  echo "kubectl-mariadb: clock $(date +%s)" >&5
  echo "made:$ended" >&3
}
