# shellcheck shell=sh disable=SC2154,SC2015
# After client.sh and common.sh. Set by the caller: statements, afterwards (statements, or empty), and leftovers (the start of paths, or empty).

run_detached() {
  find_server
  find_socket
  find_client && log_in || fail "the server lets no administrator in"
  (
    trap '' HUP
    printf '%s\n' "$statements" | query --skip-reconnect --skip-force --binary-mode
    [ -z "$afterwards" ] || query -e "$afterwards"
    [ -z "$leftovers" ] || rm -f "$leftovers"*
  ) </dev/null >/dev/null 2>&1 &
  echo "$done"
}
