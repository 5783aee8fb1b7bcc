/** py-consul, the library that Patroni uses, against gateways in two datacenters. */
import { test } from "node:test";
import { findPyConsul } from "../../../scripts/tools.mjs";
import { startGateways, untilQueryBlocks } from "./gateways.ts";
import { tokenOf } from "./guide.ts";
import { createShell, needs } from "./shell.ts";

const CONNECT = `
import consul, sys, unittest
check = unittest.TestCase()
here, there = (consul.Consul(*address.split(":"), token="${tokenOf("CLI")}") for address in sys.argv[1:3])
`;

const programs = {
  "an index from one datacenter serves for one cas in another": `
assert here.kv.put("app/cas", b"\\xff\\x00", cas=0, flags=2**64 - 1)
index, pair = here.kv.get("app/cas")
check.assertEqual((pair["Value"], pair["Flags"]), (b"\\xff\\x00", 2**64 - 1))
assert there.kv.put("app/cas", "second", cas=index)
assert not here.kv.put("app/cas", "third", cas=index)`,
  "a lock passes on when its session is destroyed": `
first, second = (client.session.create(ttl=600, lock_delay=0, behavior="delete") for client in (here, there))
assert here.kv.put("app/leader", "first", acquire=first)
assert not there.kv.put("app/leader", "second", acquire=second)
check.assertEqual(there.session.renew(first)["TTL"], "600s")
assert there.session.destroy(first)
check.assertRaises(consul.NotFound, here.session.renew, first)
assert there.kv.put("app/leader", "second", acquire=second)
check.assertEqual(here.kv.get("app/leader")[1]["Session"], second)`,
  "a transaction is applied wholly or not at all": `
# py-consul 1.8 leaves its token out of a transaction.
for client in (here, there): client.http.session.headers["X-Consul-Token"] = client.token
op = lambda verb, key: {"KV": {"Verb": verb, "Key": "app/txn/" + key}}
here.txn.put([op("set", "a"), op("set", "b")])
check.assertRaisesRegex(consul.ConsulException, "409", there.txn.put, [op("set", "c"), op("check-not-exists", "a")])
check.assertEqual(there.kv.get("app/txn/", keys=True)[1], ["app/txn/a", "app/txn/b"])`,
  "a key outside the token's prefix is refused": `
check.assertRaises(consul.ACLPermissionDenied, here.kv.get, "other")`,
};

test("py-consul", needs("py-consul"), async (t) => {
  const shell = createShell(t, { PYTHON: findPyConsul() });
  const addresses = await startGateways(t);
  const python = (program: string) =>
    shell.start(`"$PYTHON" - ${addresses.join(" ")} <<'END'${CONNECT}${program}\nEND`);
  for (const [name, program] of Object.entries(programs))
    await t.test(name, () => python(program).exits());

  await t.test("a blocking query moves to another datacenter, and sees a new key", async () => {
    const reader = python(`
index, _ = here.kv.get("app/new/", recurse=True)
check.assertEqual(there.kv.get("app/new/", recurse=True, index=index)[1][0]["Value"], b"value")`);
    await untilQueryBlocks(addresses[1]);
    await python('here.kv.put("app/new/key", "value")').exits();
    await reader.exits();
  });
});
