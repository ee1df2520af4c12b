# shellcheck shell=sh
# Runs first in the pod of a rehearsal: examines the image, and installs server.sh in place of its server.
datadir=$1 wrapper=$2 covered_paths=$3 programs=$4 added_options=$5
shift 5
work=/kubectl-mariadb
give_up() { echo "[ERROR] $*"; exit 3; }
set -f
umask 0

for program in $programs; do
  (PATH=${image_path:-$PATH}; command -v "$program" >/dev/null 2>&1) || echo "kubectl-mariadb: missing: $program"
done

server=$(command -v mariadbd || command -v mysqld) || give_up "the image has no mariadbd"
"$server" --no-defaults --version

# This result counts only if the start program never calls the server.
option_file=$(print_defaults_file)
mkdir -p "$work/empty"
printf '%s\n' "$added_options" >"$work/options"
while IFS= read -r option; do set -- "$@" ${option:+"$option"}; done <"$work/options"
"$server" ${option_file:+"--defaults-file=$option_file"} "$@" "--datadir=$work/empty" "--aria-log-dir-path=$work/empty" \
  --skip-log-bin --skip-log-error --verbose --help 2>&1 >/dev/null | grep -E "ERROR.*unknown (variable|option) '"

# A server that the wrapper does not cover could reach the cluster.
for name in mariadbd mysqld; do
  path=$(command -v "$name") || continue
  case " $covered_paths " in *" $(readlink -f "$path") "*) ;; *) give_up "the server is at an unusual path: $path" ;; esac
done
{ cp "$server" "$work/mariadbd" && "$work/mariadbd" --no-defaults --version >/dev/null; } || give_up "a copy of the server does not run"
{ printf '%s' "$wrapper" >"$work/wrapper" && chmod 755 "$work/wrapper"; } || give_up "the scratch volume is not writable"
printf '%s' "$datadir" >"$work/datadir"

# With these files, start programs neither create a database nor copy one.
mkdir -p "$datadir/mysql" || give_up "the scratch volume is not writable"
printf 'version: 2.1\nuuid: 6b3cf7a1-0000-11f1-8000-000000000001\nseqno: 1\nsafe_to_bootstrap: 0\n' >"$datadir/grastate.dat"
