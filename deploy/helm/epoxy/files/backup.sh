# Writes a backup into the folder $1, and then deletes all but the newest $2 scheduled backups of the same cluster there.
# If no datacenter gives a complete backup, an incomplete one goes into $1/stale, which keeps the newest, and the exit code is 1.
# The caller sets the deadline.
set -eu
case ${2:-0} in 0* | *[!0-9]*)
  echo "The number of backups to keep is \"${2:-}\": set it to a whole number of at least 1" >&2
  exit 2
esac
mkdir -p "$1"
cd "$1"

# Only the names that this script gives sort by time. Any other file is an operator's, and is neither counted nor deleted.
scheduled='epoxy-[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]T[0-9][0-9][0-9][0-9][0-9][0-9]Z.backup'
# A run that was killed leaves its partial backup. A recent one may belong to a run that is still in progress.
find . -maxdepth 1 -name "$scheduled*.part" -mmin +720 -exec rm -rf {} +
name="epoxy-$(date -u +%Y%m%dT%H%M%SZ).backup"
part="$PWD/$name.$(od -An -N4 -tx1 /dev/urandom | tr -d ' ').part"
trap 'rm -rf "$part"' EXIT
trap 'exit 1' HUP INT TERM
mkdir "$part"
# The signal is repeated, because a child that was just forked still has this shell's handler, and loses it.
trap 'while kill ${!:-} 2> /dev/null; do sleep 0.1 || :; done; exit 1' HUP INT TERM
# Kubernetes signals only this shell, which runs no trap while a command is in the foreground.
save() {
  epoxy backup "$part/$name" "$@" &
  wait $!
}
code=0
save || code=$?
# Without a quorum, this datacenter may be the last survivor.
if [ $code = 4 ]; then save --incomplete; elif [ $code != 0 ]; then exit $code; fi
trap 'exit 1' HUP INT TERM

cluster_of() { head -n 1 "$1" | grep -o '"clusterId":"[^"]*"'; }
keys_of() { tail -n 1 "$1" | sed 's/.*"keys":\([0-9]*\).*/\1/'; }
cluster=$(cluster_of "$part/$name")

# Moves the backup into the current folder, and keeps the newest $1. A cluster that was formed again has the same name but another id,
# and the backups of its predecessor may be the only copy of the data.
rotate() {
  mv "$part/$name" .
  for file in $scheduled; do
    if [ "$(cluster_of "$file")" != "$cluster" ]; then
      echo "$PWD/$file is not a backup of this cluster, so it is kept until you delete it" >&2
    elif [ $code = 4 ] && [ "$(keys_of "$file")" -gt "$(keys_of "$name")" ]; then
      echo "$PWD/$file has more keys than the new backup, and may have the last copy of them, so it is kept" >&2
    else
      echo "$file"
    fi
  done | sort -r | tail -n "+$(($1 + 1))" | while read -r old; do [ "$old" = "$name" ] || rm -fv "$old"; done
  echo "Saved as $PWD/$name"
}

if [ $code = 4 ]; then
  mkdir -p stale
  cd stale
  rotate 1
  echo "The backup is incomplete, so this run has failed: check the datacenter with epoxy status" >&2
  exit 1
fi
rotate "$2"
