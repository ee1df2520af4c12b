#!/bin/bash
# Times `doctor` and `status` in turns, on a Galera cluster of its own with many tables. Nothing
# here fails for being slow, but a table that `doctor` misses does.
#
# Usage: cargo bed shell -- benches/doctor/run.sh
#
# KUBECTL_MARIADB  the plugin, of any build [default: the one on PATH]
# SPEED_DATABASES  databases of 100 tables each [default: 100]
# SPEED_TURNS      pairs of runs [default: 5]
# SPEED_NAMESPACE  is created, and deleted at the end [default: speed-doctor]
set -euo pipefail

plugin=${KUBECTL_MARIADB:-kubectl-mariadb}
databases=${SPEED_DATABASES:-100}
turns=${SPEED_TURNS:-5}
namespace=${SPEED_NAMESPACE:-speed-doctor}
manifest=$(dirname "$0")/../galera-recovery/cluster.yaml

k() { kubectl --namespace "$namespace" "$@"; }
sql() { k exec -i db-0 -- env MYSQL_PWD=speed mariadb --user=root; }

# The tables share one tablespace, which saves disk space. `doctor` reads only their definitions.
# The last table of each database has no primary key.
print_schema() {
	local columns='name VARCHAR(50), note TEXT, price DECIMAL(9, 2), created DATETIME'
	echo 'SET GLOBAL innodb_flush_log_at_trx_commit = 0, innodb_file_per_table = OFF;'
	for ((database = 1; database <= databases; database++)); do
		echo "CREATE DATABASE d$database; USE d$database;"
		for ((table = 1; table < 100; table++)); do
			echo "CREATE TABLE t$table (id INT PRIMARY KEY, $columns);"
		done
		echo "CREATE TABLE keyless (id INT, $columns);"
	done
}

# Runs a command of the plugin, and prints its seconds.
measure() {
	local start=$EPOCHREALTIME
	"$plugin" "$1" db --namespace "$namespace" --fail-on never >"$work/$1"
	awk -v start="$start" -v now="$EPOCHREALTIME" 'BEGIN { printf "%.2f", now - start }'
}

kubectl create namespace "$namespace" >/dev/null
work=$(mktemp -d)
trap 'kubectl delete namespace "$namespace" --wait=false >/dev/null; rm -r "$work"' EXIT
sed 's|IMAGE|bed.local/mariadb:11.8|' "$manifest" | k create --filename - >/dev/null
k wait statefulset/db --for=jsonpath='{.status.readyReplicas}'=1 --timeout=10m >/dev/null
print_schema | sql

echo "$(nproc) cores, load $(cut -d' ' -f1 /proc/loadavg), $((databases * 100)) tables. Seconds:"
printf '\n| turn | doctor (limit: 3 s) | status | tables |\n|---|---:|---:|---|\n'
for ((turn = 1; turn <= turns; turn++)); do
	echo 'FLUSH TABLES' | sql
	doctor_seconds=$(measure doctor)
	status_seconds=$(measure status)

	result=$(awk '$1 == "tables" { print $2 }' "$work/doctor")
	[ "$result" = skipped ] || grep -q " $databases tables are without a primary key" "$work/doctor"
	echo "| $turn | $doctor_seconds | $status_seconds | ${result/found/read} |"
done
