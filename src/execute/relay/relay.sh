# shellcheck shell=sh disable=SC2154,SC2086
# The two ends of a copy between pods. POSIX sh, with common.sh. Uses the descriptors 8 and 9.
# Set by the caller: relay_route (direct or exec), and for a direct copy relay_address, relay_certificate and relay_key.

# Runs socat, whose address must end with $relay_tls. Each side accepts only the certificate that was made for this copy.
# It and its key pass through pipes, so no file or process list has them.
relay_tls=cert=/dev/fd/4,key=/dev/fd/5,cafile=/dev/fd/6
with_key() {
  { echo "$relay_certificate" | { echo "$relay_key" | { echo "$relay_certificate" | "$@" 6<&0 <&7; } 5<&0; } 4<&0; } 7<&0
}

has_socat() { socat -V 2>/dev/null | grep -q 'define WITH_OPENSSL'; }

# Sends stdin to the other pod.
send_to_peer() {
  if [ "$relay_route" = direct ]; then
    with_key socat -u -b 262144 STDIN "$relay_address,retry=20,interval=1,connect-timeout=5,$relay_tls" >&2
    return
  fi
  # The client confirms that everything has arrived. If it dies, a sender that is blocked must not keep its locks.
  { IFS= read -r _ <&9 || end_all; } >/dev/null 2>&1 8>&- &
  confirmation=$!
  set -- "$(copy_and_measure)"
  set -- $1
  [ $# = 3 ] || { kill "$confirmation"; return 1; }
  echo "kubectl-mariadb: relayed $1 $2" >&2
  wait "$confirmation"
}

# Prints what the other pod sends.
receive_from_peer() {
  if [ "$relay_route" = direct ]; then
    with_key socat -u -b 262144 "$relay_address,accept-timeout=120,$relay_tls" STDOUT
    return
  fi
  { measures=$({ print_chunks | copy_and_measure; } 4>&1); } 8>&1
  set -- $measures
  [ $# = 5 ] || return 1
  [ "$1 $2" = "$3 $4" ] || { echo "the size or the checksum of the data changed on the way to this pod" >&2; return 1; }
}

# In a sender through exec, the stdout of the exec is for the data alone.
begin_sending() {
  trap 'exit 1' TERM
  exec 8>&1 1>&2 9<&0 </dev/null
}

begin_receiving() {
  exec 9<&0 </dev/null
}

# Copies stdin to descriptor 8. Prints the size, and then the line of sha256sum, whose input ends only when wc has exited.
copy_and_measure() {
  { { { tee /dev/fd/6 /dev/fd/7 6>&1 >&8 || echo failed >&5; } | wc -c >&5; } 7>&1 | sha256sum; } 5>&1
}

# Prints the data of the chunks on descriptor 9, and writes the size and the checksum that follow them to descriptor 4. Older exec
# protocols cannot close stdin.
print_chunks() {
  while read -r kind length sha256; do
    [ "$kind" = chunk ] || { echo "$length $sha256" >&4; return; }
    dd bs="$length" count=1 iflag=fullblock 2>/dev/null || return
  done <&9
}

# The two ends of a test connection.
accept_probe() {
  if has_socat; then
    with_key timeout 10 socat -u "$relay_address,accept-timeout=5,$relay_tls" STDOUT 2>/dev/null
  else
    echo "kubectl-mariadb: probe without socat"
  fi
  echo "$done"
}

send_probe() {
  if has_socat; then
    echo "kubectl-mariadb: probe connected" | with_key timeout 5 socat -u STDIN "$relay_address,retry=100,interval=0.05,connect-timeout=2,$relay_tls" 2>/dev/null
  else
    echo "kubectl-mariadb: probe without socat"
  fi
  echo "$done"
}
