# Runs compressed SQL from binary logs, or the accounts of a server, on a temporary server. POSIX sh, after client.sh and common.sh. Set by
# the caller: packer (the program that decompresses it, if known), and from (a path). Without that and outside of a relay, the SQL comes from
# stdin and has $size bytes.

print_file() {
  if [ -n "$relay_route" ]; then receive_from_peer
  elif [ -n "$from" ]; then cat "$from"
  else head -c "$size"
  fi
}

# Decompresses stdin. Without $packer, the first two bytes show the program.
unpack() {
  [ -z "$packer" ] || { "$packer" -q -dc; return; }
  set -- $(dd bs=1 count=2 2>/dev/null | od -An -to1)
  case $1$2 in
    037213) set -- "$@" 'gzip -dc' ;;
    050265) set -- "$@" 'zstd -q -dc' ;;
    102132) set -- "$@" 'bzip2 -dc' ;;
    375067) set -- "$@" 'xz -dc' ;;
  esac
  { printf "\\$1\\$2"; cat; } | ${3:-cat}
}

# Tables may be older than the limits of strict mode.
prepare_sql() {
  echo 'SET SESSION innodb_strict_mode = OFF;'
  cat
}

# A dump may contain larger rows than this server accepts, and Galera replicates no rows of MyISAM and Aria tables by default.
accept_all() {
  packet=$(ask 'SELECT @@GLOBAL.max_allowed_packet')
  ask 'SET GLOBAL max_allowed_packet = 1073741824'
  mode=''
  [ "$(ask 'SELECT @@GLOBAL.wsrep_on' 2>/dev/null)" = 1 ] && mode=$(ask 'SELECT QUOTE(@@GLOBAL.wsrep_mode)' 2>/dev/null)
  [ -z "$mode" ] || ask "SET GLOBAL wsrep_mode = CONCAT_WS(',', NULLIF($mode, ''), 'REPLICATE_MYISAM', 'REPLICATE_ARIA')"
}

accept_as_before() {
  [ -z "$packet" ] || ask "SET GLOBAL max_allowed_packet = $packet"
  [ -z "$mode" ] || ask "SET GLOBAL wsrep_mode = $mode"
}

load() {
  find_server
  find_socket
  find_client || fail "the container has no mariadb client"
  log_in
  [ -z "$packer" ] || command -v "$packer" >/dev/null 2>&1 || fail "the container has no $packer"
  beat
  accept_all >&2
  ended=$({ print_file | { unpack; echo "unpacked:$?" >&3; } | prepare_sql |
    { query --max-allowed-packet=1G --binary-mode >&2; echo "loaded:$?" >&3; }; } 3>&1)
  accept_as_before >&2
  rest
  case $ended in *loaded:0*) ;; *) fail "the file was loaded in part" ;; esac
  case $ended in *unpacked:0*) ;; *) fail "the file could not be decompressed" ;; esac
  echo "$done"
}
