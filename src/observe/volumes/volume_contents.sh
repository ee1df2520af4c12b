# shellcheck shell=sh disable=SC2154
# Measures the directories of a server. After client.sh. Set by the caller: folders (one per line), and end (the last line of the output).

measure_folders() {
  while IFS= read -r folder; do
    cd "$folder" 2>/dev/null || continue
    echo "folder $(stat -c %d .) $folder"
    for entry in */ .[!.]*/; do [ -d "$entry" ] && printf 'subfolder %s\n' "${entry%/}"; done
    echo sizes
    du -xak -d 1 . 2>/dev/null
    echo inodes
    # BusyBox's du has no --inodes.
    du -xa -d 1 --inodes . 2>/dev/null | grep . ||
      find . -xdev -mindepth 1 2>/dev/null | awk -F / '{ count[$2]++ } END { for (name in count) print count[name] "\t./" name }'
  done <<FOLDERS
$folders
FOLDERS
  # The server removes the name of a temporary file as soon as it has opened it. Such a file has 0 links.
  find_server
  [ -z "$pid" ] || stat -L -c 'open %h %d %b %B' "/proc/$pid/fd/"* 2>/dev/null | grep '^open 0 '
  echo "$end"
}
