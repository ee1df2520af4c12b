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
# rsync writes into the old data files, so it fails at one that the server may not write. Under root, the server runs as their owner.
set -- "$datadir" -maxdepth 2 -type f '(' -name 'ibdata[0-9]' -o -name 'ib_logfile[0-9]' -o -name 'undo[0-9][0-9][0-9]' \
  -o -name 'aria_log.????????' -o -name aria_log_control -o -name galera.cache -o -name '*.ibd' -o -name '*.frm' -o -name '*.M[AY][DI]' ')'
if [ "$(id -u)" = 0 ]; then find "$@" ! -perm -600 -exec rm -f {} + 2>/dev/null
else find "$@" 2>/dev/null | while IFS= read -r f; do { [ -r "$f" ] && [ -w "$f" ]; } || rm -f "$f"; done; fi
sync "$datadir"
said() { sed -n 's/[[:space:]]*$//; s/^\(uuid\|seqno\|safe_to_bootstrap\):[[:space:]]*/\1 /p'; }
echo "kubectl-mariadb: grastate.dat: $(said <"$file" | tr '\n' ' ')"
