# Functions that all scripts here share. POSIX sh.
beating=''
fail() {
  rest
  echo "$*" >&2
  exit 1
}
# Prints a dot every 15 s: a proxy may close an idle connection. `rest` ends this together with its `sleep`: an exec ends only when no
# process has its output open, and not every container reaps orphaned processes.
beat() {
  {
    trap '{ kill "$pause"; wait "$pause"; } 2>/dev/null; exit 0' TERM
    while :; do
      sleep 15 >/dev/null 2>&1 &
      pause=$!
      wait "$pause"
      echo . >&2
    done
  } &
  beating=$!
}
rest() {
  [ -z "$beating" ] || { kill "$beating"; wait "$beating"; } 2>/dev/null
  beating=''
}
# Finds a program by one of its names, in PATH or in other directories that images use.
find_tool() {
  for name; do
    for tool in "$name" "/usr/sbin/$name" "/opt/bitnami/mariadb/bin/$name" "/opt/bitnami/mariadb/sbin/$name" "/opt/bitnami/mariadb/scripts/$name"; do
      command -v "$tool" >/dev/null 2>&1 && return
    done
  done
  fail "the container has no $1"
}
# Copies between two pods require socat, which the image of Bitnami's chart without Galera lacks.
require_socat() {
  command -v socat >/dev/null 2>&1 ||
    fail "the image has no socat, which copies between pods require; backups in a local file or a bucket work, restored without --to-time and --method physical"
}
# Prints the first errors in the log $1 of a program, or else its last lines, as one line. Later errors are consequences.
print_cause() {
  { grep -i -e error -e denied -e read-only -e 'no space' -e 'cannot ' -e "can't " "$1" | grep -v -e '\[Note]' -e '\[Warning]' | grep -m 2 . ||
    tail -n 2 "$1"; } | tr '\n' ' '
}
