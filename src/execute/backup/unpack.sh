# shellcheck shell=sh disable=SC2154
# Unpacks the files of a backup. POSIX sh, after common.sh. Set by the caller: home; from, the path of a file in this pod, or empty if it
# arrives through exec; unpacker, the program that decompresses it, or `none`.

decompress_by() {
  if [ "$1" = none ]; then cat; else "$1" -q -dc; fi
}

# Prints the program with which this pod can decompress the file $from, or one that $packer has compressed.
find_unpacker() {
  for program in ${packer:-none gzip zstd xz bzip2}; do
    [ "$program" = none ] || command -v "$program" >/dev/null 2>&1 || continue
    if [ -n "$packer" ] || { [ -n "$from" ] && yields_archive "$program"; }; then
      echo "kubectl-mariadb: unpacker $program"
      break
    fi
  done
  echo "$done"
}

yields_archive() {
  case $(decompress_by "$1" <"$from" 2>/dev/null | head -c 262 | tr -c 'A-Za-z0-9' .) in XBSTCK01*|*.ustar) return 0 ;; esac
  return 1
}

send_file() {
  beat
  send_to_peer <"$from" || fail "$from cannot be read"
  rest
  echo "$done"
}

print_backup() {
  if [ -n "$from" ]; then cat "$from"; else receive_from_peer; fi
}

# Unpacks the backup into the current directory.
unpack_backup() {
  ended=$({ { print_backup; echo "read:$?" >&3; } | { decompress_by "$unpacker"; echo "decompressed:$?" >&3; } |
    { store_files >&2; echo "stored:$?" >&3; }; } 3>&1)
  case $ended in *stored:0*) ;; *) fail "the files of the backup could not be extracted" ;; esac
  case $ended in *decompressed:0*) ;; *) fail "the file could not be decompressed" ;; esac
  case $ended in *read:0*) ;; *) fail "the backup could not be read to its end" ;; esac
}

store_files() {
  dd bs=1 count=8 of="$home/magic" 2>/dev/null || return
  if grep -q XBSTCK01 "$home/magic"; then
    (find_tool mbstream && cat "$home/magic" - | "$tool" -x -C .)
  else
    cat "$home/magic" - | { tar -x -f - --no-same-owner && cat >/dev/null; }
  fi
}
