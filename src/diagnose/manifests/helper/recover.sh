datadir=$1; shift
refuse() { echo "kubectl-mariadb: refused: $*"; exit 3; }
[ ! -d "$datadir/ibtmp1" ] || refuse "a physical restore has left the data incomplete, and must be repeated (MDB199)"
[ -d "$datadir/mysql" ] && [ -e "$datadir/ibdata1" ] || refuse "$datadir contains no database"
[ ! -e "$datadir/grastate.dat" ] || [ -s "$datadir/grastate.dat" ] || refuse "grastate.dat is empty: a state transfer never completed"
for mark in sst_in_progress .sst; do
  [ ! -e "$datadir/$mark" ] || refuse "$mark shows that a state transfer was interrupted"
done
tool=$(command -v mariadbd || command -v mysqld) || refuse "the image has no mariadbd"
option_file=$(print_defaults_file)
# Without Galera, the server would start instead of recovering the position. Some StatefulSets turn it on only in a start script.
set -- "$@" --wsrep-on=ON --binlog-format=ROW
case "$(my_print_defaults ${option_file:+"--defaults-file=$option_file"} --mysqld 2>/dev/null) $*" in
*wsrep[-_]provider=/*) ;;
*)
  for provider in $galera_folders; do
    [ -e "$provider/libgalera_smm.so" ] || continue
    set -- "$@" "--wsrep-provider=$provider/libgalera_smm.so"
    break
  done
  ;;
esac
# Recovery joins no cluster, but the server requires an address, which some StatefulSets set only in a start script. An empty one would
# bootstrap a cluster; at this one there is no member.
set -- "$@" "--datadir=$datadir" --wsrep-recover --wsrep-cluster-address=gcomm://127.0.0.1
[ -z "$option_file" ] || set -- "--defaults-file=$option_file" "$@"
find_owner "$datadir"
(exec_on_data "$@") 2>&1
echo "kubectl-mariadb: exit $?"
