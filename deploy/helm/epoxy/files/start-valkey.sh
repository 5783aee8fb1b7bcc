# Starts Valkey with the shipped configuration. MEMORY_LIMIT is the container's limit in bytes.
set -eu
umask 077

# The ACL file takes a password's SHA-256, so the password may have any characters. Like Epoxy, this ignores a byte-order mark and line ends.
password=$(sed "1s/^$(printf '\357\273\277')//" /etc/epoxy/secret/store-password | tr -d '\r\n')
if [ -z "$password" ]; then
  echo "store-password in the Secret is empty: set it to the file that epoxy secrets generate wrote" >&2
  exit 1
fi
sha256() { sha256sum | cut -d ' ' -f 1; }

# Only this container can read the password of the user `operator`, which changes at every start.
head -c 32 /dev/urandom | sha256 | tr -d '\n' > /etc/redis/operator-password
sed "s/>SECRET/#$(printf %s "$password" | sha256)/; s/>ANOTHER/#$(sha256 < /etc/redis/operator-password)/" \
  /etc/epoxy/valkey/users.acl > /etc/redis/users.acl

sh /etc/epoxy/valkey/trim-aof.sh /var/lib/redis

exec valkey-server /etc/epoxy/valkey/redis.conf --maxmemory $((MEMORY_LIMIT / 3 * 2))
