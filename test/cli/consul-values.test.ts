/** The data commands on keys that the Consul gateway has stored (spec/CONSUL.md steps 1 and 2). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fenceOf } from "../../consul/rules/records.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { encodeConsulValue } from "../../lib/input/consul-value.ts";
import { steadyClient } from "../support/clients.ts";
import { testServer } from "../support/served-cluster.ts";
import { runCli, startStub } from "./api-stub.ts";
import { keyLinesOf } from "./import-stage.ts";

const session = "11111111-2222-3333-4444-555555555555";
const flags = 2n ** 64n - 1n;
const bytesOf = (session: string | null) =>
  encodeConsulValue({ value: Buffer.from("zürich"), flags, lockIndex: 3, session });
const locked = toWire(bytesOf(session));
const released = toWire(bytesOf(null));
const description = `Consul: flags ${flags}, locked by session ${session}`;

async function served(t) {
  const { url } = await testServer(t);
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  const run = (args: string[], options = {}) => runCli([...args, "--api", url], options);
  return { client, run };
}

test("get and list show a terminal the value, its flags and its lock, and give programs the stored bytes", async (t) => {
  const { client, run } = await served(t);
  await client.put("leader", locked);
  assert.deepEqual(await run(["get", "leader"], { isTerminal: true }), {
    code: 0,
    stdout: "zürich\n",
    stderr: `${description}\n`,
  });
  assert.ok(
    (await run(["list"], { isTerminal: true })).stdout.endsWith(` zürich (${description})\n`),
  );
  assert.deepEqual(await run(["get", "leader"]), {
    code: 0,
    stdout: Buffer.from(bytesOf(session)).toString(),
    stderr: "",
  });
  assert.equal((await run(["list"])).stdout, `leader\t1\tbase64:${locked.base64}\n`);
  assert.deepEqual(
    JSON.parse((await run(["get", "leader", "--json"], { isTerminal: true })).stdout).value,
    locked,
  );
});

test("watch decodes the new and the previous value only for a terminal", async (t) => {
  const data = {
    key: "leader",
    value: locked,
    version: 2,
    instance: "1.2",
    previous: { value: released, version: 1 },
  };
  const body = `id: 1\nevent: put\ndata: ${JSON.stringify(data)}\n\n`;
  const watched = async (isTerminal: boolean) => {
    const replies = [{ status: 200, body, headers: { "content-type": "text/event-stream" } }];
    const stub = await startStub(
      () => replies.shift() ?? { status: 400, body: { error: "badRequest", message: "the end" } },
    );
    t.after(() => stub.close());
    return (await runCli(["watch", "--previous", "--api", stub.url], { isTerminal })).stdout;
  };
  const lineOf = (value: string, previous: string) =>
    `put\tleader\t${value}\tversion 2\tinstance 1.2\tbefore: ${previous}\n`;
  assert.equal(
    await watched(true),
    lineOf(`zürich (${description})`, `zürich (Consul: flags ${flags}, not locked)`),
  );
  assert.equal(
    await watched(false),
    lineOf(`base64:${locked.base64}`, `base64:${released.base64}`),
  );
});

test("lock-status names the session, and has no row for a released key", async (t) => {
  const { client, run } = await served(t);
  await client.put("leader", locked);
  assert.equal(
    (await run(["lock-status", "leader"])).stdout,
    `holds\tnone\tzürich (${description})\n`,
  );
  assert.deepEqual(JSON.parse((await run(["lock-status", "leader", "--json"])).stdout), {
    ...(await client.lockStatus("leader")),
    consul: { flags: String(flags), lockIndex: 3, session },
  });
  await client.put("leader", released);
  const { stdout, stderr } = await run(["lock-status", "leader"]);
  assert.equal(stdout, "");
  assert.match(stderr, /^"leader" has no holder \(Consul: flags \d+, not locked\)/);
  await client.put("job/.lock", locked);
  assert.match((await run(["lock-status", "job"])).stderr, /a Consul session holds "job\/.lock"/);
});

const plain = [
  { key: ".consulate", value: "kept" },
  { key: "binary", value: toWire(Buffer.from("\xffconsul1 is no header", "latin1")) },
];
const original = [
  { key: ".consul/locks/leader", value: "{}" },
  { key: { base64: btoa(`.consul/sessions/${session}`) }, value: "{}" },
  ...plain,
  { key: "leader", value: locked },
];
const copied = [...plain, { key: "leader", value: released }];
const linesOf = (entries) =>
  entries.map(({ key, value }) => `${JSON.stringify({ key, value })}\n`).join("");
const warnings = /2 keys below \.consul\/ left out.*\nThe Consul locks of 1 key are not copied/;

test("export keeps flags, and leaves out locks and the gateway's records", async (t) => {
  const { client, run } = await served(t);
  for (const { key, value } of original) await client.put(key, value);
  const { stdout, stderr } = await run(["export"]);
  assert.equal(keyLinesOf(stdout), linesOf(copied));
  assert.match(stderr, /^3 keys at/);
  assert.match(stderr, warnings);
});

test("export and import copy a user's keys whose names only resemble the gateway's records", async (t) => {
  const { client, run } = await served(t);
  const entriesOf = (keys: string[]) => keys.map((key) => ({ key, value: "v" }));
  const own = entriesOf([
    ".consul/fence-posts",
    `${fenceOf("gate")}/x`,
    ".consul/fence/north",
    ".consul/sessions/readme",
  ]);
  const records = entriesOf([fenceOf(""), fenceOf("gate")]);
  assert.equal(
    (await run(["import", "-"], { input: linesOf([...own, ...records]) })).stdout,
    "4 keys written\n",
  );
  for (const { key, value } of records) await client.put(key, value);
  assert.equal(keyLinesOf((await run(["export"])).stdout), linesOf(own));
});

test("import keeps flags, and leaves out the locks and records that an older export has", async (t) => {
  const { client, run } = await served(t);
  const { stdout, stderr } = await run(["import", "-"], { input: linesOf(original) });
  assert.equal(linesOf((await client.list({ read: "linearizable" })).entries), linesOf(copied));
  assert.equal(stdout, "3 keys written\n");
  assert.match(stderr, warnings);
});
