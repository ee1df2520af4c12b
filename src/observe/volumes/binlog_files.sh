# shellcheck shell=sh disable=SC2154
# Lists the files in each index of binary or relay logs. It writes nothing, so that it works on a full volume. Set by the caller: folders
# (where an index may be, one per line), all_heads (not empty: the first bytes of every file are printed), stat_format, and end.

print_head() { # print_head FILE BYTES
  printf 'head '
  od -An -v -tx1 -N "$2" "$1" 2>/dev/null | tr -d ' \n'
  echo
}

list_index() { # list_index INDEX
  count=$(grep -c . "$1") && usage=$(stat -f -c "$stat_format" "${1%/*}") || return 0
  echo "index $usage"
  has_printed_head=''
  while IFS= read -r log; do
    case $log in '') continue ;; /*) ;; *) log=${1%/*}/${log##*/} ;; esac
    count=$((count - 1))
    [ -e "$log" ] || { printf 'missing %s\n' "$log"; continue; }
    stat -c 'file %s %Y %n' "$log" || printf 'missing %s\n' "$log"
    # The checkpoint for a crash recovery follows the first transactions of a file.
    if [ "$count" -lt 2 ]; then print_head "$log" 65536
    elif [ -n "$all_heads" ] || [ -z "$has_printed_head" ]; then print_head "$log" 2048; fi
    has_printed_head=yes
  done <"$1"
}

list_binlog_files() {
  echo "now $(date +%s)"
  seen='|'
  while IFS= read -r folder; do
    for index in "$folder"/*.index "$folder"/*/*.index "$folder"/*/*/*.index; do
      case $seen in *"|$index|"*) continue ;; esac
      seen="$seen$index|"
      [ ! -f "$index" ] || list_index "$index"
    done
  done <<FOLDERS
$folders
FOLDERS
  echo "$end"
}
