# Removes trailing zeros from the append-only file (AOF) in the data folder $1. Run it only while Redis or Valkey is stopped.
#
# After a power loss, a file can have its new size without the data that was not yet synced, and Redis then refuses to start. With
# `appendfsync always`, that data was never acknowledged. Every command ends with a newline, so no byte of a complete one is removed.
set -eu
block=65536
folder="$1/appendonlydir"
[ -f "$folder/appendonly.aof.manifest" ] || exit 0

# Redis appends only to the last incremental file. A base file is binary, and may end with zeros.
name=$(awk '$1 == "file" && / type i( |$)/ { name = $2 } END { print name }' "$folder/appendonly.aof.manifest")
file="$folder/$name"
[ -f "$file" ] || exit 0

size=$(($(wc -c < "$file")))
end=$size
while [ "$end" -gt 0 ]; do
  index=$(((end - 1) / block))
  length=$((end - index * block))
  # A short read fails the script, so that unread bytes are never taken for zeros.
  kept=$(dd if="$file" bs=$block skip=$index count=1 2> /dev/null | od -An -v -tu1 | awk -v expected=$length '
    { for (i = 1; i <= NF; i++) { count++; if ($i != 0) last = count } }
    END { print last + 0; exit (count != expected) }') || {
    echo "$file cannot be read, so it was not changed: check the disk" >&2
    exit 1
  }
  end=$((index * block + kept))
  [ "$kept" -eq 0 ] || break
done

if [ "$end" -lt "$size" ]; then
  echo "Removing $((size - end)) zero bytes from the end of $file, as a power loss leaves them" >&2
  dd if=/dev/null of="$file" bs=1 seek="$end"
fi
