# shellcheck shell=sh
# The files in a data directory. POSIX sh, after folders.sh.

# Prints the databases and the files of the storage engines in the current directory. Not logs, the replication source, the state of Galera,
# or files of other programs, such as certificates.
engine_files() {
  for name in ./*; do
    if [ -d "$name" ]; then
      ! is_database_folder "$name" || echo "$name"
    else
      case $name in ./ibdata*|./ib_*|./undo[0-9]*|./aria_log*|./*_upgrade_info) echo "$name" ;; esac
    fi
  done
}

# Prints the binary logs and relay logs in a folder, by default the current one.
log_files() {
  for index in "${1:-.}"/*.index; do
    # The index of another program has no numbered files, neither beside it nor in it.
    set -- "${index%.index}".[0-9][0-9][0-9][0-9][0-9][0-9]*
    [ -e "$1" ] || grep -qs '\.[0-9]\{6,\}$' "$index" || continue
    for name in "${index%.index}".[0-9]* "${index%.index}.state" "$index"; do [ ! -e "$name" ] || echo "$name"; done
  done
}
