/** `--keep-consul-header` beside a real gateway (spec/CONSUL.md steps 4 and 12a). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { sleep, virtualGateway } from "../consul/virtual-gateways.ts";
import { until } from "../support/virtual-cluster.ts";
import { importStage } from "./import-stage.ts";

const KEEP = "--keep-consul-header";
const commands = {
  put: `put app/k new ${KEEP}`,
  cas: `cas app/k --expect held --value new ${KEEP}`,
  import: `import ./file ${KEEP}`,
  "import --prune": `import ./folder --prefix app/ --overwrite --prune ${KEEP}`,
};

async function locked(t, deps = {}, token = undefined) {
  const stage = await importStage(t, deps, token);
  stage.save({ file: '{"key":"app/k","value":"new"}\n', "folder/k": "new" });
  const gateway = await virtualGateway(t, { endpoints: [stage.urlOf(1)], token });
  const caller = gateway.withHeaders(token === undefined ? {} : { "x-consul-token": token });
  const holder = await caller.session({ TTL: "24h", Behavior: "delete" });
  await caller.put(`app/k?acquire=${holder}&flags=42`, "held");
  const seen = async () => {
    const pair = await gateway.pair("app/k");
    return pair && [atob(pair.Value), pair.Flags, pair.LockIndex, pair.Session];
  };
  return { ...stage, gateway, holder, seen };
}

for (const [name, words] of Object.entries(commands)) {
  test(`${name} changes only the value of a locked key`, async (t) => {
    const { run, holder, seen } = await locked(t);
    const { code, stderr } = await run(words);
    assert.deepEqual([code, stderr, await seen()], [0, "", ["new", 42, 1, holder]]);
  });

  test(`CONSUL 12a: a session that ends just before the write of ${name} does not delete its value`, async (t) => {
    const { run, client, gateway, holder, seen } = await locked(t);
    const { promise: resumed, resolve: resume } = withResolvers();
    let isReaping = false;
    const endSession = async () => {
      if (isReaping) return;
      gateway.beforeEach((text) => {
        isReaping ||= text.includes('"txn"');
        return text.includes('"txn"') && resumed;
      });
      await client.delete(`.consul/sessions/${holder}`);
      await until("the reaper has planned the release", () => isReaping, 30_000, 100);
    };
    const { code } = await run(words, { aroundTxn: (send) => endSession().then(send) });
    // An import does not retry by itself.
    if (name.startsWith("import")) assert.deepEqual([code, (await run(words)).code], [3, 0]);
    else assert.equal(code, 0);
    resume();
    await sleep(3_000);
    assert.deepEqual(await seen(), ["new", 42, 1, undefined]);
  });
}

function withResolvers() {
  let resolve: () => void;
  const promise = new Promise<void>((done) => (resolve = done));
  return { promise, resolve };
}

test("an export brings back its value and flags, and a second import finds no difference", async (t) => {
  const { run, save, gateway, holder, seen } = await locked(t);
  save({ file: (await run("export app/")).stdout });
  await gateway.put(`app/k?acquire=${holder}&flags=7`, "changed");
  assert.equal((await run(commands.import)).stdout, "1 key written\n");
  assert.deepEqual(await seen(), ["held", 42, 1, holder]);
  assert.match((await run(commands.import)).stdout, /^0 keys written, 1 was there/);
});

test("conditions hold, a plain key stays plain, and a cas without the option warns", async (t) => {
  const { run, client, holder, seen } = await locked(t);
  for (const words of [
    "put app/k x --if-absent",
    "put app/k x --if-version 9",
    "put absent x --if-exists",
    "cas app/k --expect other --value x",
  ])
    assert.equal((await run(`${words} ${KEEP}`)).code, 3, words);
  for (const flag of ["--ttl 60", "--idempotency-key once"])
    assert.equal((await run(`put app/k x ${flag} ${KEEP}`)).code, 2, flag);
  assert.deepEqual(await seen(), ["held", 42, 1, holder]);
  assert.match((await run(`put plain x ${KEEP}`)).stdout, /^ok, version 1, instance \d/);
  assert.equal((await client.get("plain")).value, "x");
  assert.match((await run("cas app/k --version 1 --value x")).stderr, /lost its header.*flags 42/);
});

test("a token that may not read sessions does not write a locked key", async (t) => {
  const tokens = [
    { scope: "admin", token: new Secret("admin") },
    { scope: "write", token: new Secret("team"), prefix: "app/" },
  ];
  const { run, client } = await locked(t, { tokens }, "admin");
  const { code, stderr } = await run(commands.put, { env: { EPOXY_TOKEN: "team" } });
  assert.match(stderr, /token that may read \.consul\/sessions\//);
  assert.deepEqual([code, (await client.get("app/k")).version], [1, 1]);
});
