# Finds the server process of a container, a client, the socket and an account. POSIX sh, shared by all scripts that run SQL in a pod.
# Set by the caller: given_user (an account other than that of the container, or empty) and given (a password from the user, or empty).
# unlimited_session and session_setup are the statements of model/sql/session.rs.

# Each run of BusyBox's timeout leaves an orphan, which stays a zombie if the server is PID 1.
if [ -e /bin/busybox ] && timeout --help 2>&1 | grep -q BusyBox; then
  timeout() (
    seconds=$1
    shift
    { "$@" <&9 & } 9<&0
    limited=$!
    exec >/dev/null 2>&1
    # Only processes without children are killed, so that each is reaped by its parent.
    { sleep "$seconds" & echo "$!"; wait "$!" && kill "$limited"; } | {
      read -r sleeper
      while grep -q '^State:.[^Z]' "/proc/$limited/status"; do sleep 0.02; done
      kill "$sleeper"
    }
    wait "$limited"
    code=$?
    exit $((code == 143 ? 124 : code))
  )
fi

# Finds the server process, and reads its options: paths, the port, and those that bootstrap a cluster.
find_server() {
  pid='' datadir='' socket='' port='' flags='' defaults='' options='' word='' configured='' configured_known='' dead='' busy=''
  for c in /proc/[0-9]*/comm; do
    read -r name <"$c" || continue
    case $name in mariadbd|mysqld) ;; *) continue ;; esac
    p=${c#/proc/} p=${p%/comm}
    # A server that only prints its help or recovers a position is not the server of this pod.
    options=$(tr '\0' '\n' <"/proc/$p/cmdline") || continue
    case $options in
      # A zombie has no command line: the process has exited, and its parent has not read the exit code yet.
      '') dead=yes; continue ;;
      *--verbose*|*--version|*wsrep?recover*) busy=yes; continue ;;
    esac
    pid=$p
    while IFS= read -r o; do
      # An option and its value may be separate arguments.
      case $word in
        --datadir|-h) datadir=$o ;;
        --socket|-S) socket=$o ;;
        --port|-P) port=$o ;;
      esac
      word=$o
      case $o in
        --datadir=*) datadir=${o#*=} ;;
        --socket=*) socket=${o#*=} ;;
        --port=*) port=${o#*=} ;;
        --defaults-file=*|--defaults-extra-file=*) defaults=$o ;;
        --wsrep[-_]new[-_]cluster|--wsrep[-_]new[-_]cluster=[1oO][nN]*|--wsrep[-_]new[-_]cluster=1) flags="${flags}flag --wsrep-new-cluster of the running server
" ;;
        --wsrep[-_]cluster[-_]address=gcomm://) flags="${flags}flag --wsrep-cluster-address=gcomm:// of the running server
" ;;
      esac
    done <<OPTIONS
$options
OPTIONS
    break
  done
}

# The password is read in the container, from its environment or from a file named there, and does not leave the container.
credentials() {
  as=''
  if [ -n "$given_user" ]; then
    user=$given_user MYSQL_PWD=$given; export MYSQL_PWD
    return
  fi
  [ -n "$is_system_account" ] && system_account && return
  user=${MARIADB_ROOT_USER:-${MARIADB_MASTER_ROOT_USER:-root}}
  secret=${given:-${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD}}
  if [ -z "$secret" ]; then
    for f in "$MARIADB_ROOT_PASSWORD_FILE" "$MYSQL_ROOT_PASSWORD_FILE" "$MARIADB_MASTER_ROOT_PASSWORD_FILE"; do
      [ -n "$f" ] && [ -r "$f" ] && { secret=$(cat "$f"); break; }
    done
    # A replica of Bitnami's chart has only the root password of its primary, from which it replicates the account.
    [ -n "$secret" ] || secret=$MARIADB_MASTER_ROOT_PASSWORD
  fi
  # Without a password the client falls back to its own configuration files and to socket authentication.
  if [ -n "$secret" ]; then MYSQL_PWD=$secret; export MYSQL_PWD; fi
}

# The account that logs in by its operating system user (unix_socket): that of the current user or, if this is root, that of the user that
# the server runs as. `as` is the command that runs the client as this user.
system_account() {
  [ -n "$socket" ] && [ -z "$given_user$given" ] || return 1
  own=$(id -un 2>/dev/null) || return 1
  if [ "$own" = root ]; then
    own=$(stat -c %U "/proc/$pid" 2>/dev/null)
    for tool in gosu su-exec setpriv; do command -v "$tool" >/dev/null 2>&1 && break; done
    case $tool in
      setpriv) as="setpriv --reuid=$own --regid=$own --clear-groups" ;;
      *) as="$tool $own" ;;
    esac
  fi
  case $own in ''|root|UNKNOWN) as=''; return 1 ;; esac
  user=$own
  unset MYSQL_PWD
}

is_denied() { # is_denied OUTPUT: whether the server has denied the login
  case $1 in *"ERROR 1045 "*|*"ERROR 1698 "*) return 0 ;; esac
  return 1
}

tries() { # tries OPTIONS…: the output of the client for a login
  echo 'DO 0' | $limit $as "$client" $plain --user="$user" ${socket:+--socket="$socket"} $tcp "$@" --batch 2>&1
}

# Finds an account that can log in, and whether it requires TLS (`tls`): some do even on a socket, where TLS protects nothing. Fails if all
# logins are denied; the variables are then those of the first account. A password in an option file replaces the one from the environment, so that
# such files are left out in a second attempt (`plain`).
log_in() {
  limit=''
  command -v timeout >/dev/null 2>&1 && limit='timeout 2.5'
  plain=''
  credentials
  while :; do
    tls=${socket:+--loose-skip-ssl}
    is_denied "$(tries $tls)" || return 0
    tls=''
    [ -z "$socket" ] || is_denied "$(tries)" || return 0
    [ -z "$MYSQL_PWD" ] || [ -n "$plain" ] || { plain=--no-defaults; continue; }
    plain=''
    [ -z "$is_system_account" ] && system_account || break
    is_system_account=yes
  done
  is_system_account=''
  credentials
  return 1
}

find_client() {
  for client in mariadb mysql; do
    command -v "$client" >/dev/null 2>&1 && return 0
  done
  return 1
}

# The options in the server's configuration files, one per line, and whether the container has the program that prints them.
find_configured() {
  configured='' configured_known=''
  command -v my_print_defaults >/dev/null 2>&1 || return 0
  configured=$(my_print_defaults ${defaults:+"$defaults"} --mysqld 2>/dev/null) configured_known=yes
}

# How to connect to the server: by the socket in its options, one with a usual name, or the only one in the container; else by its port.
find_socket() {
  tcp=''
  is_socket "$socket" && return
  socket='' other='' others=0
  # Only listening sockets: there may be thousands of others.
  while read -r _ _ _ _ _ _ _ s; do
    case $s in
      */mysqlx.sock) ;;
      *mysql*.sock|*maria*.sock) [ -S "$s" ] && { socket=$s; break; } ;;
      /*) [ -S "$s" ] && other=$s others=$((others + 1)) ;;
    esac
  done <<SOCKETS
$(grep -s ' 00010000 .* [^ ]*/' /proc/net/unix)
SOCKETS
  [ -z "$socket" ] && [ -n "$pid" ] || return 0
  [ -n "$configured_known" ] || find_configured
  told=''
  while IFS= read -r o; do
    case $o in
      --socket=*) told=${o#*=} ;;
      --port=*) port=${port:-${o#*=}} ;;
    esac
  done <<OPTIONS
$configured
OPTIONS
  is_socket "$told" && return
  [ "$others" = 1 ] && { socket=$other; return; }
  listens "${port:-3306}" && tcp="--protocol=tcp --host=127.0.0.1 --port=${port:-3306}"
  return 0
}

# A relative path starts at the data directory.
is_socket() {
  case $1 in
    '') return 1 ;;
    /*) set -- "$1" ;;
    *) set -- "${datadir:-/var/lib/mysql}/$1" ;;
  esac
  [ -S "$1" ] && socket=$1
}

listens() { # listens PORT: whether the port is open on all addresses or on 127.0.0.1
  hex=$(printf %04X "$1") || return 1
  grep -qsE " (0{8}|0100007F|0{32}):$hex [^ ]+ 0A " /proc/net/tcp /proc/net/tcp6
}

# Prints the result of the statements on stdin, after find_client and log_in.
query() { # query OPTIONS…
  $as "$client" $plain --user="$user" ${socket:+--socket="$socket"} $tcp $tls --default-character-set=utf8mb4 --batch --skip-column-names \
    --skip-safe-updates --init-command="$session_setup" "$@"
}

ask() { echo "$1" | query; }
