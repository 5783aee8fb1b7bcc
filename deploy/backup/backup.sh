# Writes a backup into the folder $1, and then deletes all but the newest $2 scheduled backups of the same cluster there.
# A stale backup goes into $1/stale, which keeps only the newest, and the exit code is then 1. The caller sets the deadline.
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
epoxy backup "$part/$name" &
wait $!
trap 'exit 1' HUP INT TERM

cluster_of() { head -n 1 "$1" | grep -o '"clusterId":"[^"]*"'; }
cluster=$(cluster_of "$part/$name")

# Moves the backup into the current folder, and keeps the newest $1. A cluster that was formed again has the same name but another id,
# and the backups of its predecessor may be the only copy of the data.
rotate() {
  mv "$part/$name" .
  for file in $scheduled; do
    if [ "$(cluster_of "$file")" = "$cluster" ]; then
      echo "$file"
    else
      echo "$PWD/$file is not a backup of this cluster, so it is kept until you delete it" >&2
    fi
  done | sort -r | tail -n "+$(($1 + 1))" | while read -r old; do [ "$old" = "$name" ] || rm -fv "$old"; done
  echo "Saved as $PWD/$name"
}

if head -n 1 "$part/$name" | grep -q '"stale":true'; then
  mkdir -p stale
  cd stale
  rotate 1
  echo "The backup is stale, so this run has failed: check the datacenter with epoxy status" >&2
  exit 1
fi
rotate "$2"
