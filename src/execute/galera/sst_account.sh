# Logs in as the donor of a state transfer does: with the account in wsrep_sst_auth. Prints the server's error if it rejects
# the login, and nothing if it does not or if that cannot be tried.
sst_account() {
  find_server
  find_client || { echo "$done"; return; }
  find_configured
  find_socket
  account=''
  while IFS= read -r o; do
    case $o in
      --wsrep[-_]sst[-_]auth=*) account=${o#*=} ;;
    esac
  done <<SETTINGS
$configured
$options
SETTINGS
  case $account in
    ?*:*)
      MYSQL_PWD=${account#*:}
      export MYSQL_PWD
      "$client" --no-defaults --user="${account%%:*}" ${socket:+--socket="$socket"} $tcp --connect-timeout=2 \
        --execute='DO 1' 2>&1 </dev/null | while IFS= read -r o; do
        case $o in *"ERROR 1045"*|*"ERROR 1698"*) echo "$o" ;; esac
      done
      ;;
  esac
  echo "$done"
}
