# shellcheck shell=sh
# Prints the version of the image's server. With the path of a Galera library as $1, it also prints the protocols that the server speaks.
provider=$1 work=/kubectl-mariadb
server=$(command -v mariadbd || command -v mysqld) || { echo 'no server program is in the usual places'; exit 0; }

# Only a member names them. So the server forms a cluster of its own on the loopback address, and ends for want of an engine.
print_protocols() {
  "$server" --no-defaults --user=root "--datadir=$work" "--tmpdir=$work" "--socket=$work/socket" --skip-networking --skip-core-file \
    --skip-innodb --default-storage-engine=none --aria-pagecache-buffer-size=1M --key-buffer-size=1M --binlog-format=ROW \
    --wsrep-on "--wsrep-provider=$provider" --wsrep-cluster-address=gcomm:// --wsrep-node-address=127.0.0.1 \
    '--wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:4567;gcache.size=1M' >"$work/log" 2>&1 &
  checks=0
  until grep -qsE 'gcs/repl/appl|ERROR. Aborting' "$work/log" || [ "$checks" = 300 ]; do
    checks=$((checks + 1))
    sleep 0.1
  done
  kill -9 $! 2>/dev/null
  grep -s -m 1 gcs/repl/appl "$work/log"
}

if [ -e "$provider" ]; then
  print_protocols
elif [ -n "$provider" ]; then
  echo "kubectl-mariadb: missing: $provider"
fi
exec "$server" --no-defaults --version
