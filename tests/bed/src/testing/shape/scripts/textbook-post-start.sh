#!/bin/bash
# The postStart hook of the textbook StatefulSet. On ordinal 0 it writes to the binary log at every
# start, whatever role the server has by then. It attaches other servers once.
set -eu

MARKER=/var/lib/mysql/replication-configured
sql() { MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -h127.0.0.1 -uroot -N "$@"; }

until sql -e 'DO 1' 2>/dev/null; do sleep 1; done
if [ "${HOSTNAME##*-}" = 0 ]; then
	sql <<SQL
CREATE USER IF NOT EXISTS replication@'%' IDENTIFIED BY '$REPLICATION_PASSWORD';
GRANT REPLICATION SLAVE ON *.* TO replication@'%';
CREATE DATABASE IF NOT EXISTS trial;
CREATE USER IF NOT EXISTS writer@'%' IDENTIFIED BY '$WRITER_PASSWORD';
GRANT ALL ON trial.* TO writer@'%';
SQL
elif [ ! -e $MARKER ]; then
	# A server that was started on a copy may have a source already.
	[ -n "$(sql -e 'SHOW ALL SLAVES STATUS')" ] || sql <<SQL
CHANGE MASTER TO MASTER_HOST='db-0.db', MASTER_USER='replication', MASTER_PASSWORD='$REPLICATION_PASSWORD',
  MASTER_USE_GTID=current_pos, MASTER_CONNECT_RETRY=10, MASTER_SSL_VERIFY_SERVER_CERT=0;
START SLAVE;
SQL
	touch $MARKER
fi
