/** The `consul` CLI against gateways in different datacenters. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createCa, issue } from "../../../cli/secrets/x509.ts";
import { live } from "../../../server/access/live.ts";
import { Secret } from "../../../server/access/secret.ts";
import { loopback } from "../../support/certificates.ts";
import { checkPrinted } from "../../support/doc-blocks.ts";
import { getText, startGateways, untilQueryBlocks } from "./gateways.ts";
import { blockWith, findBlock, tokenOf } from "./guide.ts";
import { createShell, holdUntil, needs } from "./shell.ts";

const options = needs("consul");

async function setUp(t: TestContext) {
  const shell = createShell(t, { CONSUL_HTTP_TOKEN: tokenOf("CLI") });
  const addresses = await startGateways(t);
  return {
    ...shell,
    addresses,
    consul: addresses.map((address) => `CONSUL_HTTP_ADDR=${address} consul`),
  };
}

test(
  "the guide's commands print what it says, and need a token for their keys",
  options,
  async (t) => {
    const { run, paste, addresses, consul } = await setUp(t);
    checkPrinted(findBlock("consul lock"), await paste(blockWith("consul lock", addresses)));
    assert.match(
      await run(`${consul[1]} kv put other/greeting hello`, 1),
      /403.*Permission denied/,
    );
    assert.match(await run(`CONSUL_HTTP_TOKEN= ${consul[1]} kv get app/greeting`, 1), /403/);
    assert.match(await run(`${consul[1]} catalog services`, 1), /501.*serves only/);
  },
);

test("the guide's session of 24 hours is created", needs(), async (t) => {
  const { paste, addresses } = await setUp(t);
  checkPrinted(findBlock("nightly"), await paste(blockWith("nightly", addresses)));
});

test("the guide's variables reach a gateway with TLS", options, async (t) => {
  const { paste, write } = createShell(t);
  const ca = await createCa("ca");
  const { cert, key } = await issue(ca, loopback);
  const [address] = await startGateways(t, { tls: live({ cert, key: new Secret(key), ca: null }) });
  write("ca.crt", ca.cert);
  write("app-token", tokenOf("CLI"));
  const script = blockWith("CONSUL_CACERT", []).replace(/https:\S+/, `https://${address}`);
  checkPrinted(findBlock("CONSUL_CACERT"), await paste(script));
});

test(
  "an export is imported in another datacenter, with binary values and flags",
  options,
  async (t) => {
    const { run, consul } = await setUp(t);
    await run(`${consul[0]} kv put -flags=42 app/a text; ${consul[0]} kv put -base64 app/b/c /wAK`);
    const exported = await run(`${consul[1]} kv export app/ | tee export.json`);
    assert.deepEqual(JSON.parse(exported), [
      { key: "app/a", flags: 42, value: btoa("text") },
      { key: "app/b/c", flags: 0, value: "/wAK" },
    ]);
    await run(`${consul[2]} kv delete -recurse app/`);
    assert.equal(await run(`${consul[0]} kv export app/`), "[]");
    await run(`${consul[2]} kv import @export.json`);
    assert.equal(await run(`${consul[0]} kv export app/`), exported);
  },
);

test(
  "a watch of a key or a prefix sees a write and a delete from another datacenter",
  options,
  async (t) => {
    const { run, start, addresses, consul } = await setUp(t);
    await run(`${consul[2]} kv put app/colour red`);
    const watches = ["-type=key -key=app/colour", "-type=keyprefix -prefix=app/"].map((flags, i) =>
      start(`${consul[i]} watch ${flags} 'grep Value || echo absent'`),
    );
    for (const address of addresses.slice(0, 2)) await untilQueryBlocks(address);
    await run(`${consul[2]} kv put app/colour green`);
    for (const watch of watches) await watch.prints(btoa("green"));
    await run(`${consul[2]} kv delete app/colour`);
    for (const watch of watches) await watch.prints("absent");
  },
);

for (const limit of [1, 2]) {
  test(
    `with lock -n ${limit}, a further contender in another datacenter waits until a holder is done`,
    options,
    async (t) => {
      const { start, write, addresses, consul } = await setUp(t);
      const lock = (i: number, command: string) =>
        start(`${consul[i]} lock -n ${limit} app/job '${command}'`);
      const holders = Array.from({ length: limit }, (_, i) =>
        lock(i, `${holdUntil(`go${i}`)}; echo done > result${i}`),
      );
      for (const holder of holders) await holder.prints("holding");
      const contender = lock(2, "cat result0");
      await untilQueryBlocks(addresses[2]);
      write("go0");
      assert.equal(await contender.exits(), "done");
      write("go1");
      for (const holder of holders) await holder.exits();
    },
  );
}

test(
  "lock ends its command when its session is destroyed in another datacenter",
  options,
  async (t) => {
    const { start, addresses, consul } = await setUp(t);
    const holder = start(`${consul[0]} lock -verbose app/job '${holdUntil("never")}'`);
    await holder.prints("holding");
    const [{ ID }] = JSON.parse(await getText(addresses[1], "/v1/session/list"));
    await fetch(`http://${addresses[1]}/v1/session/destroy/${ID}?token=${tokenOf("CLI")}`, {
      method: "PUT",
    });
    assert.match(await holder.exits(), /Lock lost, killing child/);
  },
);
