#!/bin/bash
# Starts a server of either StatefulSet. The role comes from the pod template as flags, the server
# id is new at every start, and accounts reach the replicas only through the binary log.
set -eu

HOME_FOLDER=/opt/bitnami/mariadb
DATADIR=/bitnami/mariadb/data

# The last digit is fixed for each pod, so that no trial fails because two ids happen to be equal.
last_digit=0
flags=(--log-bin=mysql-bin --binlog-format=ROW --sync-binlog=1)
if [ "$MARIADB_REPLICATION_MODE" = slave ]; then
	last_digit=$((${HOSTNAME##*-} + 1))
	flags+=(--read-only=1 --log-slave-updates=1 --relay-log=mysql-relay-bin)
fi
server=(mariadbd "--defaults-file=$HOME_FOLDER/conf/my.cnf" "--server-id=$(((RANDOM % 90 + 10) * 10 + last_digit))" "${flags[@]}")

first_statements() {
	local replication_password
	replication_password=$(<"$MARIADB_REPLICATION_PASSWORD_FILE")
	echo "DELETE FROM mysql.global_priv WHERE user <> 'mariadb.sys'; RESET MASTER;"
	if [ "$MARIADB_REPLICATION_MODE" = slave ]; then
		echo "CHANGE MASTER TO MASTER_HOST='$MARIADB_MASTER_HOST', MASTER_CONNECT_RETRY=10,
			MASTER_USER='$MARIADB_REPLICATION_USER', MASTER_PASSWORD='$replication_password';"
		return
	fi
	echo "CREATE USER root@'%' IDENTIFIED BY '$(<"$MARIADB_ROOT_PASSWORD_FILE")';
		GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION;
		CREATE USER $MARIADB_REPLICATION_USER@'%' IDENTIFIED BY '$replication_password';
		GRANT REPLICATION SLAVE ON *.* TO $MARIADB_REPLICATION_USER@'%';
		CREATE DATABASE $MARIADB_DATABASE;
		CREATE USER $MARIADB_USER@'%' IDENTIFIED BY '$(<"$MARIADB_PASSWORD_FILE")';
		GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER@'%';"
}

if [ ! -d $DATADIR/mysql ]; then
	mariadb-install-db "--defaults-file=$HOME_FOLDER/conf/my.cnf" --auth-root-authentication-method=normal --skip-test-db >/dev/null
	socket=$HOME_FOLDER/tmp/setup.sock
	"${server[@]}" --skip-networking --skip-slave-start --socket=$socket &
	temporary=$!
	client=(mariadb --no-defaults "--socket=$socket" --user=root --skip-ssl)
	until "${client[@]}" -e 'DO 1' 2>/dev/null; do sleep 0.3; done
	first_statements | "${client[@]}"
	kill $temporary
	wait $temporary
fi
exec "${server[@]}"
