#!/bin/bash
# Compares `top --since` with pt-query-digest on one slow log: counts, times, speed and memory.
# A real server writes the log, which is then repeated to its size, without its three header lines.
#
# Usage: cargo bed shell -- benches/slow-log/run.sh    (requires Debian's percona-toolkit, and jq)
#
# KUBECTL_MARIADB  the plugin, of any build [default: the one on PATH]
# SPEED_FILE_MIB   the size of the log that both read [default: 50]
# SPEED_LARGE_MIB  the size of the log that only the plugin reads [default: 1024]
set -euo pipefail

plugin=${KUBECTL_MARIADB:-kubectl-mariadb}
namespace='speed-slow-log'
work=$(mktemp -d)

k() { kubectl --namespace "$namespace" "$@"; }
in_pod() { k exec -i db -- sh -c "$1"; }
grow_log() { in_pod "cd /var/lib/mysql; while [ \$(stat -c %s db-slow.log) -lt $(($1 << 20)) ]; do cat /tmp/sample >>db-slow.log; done"; }
measure() { /usr/bin/time --format "$1: %e s, %M KiB" "${@:3}" >"$2"; }
rank() { measure "$1" "$work/ours" "$plugin" --namespace "$namespace" top pod/db --since 0 --output json; }

kubectl create namespace "$namespace" >/dev/null
trap 'kubectl delete namespace "$namespace" --wait=false >/dev/null; rm -r "$work"' EXIT
k run db --image bed.local/mariadb:11.8 --port 3306 --env MARIADB_ALLOW_EMPTY_ROOT_PASSWORD=1 --env MARIADB_DATABASE=shop >/dev/null
for _ in {1..60}; do in_pod 'mariadb -h127.0.0.1 -e "DO 1"' </dev/null 2>/dev/null && break; sleep 1; done

{
	echo 'CREATE TABLE orders (id INT PRIMARY KEY, item TEXT); SET GLOBAL slow_query_log = 1; SET slow_query_log = 1, long_query_time = 0;'
	for i in {1..2000}; do
		printf '%s\n' "INSERT INTO orders VALUES ($i, 'it\\'s $i'), (-$i, 'b');"
		echo "SELECT COUNT(*) FROM orders WHERE item LIKE '%$i%' AND id IN ($(seq -s , $((i % 7 + 1))));"
		((i % 3)) || printf 'update orders\n  set item = "x"\n  where id = %s;\n' "$i"
	done
} | in_pod 'mariadb shop >/dev/null; tail -n +4 /var/lib/mysql/db-slow.log >/tmp/sample'

grow_log "${SPEED_FILE_MIB:-50}" </dev/null
in_pod 'cat /var/lib/mysql/db-slow.log' </dev/null >"$work/slow.log"
measure pt-query-digest "$work/theirs" pt-query-digest --no-version-check --limit 100% --output json "$work/slow.log"
rank top
diff <(jq -c '[.classes[] | [.query_count, (.metrics.Query_time.sum | tonumber * 1e4 | round)]] | sort' "$work/theirs") \
	<(jq -c '[.statements[] | [.count, (.totalSeconds * 1e4 | round)]] | sort' "$work/ours")
echo 'counts and times are equal'

grow_log "${SPEED_LARGE_MIB:-1024}" </dev/null
rank 'top, on the large log'
