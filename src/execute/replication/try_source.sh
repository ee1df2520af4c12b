# shellcheck shell=sh disable=SC2154
# Logs in to another server as a replica would. POSIX sh, after client.sh and common.sh.
# Set by the caller: password, statements.

# Prints what the client prints, also if the login fails.
try_source() { # try_source OPTIONS…
  find_client || fail "the container has no mariadb client"
  printf '%s\n' "$statements" | MYSQL_PWD=$password "$client" --no-defaults "$@" 2>&1
  echo "$done"
}
