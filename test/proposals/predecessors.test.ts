/** PROPOSAL 10a: every replica executes the consecutive writes of one server in their order. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { instanceName } from "../../protocol/ids.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set, until } from "../support/virtual-cluster.ts";

const { sleep } = virtualClock;
const keyOf = (request) => (request.payload ?? request.value)?.entries?.[0].commands[0].key;

/**
 * Datacenter 3 misses the Commit of the key `target`, and no peer gets the PreAccept of `stuck`.
 * `transit` overrides that.
 */
async function lossy(t, transit = (_message) => null) {
  const cluster = await formed(t);
  cluster.intercept((message) => {
    const { to, request } = message;
    const isLost =
      request.kind === "commit"
        ? to === 3 && keyOf(request) === "target"
        : keyOf(request) === "stuck";
    return transit(message) ?? (isLost ? "lost" : "deliver");
  });
  return {
    cluster,
    write: (key, timeoutMs = 10_000) => cluster.propose(1, set(key, "v"), timeoutMs),
    /** Leaves an undecided instance in the column, which no floor can pass. */
    leaveGap: async (datacenter = 1) =>
      assert.equal(
        await codeOf(cluster.propose(datacenter, set("stuck", "v"), 1)),
        "outcomeUnknown",
      ),
    async assertOrdered() {
      for (let ms = 0; (await cluster.local(3, "pointer")) === null; ms++) {
        assert.ok(ms < 10_000, "the pointer never arrived");
        await sleep(1);
      }
      assert.equal(await cluster.local(3, "target"), "v");
    },
  };
}

async function startServer(cluster, options) {
  const { replica } = await cluster.start(1, { name: "second", ...options });
  await until("the second server is ready", () => replica.report().problems.length === 0);
  return replica;
}

test("10a: a write waits for the lost Commit of the one before it, but not at its owner", async (t) => {
  const { write, assertOrdered } = await lossy(t);
  await write("target");
  assert.equal((await write("pointer", 5)).path, "fast");
  await assertOrdered();
});

test("10a: the order holds above a gap in the column, and through writes in between", async (t) => {
  const { write, leaveGap, assertOrdered } = await lossy(t);
  await leaveGap();
  for (const key of ["target", "a", "b", "pointer"])
    assert.equal((await write(key, 5)).path, "fast");
  await assertOrdered();
});

test("10a: a concurrent write that is acknowledged later does not replace a predecessor", async (t) => {
  const { write, leaveGap, assertOrdered } = await lossy(t, ({ request }) =>
    keyOf(request) === "slow" ? 10 : null,
  );
  await leaveGap();
  await Promise.all([write("slow"), sleep(1).then(() => write("target"))]);
  await write("pointer");
  await assertOrdered();
});

test("10a: a write that timed out is no predecessor", async (t) => {
  const { write, leaveGap, assertOrdered } = await lossy(t);
  await leaveGap();
  await write("target", 5);
  await leaveGap();
  await write("pointer", 5);
  await assertOrdered();
});

test("10a: the order holds after a replayed response to a write of another datacenter", async (t) => {
  const { cluster, write, leaveGap, assertOrdered } = await lossy(t);
  await Promise.all([leaveGap(1), leaveGap(2)]);
  for (const datacenter of [2, 1])
    await cluster
      .replica(datacenter)
      .propose({ commands: [set("target", "v")], idempotencyKey: "once", timeoutMs: 1_000 });
  await write("pointer");
  await assertOrdered();
});

test("10a: the order holds if another server of the datacenter executed the first write", async (t) => {
  const { cluster, write, leaveGap, assertOrdered } = await lossy(t, ({ from, request }) =>
    from === 2 && request.kind === "commit" ? 20 : null,
  );
  await startServer(cluster, { hasPeerPort: true });
  await leaveGap();
  // The first write waits for this one, whose Commit arrives at the second server.
  await cluster.propose(2, set("shared", "v"));
  const first = cluster.replica(1).propose({
    commands: [set("target", "v"), set("shared", "w")],
    idempotencyKey: null,
    timeoutMs: 1_000,
  });
  await sleep(5);
  await cluster.datacenter(1).processes[1].replica.read("target", "linearizable", 1_000);
  await first;
  await write("pointer");
  await assertOrdered();
});

test("10a: the list of predecessors does not grow while a gap lasts", async (t) => {
  const { cluster, write, leaveGap } = await lossy(t);
  await leaveGap();
  const ids = [];
  for (let i = 0; i < 10; i++) ids.push((await write(`k${i}`)).instance);
  const [last] = await cluster.process(1).store.read("instance", [instanceName(ids[9])]);
  assert.deepEqual(last.deps.explicit, [ids[8]]);
});

test("66: a conflict makes a Commit urgent, and a predecessor does not", async (t) => {
  const { cluster, leaveGap } = await lossy(t);
  const isUrgent = {};
  const peers = (inner) => ({
    ...inner,
    request(to, request, options) {
      if (request.kind === "commit" && keyOf(request) !== undefined)
        isUrgent[keyOf(request)] = options.mayWaitMs === 0;
      return inner.request(to, request, options);
    },
  });
  await cluster.process(1).stop();
  await startServer(cluster, { peers });
  await Promise.all([leaveGap(1), leaveGap(2)]);
  await cluster.propose(2, set("shared", "v"));
  for (const key of ["a", "b", "shared"]) await cluster.propose(1, set(key, "v"));
  assert.deepEqual(isUrgent, { a: false, b: false, shared: true });
});
