#!/bin/bash
# The init container of the textbook StatefulSet: picks the configuration by ordinal.
set -eu

ordinal=${HOSTNAME##*-}
printf '[mariadb]\nserver_id=%s\n' $((ordinal + 10)) >/generated/server-id.cnf
if [ "$ordinal" = 0 ]; then
	cp /config/primary.cnf /generated/
	exit
fi

cp /config/replica.cnf /generated/
# No replica starts while the first pod is down, even if that is no longer the primary.
until MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -h db-0.db -uroot --connect-timeout=3 -e 'DO 1'; do
	sleep 2
done
