# shellcheck shell=sh disable=SC2154
# Set by the caller: base (the path of the binary logs, without a number), and mark (begins the last line).

# Prints the first 16 MiB of the two newest logs, without their rows.
print_logged_writes() {
  tool=$(command -v mariadb-binlog || command -v mysqlbinlog) || { echo "${mark}the container has no mariadb-binlog"; return; }
  for file in "$base".[0-9]*[0-9]; do printf '%s\n' "$file"; done | tail -n 2 | while IFS= read -r file; do
    "$tool" --no-defaults --base64-output=decode-rows --stop-position=16777216 "$file" 2>/dev/null ||
      printf '\n%s\n' "${mark}mariadb-binlog cannot read ${file##*/}, which may be encrypted"
  done
  printf '\n%s\n' "$mark"
}
