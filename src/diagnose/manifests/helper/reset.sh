datadir=$1 state=$2 file=$1/grastate.dat
refuse() { echo "kubectl-mariadb: refused: $*"; exit 3; }
[ -d "$datadir" ] || refuse "there is no directory $datadir"
# A new file replaces the old one: a server that still runs continues to write to the old, deleted file.
printf '%s\n' "$state" >"$file.new" && sync "$file.new" || refuse "grastate.dat cannot be written"
[ "$(id -u)" != 0 ] || chown "$(stat -L -c %u:%g "$datadir")" "$file.new" || refuse "the owner of grastate.dat cannot be changed"
mv "$file.new" "$file" || refuse "grastate.dat cannot be replaced"
# With a saved view, the server could wait for members that are gone; with a damaged one, it would not start.
rm -f "$datadir/gvwstate.dat" || refuse "gvwstate.dat cannot be removed"
# An SST keeps this file, and a damaged one would end every start.
rm -f "$datadir/tc.log" || refuse "tc.log cannot be removed"
sync "$datadir"
said() { sed -n 's/[[:space:]]*$//; s/^\(uuid\|seqno\|safe_to_bootstrap\):[[:space:]]*/\1 /p'; }
echo "kubectl-mariadb: grastate.dat: $(said <"$file" | tr '\n' ' ')"
