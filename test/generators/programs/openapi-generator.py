import sys

import openapi_client as epoxy

client = epoxy.ApiClient(epoxy.Configuration(host=sys.argv[1]))
kv, leases = epoxy.KvApi(client), epoxy.LeasesApi(client)
kv.put_key("a/b c", b"hello")
print("text", kv.get_key("a/b c").value.actual_instance)
kv.put_key("bytes", b"\xff\x00")
print("binary", kv.get_key("bytes", max_age_ms=0).value.actual_instance.to_dict()["base64"])

commands = [
    epoxy.GetCommand(kind="get", key=epoxy.JsonBytes("a/b c")),
    epoxy.SetCommand(kind="set", key=epoxy.JsonBytes("bytes"), value=None),
    epoxy.GetCommand(kind="get", key=epoxy.JsonBytes("bytes")),
]
results = kv.propose(epoxy.Proposal(commands=[epoxy.Command(each) for each in commands])).results
assert results[2].value is None
print("proposal", results[0].value.actual_instance, results[1].version)

name, owner = epoxy.JsonBytes("lock"), epoxy.JsonBytes("me")
request = epoxy.LockRequest(key=name, value=owner, ttl_ms=600_000, wait_ms=0)
held, refused = leases.request_lock(request), leases.request_lock(request)
leases.revoke_lease(held.id)
print("lock", refused.ok, leases.request_lock(request).token > held.token)

lease = leases.grant_lease(epoxy.GrantRequest(ttl_ms=600_000))
kv.put_key("leased", b"x", epoxy_lease=lease.id)
ttl_ms = leases.renew_lease(lease.id).ttl_ms
assert leases.revoke_lease(lease.id).ended
try:
    kv.get_key("leased")
except epoxy.ApiException as error:
    print("lease", lease.token_base, ttl_ms, error.status)
