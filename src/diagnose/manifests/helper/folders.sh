# shellcheck shell=sh
# Where a server has its databases and its configuration. Shared by the scripts of helper pods and those in the containers of servers.

# Whether a folder in a data directory is a database. The server encodes all other characters in the names of its folders, and writes
# db.opt; mariadb-backup puts an empty db.opt into every other folder of its copy.
is_database_folder() {
  case ${1##*/} in *[!A-Za-z0-9_@#]*) return 1 ;; esac
  [ ! -s "$1/db.opt" ] || return 0
  for sign in "$1"/*.frm "$1"/*.ibd "$1"/*.MYD "$1"/*.MAD "$1"/MANIFEST-*; do
    [ ! -e "$sign" ] || return 0
  done
  return 1
}

# Whether an entry of a data directory is a folder of something else, such as lost+found, .snapshot or certificates.
is_foreign_folder() {
  [ -d "$1" ] && ! is_database_folder "$1"
}

# Prints the only option file of the server, if its image starts it with one.
print_defaults_file() {
  for option_file in ${defaults_files-}; do
    [ ! -f "$option_file" ] || { echo "$option_file"; return; }
  done
}
