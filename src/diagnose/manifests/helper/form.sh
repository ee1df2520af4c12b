datadir=$1 view=$2 file=$1/gvwstate.dat
refuse() { echo "kubectl-mariadb: refused: $*"; exit 3; }
[ -d "$datadir/mysql" ] || refuse "$datadir contains no database"
printf '%s\n' "$view" >"$file.new" && sync "$file.new" || refuse "gvwstate.dat cannot be written"
[ "$(id -u)" != 0 ] || chown "$(stat -L -c %u:%g "$datadir")" "$file.new" || refuse "the owner of gvwstate.dat cannot be changed"
mv "$file.new" "$file" || refuse "gvwstate.dat cannot be replaced"
sync "$datadir"
echo "kubectl-mariadb: gvwstate.dat: written"
