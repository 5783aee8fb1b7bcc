/** The client's routing around learners (spec/CLIENT.md steps 12 to 17), against stubs. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { runCli, startStub } from "../cli/api-stub.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualStub } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;
const CLUSTER = { "epoxy-cluster": "c" };
const LEARNER = { ...CLUSTER, "epoxy-role": "learner" };

/** Each read returns the datacenter's name. The key `busy` is a counter with concurrent adds. */
function replyOf(name: string, role: string, { method, url }) {
  const headers = role === "learner" ? LEARNER : CLUSTER;
  const refuse = (details = {}, more = {}) => ({
    status: 503,
    headers: { ...headers, ...more },
    body: { error: { code: "notReady", message: "not a voter", ...details } },
  });
  const key = /kv\/(\w+)/.exec(url)?.[1];
  const body = {
    key,
    value: name,
    version: 1,
    instance: "1.1",
    results: [{ ok: true, version: 1 }],
    entries: [],
    cursor: null,
  };
  if (role === "proxy") return { status: 502, body: "bad gateway" };
  if (role === "voter" || url === "/healthz") return { status: 200, headers, body };
  if (url === "/readyz") return refuse({}, role === "learner" ? { "epoxy-serves": "reads" } : {});
  if (method !== "GET") return refuse();
  if (key === "absent")
    return { status: 404, headers, body: { error: { code: "notFound", version: 0 } } };
  return key === "busy" ? refuse({ reason: "needsVoter" }) : { status: 200, headers, body };
}

/** @param roles by name, in the order of the endpoints. A test may change them */
function stage(t: TestContext, roles: Record<string, string>, options = {}, oneWayMs = {}) {
  const log: string[] = [];
  const hosts = Object.fromEntries(
    Object.keys(roles).map((name) => {
      const respond = (seen) => {
        log.push(`${name} ${seen.url}`);
        return replyOf(name, roles[name], seen);
      };
      return [name, virtualStub(t, respond, oneWayMs[name])];
    }),
  );
  const endpoints = Object.values(hosts).map(({ url }) => url);
  const client = virtualClient(t, { endpoints, ...options });
  /** The datacenters that got the attempts of a call. */
  async function routeOf(call: () => Promise<unknown>): Promise<string> {
    log.length = 0;
    await call();
    return log.flatMap((line) => (line.includes("/v1/") ? line.split(" ")[0] : [])).join();
  }
  return { client, roles, hosts, log, routeOf, write: () => routeOf(() => client.put("k", "v")) };
}

const staleReads = {
  optimistic: (client) => client.get("k", { read: "optimistic" }),
  absent: (client) => client.get("absent", { read: "optimistic" }),
  bounded: (client) => client.get("k", { maxAgeMs: 1_000 }),
  "bounded list": (client) => client.list({ maxAgeMs: 1_000 }),
  reservation: (client) => client.getReservation("k"),
};

for (const [name, read] of Object.entries(staleReads)) {
  test(`CLIENT 14: a learner's result is used only with readFromLearners: ${name}`, async (t) => {
    const { client, routeOf } = stage(t, { edge: "learner", core: "voter" });
    assert.equal(await routeOf(() => read(client)), "edge,core", "the first result is discarded");
    assert.equal(await routeOf(() => read(client)), "core");
    const allowed = stage(t, { edge: "learner", core: "voter" }, { readFromLearners: true });
    await allowed.write();
    assert.equal(await allowed.routeOf(() => read(allowed.client)), "edge");
  });
}

test("CLIENT 13: local and linearizable reads stay at a learner, and proposals skip it", async (t) => {
  const { client, routeOf, write } = stage(t, { edge: "learner", core: "voter" });
  assert.equal(await write(), "edge,core");
  assert.equal(await write(), "core");
  assert.equal(await routeOf(() => client.get("k")), "edge");
  assert.equal(await routeOf(() => client.get("k", { read: "local" })), "edge");
  assert.equal(await routeOf(() => client.propose([{ kind: "get", key: "k" }])), "core");
});

test("CLIENT 13: a write goes to the nearest voter, and is never hedged to a learner", async (t) => {
  const roles = { edge: "learner", other: "learner", far: "voter", near: "voter" };
  const { client, hosts, write } = stage(t, roles, { hedge: "all" }, { far: 60, near: 30 });
  await client.get("k");
  await sleep(1_000);
  assert.equal(await write(), "near");
  hosts.near.isPaused = true;
  const startMs = virtualClock.monotonicMs();
  assert.equal(await write(), "far");
  assert.ok(virtualClock.monotonicMs() - startMs < 1_000, "the hedge has won");
  hosts.near.isPaused = false;
});

test("CLIENT 15: needsVoter sends one read to a voter, past other learners, and demotes nobody", async (t) => {
  const { client, routeOf } = stage(
    t,
    { edge: "learner", other: "learner", core: "voter" },
    {},
    { core: 50 },
  );
  await client.get("k");
  await sleep(1_000);
  assert.equal(await routeOf(() => client.get("busy")), "edge,core");
  assert.equal(await routeOf(() => client.get("k")), "edge");
});

test("CLIENT 12: a demotion and a promotion are noticed, also by a client that only writes", async (t) => {
  const { client, roles, write } = stage(t, { edge: "voter", core: "voter" });
  assert.equal(await write(), "edge");
  roles.edge = "learner";
  assert.equal(await client.getReservation("k"), "core");
  assert.equal(await write(), "core");
  await sleep(1_000);
  roles.edge = "voter";
  await sleep(60_000);
  await write();
  assert.equal(await write(), "edge");
});

test("CLIENT 12: a learner is ready again after an outage, and a proxy's error does not promote it", async (t) => {
  const { client, roles, routeOf, write } = stage(t, { edge: "learner", core: "voter" });
  await client.get("k");
  roles.edge = "proxy";
  assert.equal(await routeOf(() => client.get("k")), "edge,core");
  roles.core = "proxy";
  const failing = () => client.put("k", "v", { timeoutMs: 100 }).catch(() => {});
  await failing();
  assert.match(await routeOf(failing), /^core,edge/, "with both demoted, the voter is still first");
  Object.assign(roles, { edge: "learner", core: "voter" });
  await sleep(15_000);
  assert.equal(await routeOf(() => client.get("k")), "edge");
  assert.equal(await write(), "core");
});

test("CLIENT 15: with only a learner, each error names its remedy, and a promotion ends the retries", async (t) => {
  const { client, roles } = stage(t, { edge: "learner" }, { timeoutMs: 2_000 });
  assert.equal((await client.get("k"))?.value, "edge");
  const refusal = (message: RegExp) => ({
    name: "NothingHappened",
    code: "notReady",
    details: { reason: "needsVoter" },
    message,
  });
  await assert.rejects(client.getReservation("k"), refusal(/with readFromLearners/));
  await assert.rejects(client.put("k", "v"), refusal(/add the address of a voter/));
  await assert.rejects(client.get("busy"), refusal(/add the address of a voter/));
  const writing = client.put("k", "v");
  await sleep(300);
  roles.edge = "voter";
  await writing;
});

test("CLIENT 16: reads return to the learner when a move ends", async (t) => {
  const roles = { edge: "learner", near: "voter", far: "voter" };
  const { client, hosts, routeOf, write } = stage(t, roles, { hedge: "all" }, { far: 60 });
  await client.get("k");
  await sleep(1_000);
  hosts.near.isPaused = true;
  await write();
  hosts.near.isPaused = false;
  assert.equal((await client.get("k"))?.value, "far");
  await sleep(6_000);
  assert.equal(await write(), "near");
  assert.equal(await routeOf(() => client.get("k")), "edge");
});

test("CLIENT 16: after a move to a learner, local reads do not miss the writes at a voter", async (t) => {
  const { client, roles, hosts, log, write } = stage(
    t,
    { home: "voter", other: "voter" },
    { hedge: "all" },
  );
  await write();
  hosts.home.isPaused = true;
  await write();
  hosts.home.isPaused = false;
  roles.other = "learner";
  assert.match(await write(), /other,home$/);
  await client.get("k", { read: "local" });
  assert.equal(log.at(-1), "other /v1/kv/k?read=linearizable");
});

test("a client with only voters sends nothing but its calls", async (t) => {
  const { client, log } = stage(t, { one: "voter", two: "voter" }, { readFromLearners: true });
  await client.put("k", "v");
  await sleep(70_000);
  await client.getReservation("k");
  assert.deepEqual(log, ["one /v1/proposals", "one /v1/kv/k?read=optimistic"]);
});

test("CLIENT 17: keepAlive finds the voter before the first write, and ends with the client", async (t) => {
  const { client, log, write } = stage(t, { edge: "learner", core: "voter" }, { keepAlive: true });
  await sleep(1_000);
  assert.equal(await write(), "core");
  await client.close();
  log.length = 0;
  await sleep(10_000);
  assert.deepEqual(log, []);
});

test("the options for learners take only true and false", () => {
  for (const name of ["readFromLearners", "keepAlive"])
    assert.throws(() => createClient({ endpoints: ["http://127.0.0.1:1"], [name]: "false" }), {
      name: "TypeError",
      message: new RegExp(`^${name} must be true or false`),
    });
});

test("a command uses a learner's stale read only with --read-from-learners", async (t) => {
  const edge = await startStub((seen) => replyOf("edge", "learner", seen));
  const core = await startStub((seen) => replyOf("core", "voter", seen));
  t.after(() => Promise.all([edge.close(), core.close()]));
  const get = async (...flags: string[]) =>
    (await runCli(["--api", `${edge.url},${core.url}`, "get", "k", ...flags])).stdout;
  assert.equal(await get(), "edge");
  assert.equal(await get("--max-age", "1s"), "core");
  assert.equal(await get("--max-age", "1s", "--read-from-learners"), "edge");
});
