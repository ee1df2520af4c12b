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

# An exec that ends with data on its way may lose the message, so the client ends this script.
fail_sending() {
  [ -z "$relay_route" ] || fail "$*"
  printf '%s\nkubectl-mariadb: exit 1\n' "$*" >&2
  wait "$awaits"
  exit 1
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
  case $ended in *made:75*) echo 'kubectl-mariadb: cause disturbed' >&2; fail_sending "a schema change or a lock has disturbed the dump" ;; esac
  case $ended in *made:0*) ;; *) fail_sending "the backup did not finish${dump_allowance:+; the memory limit of the server left it $((dump_allowance / 1024)) MiB}" ;; esac
  case $ended in *packed:0*) ;; *) fail_sending "$packer did not finish" ;; esac
  case $ended in *lost*) fail_sending "the connection to the receiver failed" ;; esac
  case $ended in *sent:*) ;; *) fail_sending "dd did not report how many bytes were sent" ;; esac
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
    [ -z "$at" ] || { echo "kubectl-mariadb: position $at" >&5; break; }
  done
  echo "kubectl-mariadb: clock $(date +%s)" >&5
  echo "made:$ended" >&3
}
