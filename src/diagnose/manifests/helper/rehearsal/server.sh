# shellcheck shell=sh disable=SC2034
# Takes the place of mariadbd in a rehearsal. It runs the server with the options that the start program has chosen, but only in modes
# that open no port and connect to no other server. After launch.sh. The start program has also chosen the user.
work=/kubectl-mariadb
tool=$work/mariadbd owner=''
set -f
while IFS= read -r option; do set -- "$@" ${option:+"$option"}; done <"$work/options"

for argument; do
  case $argument in
  --version | -V) exec "$tool" --no-defaults --version ;;
  --help | '-?' | --print-defaults) "$tool" "$@" && exit 0 ;;
  --bootstrap) exec cat >/dev/null ;;
  esac
done

# Stays, so that an ended container means that the start program has failed.
finish() {
  echo "kubectl-mariadb: result: $1" >>"$work/log"
  mv "$work/log" "$work/result"
  exec sleep 60
}
run_server() { (exec_isolated "$@") </dev/null >"$work/output" 2>"$work/log"; }
reject() { echo "[ERROR] $*" >"$work/log"; finish start; }
print_option() { sed -n "s/^$1  *//p" "$work/output"; }

umask 022
set -- "$@" --loose-wsrep-recover=0
run_server "$@" --verbose --help || finish options
has_galera=$(sed -n 's/^wsrep-on  *TRUE$/yes/p' "$work/output")
case $(print_option log-bin) in '(No default value)' | 0) log_bin=OFF ;; *) log_bin=ON ;; esac
provider_options=$(print_option wsrep-provider-options)

# In another directory, the start program would create an empty database.
path=$(print_option datadir)
case $path in /*) [ "$(readlink -f "$path")" = "$(readlink -f "$(cat "$work/datadir")")" ] || finish "datadir ${path%/}" ;; esac

# The server uses these only when it begins to serve clients.
path=$(print_option init-file)
case $path in /*) [ -r "$path" ] || reject "init_file cannot be read: $path" ;; esac
for name in socket pid-file; do
  path=$(print_option "$name")
  case $path in /*) [ -w "${path%/*}/" ] || reject "$name cannot be created: $path" ;; esac
done
address=$(print_option bind-address)
case $address in *:*:*) ;; *:[0-9]*) reject "Error while setting value '$address' to 'bind-address': it takes no port" ;; esac

# The pod is small, and its data directory has neither time zones nor anything to recover.
set -- "$@" --innodb-buffer-pool-size=32M --innodb-log-file-size=16M --innodb-log-buffer-size=2M --innodb-data-file-path=ibdata1:12M:autoextend \
  --innodb-temp-data-file-path=ibtmp1:12M:autoextend --key-buffer-size=1M --aria-pagecache-buffer-size=4M --query-cache-size=0 \
  --loose-performance-schema=0 --default-time-zone=SYSTEM --innodb-force-recovery=0
run_server "$@" --bootstrap --loose-wsrep-on=0 || finish start
# Only --bootstrap continues after this error.
! grep -q 'ERROR.*Failed to setup SSL' "$work/log" || finish start

if [ -n "$has_galera" ]; then
  # Galera reads its options and certificates, and then ends because it has no transport of this name.
  run_server "$@" --wsrep-cluster-address=none:// "--wsrep-provider-options=$provider_options;gcache.size=1M"
  ! grep -q 'Failed to load provider' "$work/log" || finish start
fi

unknown=$(mariadb --version 2>&1 | sed -n "s/.*unknown [a-z]* '\([^=']*\).*/\1/p")
[ -z "$unknown" ] || reject "the client rejects its option $unknown, and so may a probe that runs it"

# In a run of its own, whose failure says nothing about the start. The plugin inserts the names. Of the other variables, a text may be
# a secret, and those of replication crash a server in this mode.
select_variables() {
  echo "SELECT CONCAT('kubectl-mariadb: variable: ', LOWER(VARIABLE_NAME), '=', GLOBAL_VALUE) INTO OUTFILE '$work/$1'" \
    "FROM information_schema.SYSTEM_VARIABLES WHERE $2;"
}
{
  select_variables named "FIND_IN_SET(LOWER(VARIABLE_NAME), '{variables}')"
  select_variables others "VARIABLE_NAME NOT LIKE '%SLAVE%' AND VARIABLE_NAME NOT LIKE 'REPLICATE%' AND VARIABLE_NAME NOT LIKE '%RELAY%' \
    AND VARIABLE_TYPE <> 'VARCHAR' AND GLOBAL_VALUE_ORIGIN IN ('COMPILE-TIME', 'CONFIG')"
} | (exec_isolated "$@" --bootstrap --loose-wsrep-on=0 "--secure-file-priv=$work") >/dev/null 2>&1
# In that mode, the binary log is always off.
cat "$work/named" "$work/others" | sed "s/ log_bin=.*/ log_bin=$log_bin/" >"$work/log"
finish passed
