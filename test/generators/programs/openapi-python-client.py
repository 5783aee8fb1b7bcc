import sys

from epoxy_client import Client, models
from epoxy_client.api.kv import get_key, propose, put_key
from epoxy_client.api.leases import grant_lease, renew_lease, request_lock, revoke_lease
from epoxy_client.types import File

client = Client(sys.argv[1])
put_key.sync("a/b c", client=client, body=File(b"hello"))
print("text", get_key.sync("a/b c", client=client).value)
put_key.sync("bytes", client=client, body=File(b"\xff\x00"))
print("binary", get_key.sync("bytes", client=client, max_age_ms=0).value.base64)

commands = [
    models.GetCommand(models.GetCommandKind.GET, "a/b c"),
    models.SetCommand(models.SetCommandKind.SET, "bytes", None),
    models.GetCommand(models.GetCommandKind.GET, "bytes"),
]
results = propose.sync(client=client, body=models.Proposal(commands)).results
assert results[2].value is None
print("proposal", results[0].value, results[1].version)

unchanged = f'"{get_key.sync("a/b c", client=client).version}"'
for status in (200, 412):
    put = put_key.sync_detailed("a/b c", client=client, body=File(b"hi"), if_match=unchanged)
    assert put.status_code == status

request = models.LockRequest(key="lock", value="me", ttl_ms=600_000, wait_ms=0)
held, refused = (request_lock.sync(client=client, body=request) for _ in range(2))
revoke_lease.sync(held.id, client=client)
print("lock", refused.ok, request_lock.sync(client=client, body=request).token > held.token)

lease = grant_lease.sync(client=client, body=models.GrantRequest(600_000))
put_key.sync("leased", client=client, body=File(b"x"), epoxy_lease=lease.id)
ttl_ms = renew_lease.sync(lease.id, client=client).ttl_ms
assert revoke_lease.sync(lease.id, client=client).ended
print("lease", lease.token_base, ttl_ms, get_key.sync_detailed("leased", client=client).status_code)
