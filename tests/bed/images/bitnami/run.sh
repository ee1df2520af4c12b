#!/bin/bash
# Starts a server without Galera from the variables of Bitnami's image, as any user.
set -eu

export MARIADB_INITDB_SKIP_TZINFO=yes
exec /usr/local/bin/docker-entrypoint.sh mariadbd --defaults-file=/opt/bitnami/mariadb/conf/my.cnf
