# The replication source of a server. POSIX sh, after client.sh. Set by the caller: home (the data directory), source_file
# (master.info, or the file of a named channel).

# A promoted server forgets its replication source. If no other server knows it, the old primary can be attached with this file later.
kept=$home/.kubectl-mariadb-source

# Prints the file, with the password, for a server that is to replicate from the same source. The output is not logged.
follows() {
  find_server
  file=$home/$source_file
  [ -f "$file" ] || file=$kept
  [ -f "$file" ] || fail "it has no $source_file in $home, so its replication source is unknown"
  cat "$file" && printf '\n%s\n' "$done"
}

keep() {
  find_server
  cp -p "$home/$source_file" "$kept" && echo "$done"
}

has_kept() {
  if [ -s "$kept" ]; then echo yes; else echo no; fi
  echo "$done"
}

# Saves a new account. Set by the caller: source_text.
keep_new() {
  umask 077
  printf %s "$source_text" >"$kept.new" && mv "$kept.new" "$kept" && echo "$done"
}
