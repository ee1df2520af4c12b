# shellcheck shell=sh disable=SC2154
# Makes a server start read-only. In the official image, the data directory is its home, where it reads .my.cnf. POSIX sh.
# The check of a pod knows the first line. It does not know the prefix loose_, and so still reports the owner's configuration.
add_start_mark() {
  [ -e "$datadir/.my.cnf" ] ||
    (umask 022 && printf '%s\n' '# kubectl mariadb: only until the running operation ends.' '[mysqld]' loose_read_only=ON >"$datadir/.my.cnf")
}
remove_start_mark() {
  ! grep -qs '^# kubectl mariadb:' "$datadir/.my.cnf" || rm "$datadir/.my.cnf"
}
