# shellcheck shell=sh disable=SC2154
# Set by the caller: file (the slow log), datadir, since (seconds since 1970), and mark (begins the last line).

# Also prints rotated files, and those of earlier pods: the default name has the host name.
print_slow_logs() {
  case $file in /*) ;; *) file=${datadir%/}/$file ;; esac
  failed='' seen=''
  # Some images link the file to the container's output.
  [ ! -e "$file" ] || [ -f "$file" ] || failed=output
  for f in "$file" "$file"[.-]* "${datadir%/}"/*-slow.log*; do
    case "$seen" in *"<$f>"*) continue ;; esac
    seen="$seen<$f>"
    [ -f "$f" ] || continue
    [ "$(date -r "$f" +%s)" -ge "$since" ] || continue
    case $f in *.gz) gzip -dc "$f" ;; *) cat "$f" ;; esac 2>/dev/null || failed=$f
    printf '\n# Time: end of the file\n'
  done
  echo "$mark$failed"
}
