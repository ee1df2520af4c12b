# shellcheck shell=sh disable=SC2154
# Stores files on a volume, and reads them. After common.sh. Set by the caller: folder (where the volume is mounted), and file (a path in it).

# This file contains the name of an incomplete backup. If the script is interrupted, PID 1 of the container (stand.sh) deletes that backup.
mark() {
  read -r host </proc/sys/kernel/hostname
  mark=$folder/.kubectl-mariadb-$host
}

# Writes what the sender of a relay sends to $file.part, and prints its checksum and size.
take() {
  cd "$folder" || fail "the volume cannot be read"
  [ ! -d "$file" ] || fail "$file is a folder: add a slash to create a file in it"
  # GNU tee exits on a full volume only with this option; others do not have it.
  exits=''
  tee --output-error=exit /dev/null </dev/null 2>/dev/null && exits=--output-error=exit
  mkdir -p "$(dirname "./$file")" || fail "the volume cannot be written"
  umask 077
  mark
  printf '%s\n' "$file.part" >"$mark" || fail "the volume cannot be written"
  beat
  ended=$({ { receive_from_peer; echo "received:$?" >&3; } | { tee ${exits:+"$exits"} "./$file.part"; echo "stored:$?" >&3; } | sha256sum >&3; } 3>&1)
  rest
  case $ended in *stored:0*) ;; *) fail "the volume cannot store the backup" ;; esac
  case $ended in *received:0*) ;; *) fail "the backup did not arrive" ;; esac
  for sum in $ended; do [ ${#sum} = 64 ] && break; done
  echo "kubectl-mariadb: sha256 $sum"
  echo "kubectl-mariadb: size $(stat -c %s "./$file.part")"
  echo "$done"
}

# The current size of an incomplete file.
grown() {
  echo "kubectl-mariadb: size $(stat -c %s "$folder/$file.part" 2>/dev/null)"
  echo "$done"
}

# Gives a complete file its name.
publish() {
  { sync -f "$folder" && mv "$folder/$file.part" "$folder/$file" && sync -f "$folder"; } || fail "$file cannot be completed on the volume"
  mark
  rm -f "$mark"
  echo "$done"
}

# The same, with a description that comes from stdin and has $size bytes.
keep() {
  umask 077
  { head -c "$size" >"$folder/$file.json.part" && mv "$folder/$file.json.part" "$folder/$file.json"; } ||
    fail "the description of $file cannot be written to the volume"
  publish
}

discard() {
  mark
  rm -f "$folder/$file.part" "$folder/$file.json.part" "$mark" && echo "$done"
}

delete_file() {
  rm -f "$folder/$file" && echo "$done"
}

delete_folder() {
  [ ! -d "$folder/$file" ] || { find "$folder/$file" -maxdepth 1 -type f -exec rm -f {} + && rmdir "$folder/$file"; } || exit 1
  echo "$done"
}

# The file $file, or one page of the files in the folder $under: those after the first $skip entries.
# A page has at most $page entries, and ends before its descriptions exceed $page_bytes.
list() {
  cd "$folder" || fail "the volume cannot be read"
  if [ -n "$file" ]; then
    print_entry "$file"
  elif [ -d "./$under" ]; then
    { cd "./$under" && [ -r . ]; } || fail "the folder $under cannot be read"
    index=0 bytes=0
    for name in *; do
      [ "$index" -lt $((skip + page)) ] || { echo "kubectl-mariadb: more $index"; break; }
      index=$((index + 1))
      case $name in *.json | *.json.part) continue ;; esac
      [ "$index" -gt "$skip" ] || continue
      earlier=$bytes
      [ ! -f "./$name.json" ] || bytes=$((bytes + $(stat -L -c %s "./$name.json")))
      [ "$earlier" = 0 ] || [ "$bytes" -le "$page_bytes" ] || { echo "kubectl-mariadb: more $((index - 1))"; break; }
      print_entry "$name"
    done
  fi
  echo "$done"
}

# The size of a file, the time of its last change, and its description.
print_entry() {
  [ -f "./$1" ] || return 0
  printf 'kubectl-mariadb: file %s %s\n' "$(stat -L -c '%s %Y' "./$1")" "$1"
  if [ -f "./$1.json" ]; then head -c 1000000 "./$1.json"; elif is_cut "./$1"; then echo "kubectl-mariadb: cut"; fi
  echo
}

# An uncompressed dump without its last line.
is_cut() { head -c 200 "$1" | grep -q '^-- M[a-zA-Z]* dump' && ! tail -c 100 "$1" | grep -q '^-- Dump completed'; }

sum() {
  beat
  sum=$(sha256sum <"$folder/$file") || fail "$file cannot be read"
  rest
  echo "kubectl-mariadb: sha256 ${sum%% *}"
  echo "kubectl-mariadb: size $(stat -L -c %s "$folder/$file")"
  echo "$done"
}

# Prints the file, and waits until the client has received it.
print() {
  beat
  cat "$folder/$file" || fail "$file cannot be read"
  rest
  echo "kubectl-mariadb: sent $(stat -L -c %s "$folder/$file")" >&2
  read -r _
}
