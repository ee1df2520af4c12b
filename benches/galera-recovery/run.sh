#!/bin/bash
# Times `galera recover` and by-hand.sh in turns, on a cluster of its own whose pods were all
# deleted 30 s earlier. Nothing here fails for being slow, but a lost row does.
#
# Usage: cargo bed shell -- benches/galera-recovery/run.sh [idle] [writers]
#
# KUBECTL_MARIADB  the plugin, of any build [default: the one on PATH]
# SPEED_TURNS      pairs of recoveries for each kind of load [default: 3]
# SPEED_OUTAGE     seconds between the deletion and the recovery [default: 30]
# SPEED_NAMESPACE  is created, and deleted at the end [default: speed-recovery]
# SPEED_LOG        a file for the output of the recoveries [default: none]
set -euo pipefail

folder=$(dirname "$0")
plugin=${KUBECTL_MARIADB:-kubectl-mariadb}
turns=${SPEED_TURNS:-3}
outage_seconds=${SPEED_OUTAGE:-30}
namespace=${SPEED_NAMESPACE:-speed-recovery}
log=${SPEED_LOG:-/dev/null}
image=bed.local/mariadb:11.8
[ $# -gt 0 ] || set -- idle writers

k() { kubectl --namespace "$namespace" "$@"; }
sql() { k exec client -- mariadb --host="$1" --user=root --skip-ssl -Ne "$2"; }
seconds_since() { awk -v start="$1" -v now="$EPOCHREALTIME" 'BEGIN { printf "%.1f", now - start }'; }

# Ready means Synced, and only pods of the StatefulSet count.
wait_until_synced() {
	k wait statefulset/db --for=jsonpath='{.status.readyReplicas}'="$1" --timeout=10m >/dev/null
}

# Through the Service, as applications connect.
wait_for_first_write() {
	k exec client -- timeout 600 sh -c \
		'until mariadb -hdb-client -uroot --skip-ssl --connect-timeout=1 -e "REPLACE INTO speed.first VALUES (1)" 2>/dev/null; do sleep 0.2; done'
}

# Writes about 50 rows a second to one member until that stops, and prints each acknowledged id.
write_rows() {
	k exec -i client -- bash <<SCRIPT
for ((id = 1; id <= 10000; id++)); do
	echo "INSERT INTO speed.written VALUES ($1, \$id); SELECT \$id; DO SLEEP(0.02);"
done | mariadb -hdb-$1.db -uroot --skip-ssl --skip-reconnect --unbuffered -N 2>/dev/null || true
SCRIPT
}

create_cluster() {
	sed "s|IMAGE|$image|" "$folder/cluster.yaml" | k create --filename - >/dev/null
	for members in 1 2 3; do
		k scale statefulset/db --replicas=$members >/dev/null
		wait_until_synced $members
	done
	sql db-client 'CREATE DATABASE speed; CREATE TABLE speed.first (id INT PRIMARY KEY);
		CREATE TABLE speed.written (writer INT, id INT, PRIMARY KEY (writer, id))'
}

cause_outage() {
	sql db-client 'DELETE FROM speed.written'
	for member in 0 1 2; do
		if [ "$1" = writers ]; then write_rows $member & fi >"$work/acknowledged-$member"
	done
	sleep 5
	k delete pod --selector app=db --wait=false >/dev/null
	sleep "$outage_seconds"
	wait
}

check_rows() {
	local writer member acknowledged found
	for writer in 0 1 2; do
		acknowledged=$(wc -l <"$work/acknowledged-$writer")
		if [ "$1" = writers ] && [ "$acknowledged" = 0 ]; then
			echo "Writer $writer has written nothing." >&2
			exit 1
		fi
		for member in 0 1 2; do
			found=$(k exec db-$member -- env MYSQL_PWD=speed mariadb -uroot -Ne \
				"SELECT COUNT(*) FROM speed.written WHERE writer = $writer AND id <= $acknowledged")
			if [ "$found" != "$acknowledged" ]; then
				echo "db-$member has $found of the $acknowledged rows of writer $writer." >&2
				exit 1
			fi
		done
	done
}

# measure LOAD COMMAND…: sets first_write and all_synced, in seconds from the start of the command.
measure() {
	local load=$1 start recovery
	shift
	cause_outage "$load"

	start=$EPOCHREALTIME
	echo "$(date -u +%T) $load: $*" >>"$log"
	# The waits below end as soon as the command fails.
	{ "$@" >>"$log" 2>&1 || { echo "$* failed." >&2 && kill $$; }; } &
	recovery=$!
	wait_for_first_write &
	wait $!
	first_write=$(seconds_since "$start")
	wait_until_synced 3 &
	wait $!
	all_synced=$(seconds_since "$start")

	wait $recovery
	check_rows "$load"
}

# The median of the ratios between two columns of a file.
median_ratio() {
	awk -v own="$2" -v other="$3" '{ printf "%.2f\n", $own / $other }' "$1" | sort -n |
		awk '{ ratios[NR] = $1 } END { print ratios[int(NR / 2) + 1] }'
}

kubectl create namespace "$namespace" >/dev/null
work=$(mktemp -d)
trap 'kubectl delete namespace "$namespace" --wait=false >/dev/null; rm -r "$work"' EXIT
create_cluster

echo "$(nproc) cores, load $(cut -d' ' -f1 /proc/loadavg). Seconds of the plugin / of the script:"
printf '\n| load | first write (limit: 0.5×) | all Synced (limit: 0.7×) |\n|---|---:|---:|\n'
for load in "$@"; do
	for ((turn = 1; turn <= turns; turn++)); do
		measure "$load" "$plugin" galera recover db --namespace "$namespace" --yes --pod-timeout=10s
		own_first_write=$first_write own_all_synced=$all_synced
		measure "$load" "$folder/by-hand.sh" "$namespace" "$image"

		echo "$own_first_write $first_write $own_all_synced $all_synced" >>"$work/$load"
		echo "| $load, turn $turn | $own_first_write / $first_write | $own_all_synced / $all_synced |"
	done
	echo "| $load, median | $(median_ratio "$work/$load" 1 2)× | $(median_ratio "$work/$load" 3 4)× |"
done
