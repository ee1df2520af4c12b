# PID 1 of a helper pod for exec. Exits a minute after the last command that ran by exec (its parent PID is 0), or at once on SIGTERM.
# $1: the mount path of a volume, from which it deletes the incomplete file of an interrupted command.
read -r host </proc/sys/kernel/hostname
end() {
  mark=$1/.kubectl-mariadb-$host
  [ ! -f "$mark" ] || { IFS= read -r part <"$mark" && rm -f "$1/$part"; rm -f "$mark"; }
  exit 0
}
trap 'end "$1"' TERM INT
idle=0
while [ "$idle" -lt 12 ]; do
  sleep 5 & wait "$!"
  idle=$((idle + 1))
  for status in /proc/[0-9]*/status; do
    case $status in /proc/1/*) continue ;; esac
    while read -r name value; do
      [ "$name" != PPid: ] || { [ "$value" != 0 ] || idle=0; break; }
    done 2>/dev/null <"$status"
  done
done
end "$1"
