#!/bin/bash
# Times 100 connections at once, until each has the server's greeting: through `port-forward`, and
# through `kubectl port-forward`.
#
# Usage: cargo bed shell -- benches/port-forward/run.sh
#
# KUBECTL_MARIADB  the plugin, of any build [default: the one on PATH]
# SPEED_TURNS      pairs of runs [default: 5]
set -euo pipefail

plugin=${KUBECTL_MARIADB:-kubectl-mariadb}
namespace='speed-port-forward'
forwarders=()

k() { kubectl --namespace "$namespace" "$@"; }

# Prints the seconds for the port $1.
connect_all() {
	local start=$EPOCHREALTIME sockets=() socket
	for _ in {1..100}; do
		exec {socket}<>"/dev/tcp/127.0.0.1/$1"
		sockets+=("$socket")
	done
	for socket in "${sockets[@]}"; do read -r -N 1 -t 60 -u "$socket" _ || exit; done
	awk -v start="$start" -v now="$EPOCHREALTIME" 'BEGIN { printf "%.2f", now - start }'
}

kubectl create namespace "$namespace" >/dev/null
trap 'kill "${forwarders[@]}"; kubectl delete namespace "$namespace" --wait=false >/dev/null' EXIT
k run db --image bed.local/mariadb:11.8 --port 3306 --env MARIADB_ALLOW_EMPTY_ROOT_PASSWORD=1 >/dev/null
for _ in {1..60}; do k exec db -- mariadb -h127.0.0.1 -e 'DO 1' 2>/dev/null && break; sleep 1; done

"$plugin" --namespace "$namespace" port-forward pod/db 13306 >/dev/null &
forwarders+=($!)
kubectl --namespace "$namespace" port-forward pod/db 13307:3306 &>/dev/null &
forwarders+=($!)

for ((turn = 0; turn < ${SPEED_TURNS:-5}; turn++)); do
	sleep 3
	own=$(connect_all 13306)
	sleep 3
	other=$(connect_all 13307)
	awk -v own="$own" -v other="$other" 'BEGIN { printf "%s s against %s s: %.2f\n", own, other, own / other }'
done
