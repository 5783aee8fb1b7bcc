# Starts production.yaml's Valkey with the configuration and the ACL of deploy/redis. The arguments are further options.
set -eu
umask 077

secret=/run/secrets/store-password
if [ ! -r "$secret" ]; then
  echo "secrets/store-password cannot be read by user $(id -u): run chown -R 10001:10001 secrets" >&2
  exit 1
fi
# Like Epoxy, this ignores a byte-order mark and line ends.
password=$(sed "1s/^$(printf '\357\273\277')//" "$secret" | tr -d '\r\n')
if [ -z "$password" ]; then
  echo "secrets/store-password is empty: copy the file that epoxy secrets generate wrote" >&2
  exit 1
fi

# The ACL file gets the passwords' hashes, so a password may have any characters. The operator's password changes at every start.
sha256() { sha256sum | cut -d ' ' -f 1 | tr -d '\n'; }
head -c 32 /dev/urandom | sha256 > /tmp/operator-password
sed "s/>SECRET/#$(printf %s "$password" | sha256)/; s/>ANOTHER/#$(sha256 < /tmp/operator-password)/" \
  /etc/epoxy/redis/users.acl > /tmp/users.acl

sh /etc/epoxy/redis/trim-aof.sh /var/lib/redis

# The port is not published, so it is reachable only from this VM.
exec valkey-server /etc/epoxy/redis/redis.conf --bind 0.0.0.0 --aclfile /tmp/users.acl "$@"
