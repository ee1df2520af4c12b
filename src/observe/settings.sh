# shellcheck shell=sh disable=SC2154
# Prints the options with which a server would start again. After client.sh. Set by the caller: init_file, names (the variables to look
# for in that file, one per line), and end (the last line of the output).

print_start_options() {
  find_server
  [ -n "$pid" ] || { echo 'no server runs' >&2; exit 1; }
  # Unlike mariadbd --help, this requires almost no memory.
  from_files=$(my_print_defaults ${defaults:+"$defaults"} --mysqld) || exit 1
  # Passwords stay in the container.
  printf '%s\n' "$from_files" arguments "$options" | grep -e '^--' -e '^arguments$' | grep -viE '^[^=]*(auth|password|key|token|secret)='
  [ -z "$init_file" ] || [ -z "$names" ] || grep -oiwF -e "$names" "$init_file" | sed 's/^/init /'
  echo "$end"
}
