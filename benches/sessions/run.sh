#!/bin/bash
# Compares `top` with `status` while each server has 1,000 idle sessions, and a writer's speed with
# and without `top --watch`. It uses a Galera cluster of its own. Nothing here fails for being slow.
#
# Usage: cargo bed shell -- benches/sessions/run.sh
#
# KUBECTL_MARIADB  the plugin, of any build [default: the one on PATH]
# SPEED_MEMBERS    the number of servers [default: 3]
# SPEED_TURNS      pairs of runs for each comparison [default: 9]
# SPEED_NAMESPACE  is created, and deleted at the end [default: speed-sessions]
set -euo pipefail

plugin=${KUBECTL_MARIADB:-kubectl-mariadb}
members=${SPEED_MEMBERS:-3}
turns=${SPEED_TURNS:-9}
namespace=${SPEED_NAMESPACE:-speed-sessions}
flags=(--namespace "$namespace" --pod-timeout=10s)
sessions=1000
write_seconds=6

k() { kubectl --namespace "$namespace" "$@"; }
sql() { k exec client -- mariadb --host="db-$1.db" --user=root --skip-ssl -Ne "$2"; }
median() { sort -g | awk '{ values[NR] = $1 } END { printf "%.3g", values[int(NR / 2) + 1] }'; }

create_cluster() {
	sed 's|IMAGE|bed.local/mariadb:11.8|' "$(dirname "$0")/../galera-recovery/cluster.yaml" |
		k create --filename - >/dev/null
	for ((count = 1; count <= members; count++)); do
		k scale statefulset/db --replicas=$count >/dev/null
		k wait statefulset/db --for=jsonpath='{.status.readyReplicas}'=$count --timeout=10m >/dev/null
	done
	sql 0 'CREATE USER idle; CREATE DATABASE speed; CREATE TABLE speed.written (id SERIAL)'
}

# A client program for each session would need gigabytes, so one shell sends the login packets:
# protocol 4.1, the user `idle`, and no password.
open_idle_sessions() {
	sql "$1" "SET GLOBAL max_connections = $((sessions + 100))"
	k exec -i client -- bash >/dev/null 2>&1 <<SCRIPT &
address=\$(getent hosts db-$1.db | cut -d' ' -f1)
for ((count = 0; count < $sessions; count++)); do
	exec {socket}<>/dev/tcp/\$address/3306
	read -rn1 <&\$socket
	printf '\x26\0\0\1\1\x82\0\0\0\0\0\1\x21\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0idle\0\0' >&\$socket
done
sleep 3600
SCRIPT
	for ((attempt = 0; attempt < 120; attempt++)); do
		count=$(sql "$1" "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'idle'")
		[ "$count" != $sessions ] || return 0
		sleep 1
	done
	echo "db-$1 has $count of $sessions sessions." >&2
	return 1
}

milliseconds_of() {
	local start=${EPOCHREALTIME/./}
	"$plugin" "$1" db "${flags[@]}" >/dev/null
	echo $(((${EPOCHREALTIME/./} - start) / 1000))
}

# The number of rows that one client commits in `write_seconds`.
rows_written() {
	k exec -i client -- mariadb --host=db-0.db --user=root --skip-ssl -N --delimiter=// <<SQL
BEGIN NOT ATOMIC
	DECLARE count INT DEFAULT 0;
	DECLARE finish DATETIME(6) DEFAULT SYSDATE(6) + INTERVAL $write_seconds SECOND;
	WHILE SYSDATE(6) < finish DO INSERT INTO speed.written VALUES (); SET count = count + 1; END WHILE;
	SELECT count;
END//
SQL
}

rows_written_while_watching() {
	"$plugin" top db --watch "${flags[@]}" >/dev/null &
	local watcher=$!
	sleep 2
	rows_written
	kill $watcher
}

# print_row TITLE FILE: the medians of the file's two columns, and of their ratios.
print_row() {
	echo "| $1 | $(cut -d' ' -f1 "$2" | median) / $(cut -d' ' -f2 "$2" | median) |" \
		"$(awk '{ print $1 / $2 }' "$2" | median)× |"
}

kubectl create namespace "$namespace" >/dev/null
work=$(mktemp -d)
trap 'kubectl delete namespace "$namespace" --wait=false >/dev/null; rm -r "$work"' EXIT
create_cluster
for ((member = 0; member < members; member++)); do open_idle_sessions $member; done

for ((turn = 0; turn < turns; turn++)); do
	top=$(milliseconds_of top)
	status=$(milliseconds_of status)
	echo "$top $status" >>"$work/once"
done
for ((turn = 0; turn < turns; turn++)); do
	watched=$(rows_written_while_watching)
	unwatched=$(rows_written)
	echo "$watched $unwatched" >>"$work/watch"
done

echo "$(nproc) cores, load $(cut -d' ' -f1 /proc/loadavg), $members servers with $sessions sessions each."
printf '\n| comparison | medians | ratio |\n|---|---:|---:|\n'
print_row "top / status, in ms (top measures its rates for 1 s)" "$work/once"
print_row "rows written with / without top --watch (at least 0.98×)" "$work/watch"
