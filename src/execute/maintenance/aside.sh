# shellcheck shell=sh disable=SC2154,SC2086,SC2015,SC2034
# Keeps the files that a repair changes, and puts them back. Nothing here deletes a file of the server.
# The folder of one remedy has the originals in `files`, and the mark `kept` once all are there. Set by the caller: run_id.

# Beside the data directory if that is on the same volume, because the server lists each folder in it as a database.
place_aside() {
  aside=$data/.kubectl-mariadb-repair
  if [ ! -d "$aside" ] && is_on_volume "${data%/*}" && [ -w "${data%/*}" ]; then aside=${data%/*}/.kubectl-mariadb-repair; fi
  aside=$aside/$run_id
}
use_folder() {
  kept=$aside/$1
  [ "$1" = owner ] || cd "$data" || fail "$data cannot be entered"
}

make_folder() { [ -d "$1" ] || { make_folder "${1%/*}" && mkdir -p "$1" && give_to_owner "$1"; }; }
move() { make_folder "${2%/*}" && mv "$1" "$2"; }

# Old files must not return to data that another server has changed since.
mark_own_use() { [ ! -d "$aside" ] || : >"$aside/redo-state"; }
end_own_use() { [ ! -d "$aside" ] || print_redo_state >"$aside/redo-state"; }
print_redo_state() { stat -c '%y %s' "$data/ib_logfile0" 2>/dev/null || echo none; }
refuse_if_used_since() {
  [ ! -s "$aside/redo-state" ] || [ "$(cat "$aside/redo-state")" = "$(print_redo_state)" ] ||
    fail "a server has run since the repair, so the files in $aside are outdated"
}

existing() { for name; do [ ! -e "$name" ] || printf '%s\n' "$name"; done; }

# Moves the files that the function $1 lists aside, and copies those of $2. An interrupted attempt is undone first.
keep_files() {
  put_back "$@"
  make_folder "$kept/files" || fail "$kept cannot be created"
  mark_own_use
  { $1; $2; } >"$kept/names" || fail "the volume is full"
  $2 | while IFS= read -r name; do
    cp -p "$name" "$kept/copy" && sync "$kept/copy" && move "$kept/copy" "$kept/files/$name" || exit
  done || { rm -f "$kept/copy"; fail "the volume has no room for a copy of the files to repair"; }
  $1 | while IFS= read -r name; do move "$name" "$kept/files/$name" || exit; done || fail "the files cannot be moved to $kept"
  sync -f "$kept" && touch "$kept/kept" && sync -f "$kept" || fail "$kept cannot be written"
  end_own_use
  report aside "$aside"
}

put_back() {
  [ -e "$kept/names" ] || return 0
  refuse_if_used_since
  mark_own_use
  undone=$kept/undone-$(date +%s)
  if [ -e "$kept/kept" ]; then
    { $1; $2; } >"$run/changed"
    while IFS= read -r name; do move "$name" "$undone/$name" || fail "$name cannot be moved"; done <"$run/changed"
    rm "$kept/kept"
  fi
  while IFS= read -r name; do
    [ -e "$kept/files/$name" ] || continue
    { [ ! -e "$name" ] || move "$name" "$undone/$name"; } && move "$kept/files/$name" "$name" || fail "$name cannot be put back"
  done <"$kept/names"
  sync -f "$kept" && rm "$kept/names"
  end_own_use
}

# In the container of a running server. Set by the caller: data, and table (FOLDER/FILE).
copy_table() {
  data=${data%/} owner=$(stat -L -c %u:%g "$data")
  place_aside
  use_folder table
  beat
  keep_files : table_files
  ! table_files | grep -qE '\.(M[AY]D|CSV|ARZ)$' || report unlogged yes
  rest
  echo "$done"
}
table_files() { existing "./$table".* "./$table#P#"*; }
