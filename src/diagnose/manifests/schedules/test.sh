# shellcheck shell=sh disable=SC2034,SC2154
# Tests the newest backup of backup.sh with load.sh, and compares the result with its description.
# It has no password of the cluster, and connects to none of its servers.

# Another attempt would have the same result.
reject_backup() {
  echo "error: $newest fails its restore test: $*" >&2
  exit 3
}

run_test() {
  newest=$(list_backups | head -n 1)
  [ -n "$newest" ] || { echo "error: there is no backup to test" >&2; exit 3; }
  echo "testing $newest"
  [ "$(described "$newest" incomplete)" != true ] || reject_backup "it is incomplete"
  [ "$(described "$newest" keyId)" = "$key_id" ] || reject_backup "it is not encrypted as the schedule does now"
  checksum=$({ read_stored "$newest" || : >"$work/unread"; } | sha256sum)
  [ ! -e "$work/unread" ] || fail "$newest cannot be read"
  [ "$checksum" = "$(described "$newest" sha256)  -" ] || reject_backup "its checksum is not the recorded one"

  { read_content "$newest" | "$(described "$newest" compression)" -dc && : >"$work/unpacked"; } |
    sh "${0%/*}/load.sh" "$(described "$newest" lowerCaseTableNames)" "$work" "$(described "$newest" maxAllowedPacket)" ||
    reject_backup "$(cat "$work/failure" "$work/damage" 2>/dev/null | grep -vx '[.]' | head -n 3 | paste -s -d ' ' -)"
  [ -e "$work/unpacked" ] || reject_backup "it cannot be read to its end"
  differences=$(tr -d '\n' <"$newest.json" | grep -oE '"name": "([^"\\]|\\.)*", "tables": [1-9][0-9]*' | grep -vxF -f "$work/databases")
  [ -z "$differences" ] || reject_backup "the loaded tables are not the recorded ones: $(echo "$differences" | head -n 1)"

  echo "$newest has loaded in $(cat "$work/seconds") s, with $(sed -n 's/^kubectl-mariadb: rows //p' "$work/checked") rows"
  [ ! -w /dev/termination-log ] || echo "restored $(described "$newest" began) $(cat "$work/seconds")" >/dev/termination-log
}
