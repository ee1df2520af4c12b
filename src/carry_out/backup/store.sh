# Stores backups on a volume, and reads them. POSIX sh, after common.sh. Set by the caller: folder, and file (the name of a single backup).

# This file contains the name of an incomplete backup. If the script is interrupted, PID 1 of the container (stand.sh) deletes that backup.
mark() {
  read -r host </proc/sys/kernel/hostname
  mark=$folder/.kubectl-mariadb-$host
}

# Receives a backup from the other pod of a relay.
take() {
  cd "$folder" || fail "the volume cannot be read"
  [ ! -e "$file" ] || fail "the volume has a file $file already"
  # GNU tee exits on a full volume only with this option; others do not have it.
  exits=''
  tee --output-error=exit /dev/null </dev/null 2>/dev/null && exits=--output-error=exit
  umask 077
  mark
  printf '%s\n' "$file.part" >"$mark" || fail "the volume cannot be written"
  beat
  ended=$({ { receive_from_peer; echo "received:$?" >&3; } | { tee $exits "$file.part"; echo "stored:$?" >&3; } | sha256sum >&3; } 3>&1)
  rest
  case $ended in *stored:0*) ;; *) fail "the volume cannot store the backup" ;; esac
  case $ended in *received:0*) ;; *) fail "the backup did not arrive" ;; esac
  for sum in $ended; do [ ${#sum} = 64 ] && break; done
  echo "kubectl-mariadb: sha256 $sum"
  echo "kubectl-mariadb: size $(stat -c %s "$file.part")"
  echo "$done"
}

# The current size of an incomplete backup.
grown() {
  echo "kubectl-mariadb: size $(stat -c %s "$folder/$file.part" 2>/dev/null)"
  echo "$done"
}

# Completes a backup. Its description comes from stdin and has $size bytes.
keep() {
  cd "$folder" && umask 077 && head -c "$size" >"$file.json.part" && sync && mv "$file.part" "$file" && mv "$file.json.part" "$file.json" &&
    sync || fail "the backup cannot be completed on the volume"
  mark
  rm -f "$mark"
  echo "$done"
}

discard() {
  mark
  rm -f "$folder/$file.part" "$folder/$file.json.part" "$mark" && echo "$done"
}

# The file $file, or the newest $most files: each with its size, the time of its last change, and its description.
list() {
  cd "$folder" || fail "the volume cannot be read"
  if [ -n "$file" ]; then printf '%s\n' "$file"; else ls -t | head -n "$most"; fi | while IFS= read -r name; do
    [ -f "$name" ] || continue
    case $name in *.json|*.json.part) continue ;; esac
    echo "kubectl-mariadb: file $(stat -c '%s %Y' "$name") $name"
    if [ -f "$name.json" ]; then head -c 1000000 "$name.json"; elif is_cut "$name"; then echo "kubectl-mariadb: cut"; fi
    echo
  done
  echo "$done"
}

# An uncompressed dump without its last line.
is_cut() { head -c 200 "$1" | grep -q '^-- M[a-zA-Z]* dump' && ! tail -c 100 "$1" | grep -q '^-- Dump completed'; }

sum() {
  beat
  sum=$(sha256sum <"$folder/$file") || fail "$file cannot be read"
  rest
  echo "kubectl-mariadb: sha256 ${sum%% *}"
  echo "kubectl-mariadb: size $(stat -c %s "$folder/$file")"
  echo "$done"
}

# Prints the file.
print() {
  beat
  cat "$folder/$file" || fail "$file cannot be read"
  rest
  echo "kubectl-mariadb: sent $(stat -c %s "$folder/$file")" >&2
  IFS= read -r received
}
