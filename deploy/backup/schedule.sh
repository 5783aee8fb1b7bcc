# The scheduler for Compose, which has none. It runs backup.sh on the folder $1, and retries a failed run with exponential backoff.
# The file $1/.failing exists from the first failure until the next success.
set -eu
folder=$1
keep=${BACKUP_KEEP:-7}
interval=${BACKUP_INTERVAL_SECONDS:-86400}
deadline=${BACKUP_DEADLINE_SECONDS:-21600}
for setting in "BACKUP_KEEP=$keep" "BACKUP_INTERVAL_SECONDS=$interval" "BACKUP_DEADLINE_SECONDS=$deadline"; do
  case ${setting#*=} in 0* | *[!0-9]* | ??????????*)
    echo "$setting is invalid: set it to a whole number from 1 to 999999999" >&2
    exit 2
  esac
done
mkdir -p "$folder"
# Without write access, not even a failure could be recorded.
[ -w "$folder" ] || { echo "$folder is not writable: give it to the user $(id -u)" >&2; exit 1; }

# The shell runs no trap while a command is in the foreground.
# The signal is repeated, because a child that was just forked still has this shell's handler, and loses it.
trap 'while kill ${!:-} 2> /dev/null; do sleep 0.1 || :; done; exit 0' HUP INT TERM
run() {
  "$@" &
  wait $!
}

backoff=60
while :; do
  # The time is kept on disk. If every restart took a backup, a few restarts would delete all older ones.
  now=$(date +%s)
  age=$((now - $(date -r "$folder/.succeeded" +%s 2> /dev/null || echo 0)))
  if [ "$age" -ge 0 ] && [ "$age" -lt "$interval" ]; then
    echo "The next backup starts in $((interval - age)) s"
    run sleep $((interval - age))
  elif run timeout --kill-after 30 "$deadline" sh "$(dirname "$0")/backup.sh" "$folder" "$keep"; then
    touch -d "@$now" "$folder/.succeeded"
    rm -f "$folder/.failing"
    backoff=60
  else
    reason="exit code $?"
    [ $(($(date +%s) - now)) -lt "$deadline" ] || reason="it took longer than BACKUP_DEADLINE_SECONDS=$deadline"
    [ -e "$folder/.failing" ] || touch "$folder/.failing"
    backoff=$((backoff < interval ? backoff : interval))
    echo "The backup has failed ($reason), and is retried in $backoff s" >&2
    run sleep "$backoff"
    backoff=$((backoff < 1800 ? 2 * backoff : 3600))
  fi
done
