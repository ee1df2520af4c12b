#!/bin/bash
# Times `logs` against `kubectl logs` for each pod in turn, and measures its memory on large log
# files. Three pods of its own write the lines; no server runs in them.
#
# Usage: cargo bed shell -- benches/logs/run.sh
#
# KUBECTL_MARIADB  the plugin, of any build [default: the one on PATH]
# SPEED_TURNS      runs of each command [default: 7]
# SPEED_FILE_MIB   the size of each of the three log files [default: 342]
# SPEED_NAMESPACE  is created, and deleted at the end [default: speed-logs]
set -euo pipefail

plugin=${KUBECTL_MARIADB:-kubectl-mariadb}
turns=${SPEED_TURNS:-7}
file_mib=${SPEED_FILE_MIB:-342}
namespace=${SPEED_NAMESPACE:-speed-logs}
pods=(db-0 db-1 db-2)
line='2026-01-02  3:00:00 7 [Warning] Aborted connection 7 to db: shop user: app host: 10.0.0.7 (Got an error reading communication packets)'

k() { kubectl --namespace "$namespace" "$@"; }
logs() { "$plugin" --namespace "$namespace" logs db --pod-timeout=1m "$@"; }
in_turn() { for pod in "${pods[@]}"; do k logs "$pod"; done; }
in_each_pod() { for pod in "${pods[@]}"; do k exec "$pod" -- sh -c "$1"; done; }
median() { sort -n | awk '{ value[NR] = $1 } END { printf "%.2f", value[int((NR + 1) / 2)] }'; }

seconds_of() {
	local start=$EPOCHREALTIME
	"$@" >/dev/null
	awk -v start="$start" -v now="$EPOCHREALTIME" 'BEGIN { print now - start }'
}

create_pods() {
	k create --filename - >/dev/null <<MANIFEST
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: mariadb
        image: bed.local/mariadb:11.8
        imagePullPolicy: Never
        command: [sleep, "3600"]
        ports: [{containerPort: 3306}]
        volumeMounts: [{name: data, mountPath: /var/lib/mysql}]
      volumes: [{name: data, emptyDir: {}}]
MANIFEST
	k wait statefulset/db --for=jsonpath='{.status.readyReplicas}'=3 --timeout=5m >/dev/null
}

# Prints the median times, and the median of the ratios of neighbouring runs.
compare() {
	local times
	times=$(for ((turn = 0; turn < turns; turn++)); do
		echo "$(seconds_of in_turn) $(seconds_of logs) $(seconds_of logs --no-exec)"
	done)
	of_runs() { awk "{ print $1 }" <<<"$times" | median; }
	echo "$1: kubectl $(of_runs "\$1") s;" \
		"logs $(of_runs "\$2") s, $(of_runs "\$1 / \$2") times as fast;" \
		"with --no-exec $(of_runs "\$3") s, $(of_runs "\$1 / \$3") times as fast"
}

# Prints the bytes, the time and the peak memory of one run.
measure_memory() {
	local start=$SECONDS peak='?' pid now
	"$plugin" --namespace "$namespace" logs db --pod-timeout=1m > >(wc -c | tr '\n' ' ') &
	pid=$!
	while now=$(awk '/VmHWM/ { printf "%.1f", $2 / 1024 }' "/proc/$pid/status" 2>/dev/null) && [ -n "$now" ]; do
		peak=$now
		sleep 0.1
	done
	wait "$pid"
	sleep 0.2
	echo "bytes in $((SECONDS - start)) s, peak memory $peak MiB"
}

kubectl create namespace "$namespace" >/dev/null
trap 'kubectl delete namespace "$namespace" --wait=false >/dev/null' EXIT
create_pods

in_each_pod "yes '$line' | head -n 500 >/proc/1/fd/1"
# A run that fails would look fast.
[ "$(logs --tail=-1 | wc -l)" = 1500 ]
compare '3 × 500 lines'
# The kubelet rotates a log at 10 MiB, and serves only the newest part.
in_each_pod "yes '$line' | head -n 49500 >/proc/1/fd/1"
compare '3 × 50,000 lines'

in_each_pod "printf '[mariadb]\nlog_error=/tmp/error.log\n' >/etc/mysql/conf.d/log.cnf"
for mib in $((file_mib / 10)) "$file_mib"; do
	in_each_pod "yes '$line' | head -c ${mib}M >/tmp/error.log"
	printf '3 files of %s MiB: ' "$mib"
	measure_memory
done
