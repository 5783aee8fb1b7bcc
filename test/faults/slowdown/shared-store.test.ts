/** The contention backoff of two servers that starve each other on a slow store (LATENCY 77). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PeerUnreachable } from "../../../proposals/ports.ts";
import { instanceId } from "../../../protocol/ids.ts";
import { type Process, running } from "../../../sim/datacenter.ts";
import { pause } from "../../../sim/world.ts";
import { SHARED_KEY, startLoad, TIMEOUT_MS, write } from "./load.ts";
import { type Cell, type Scene, withScene } from "./scene.ts";

const CELL: Cell = {
  fault: "store-500",
  regions: ["CA", "VA", "EU"],
  bad: "VA",
  servers: 2,
  seed: 1,
  seconds: 4,
};

const backingOff = ({ bad }: Scene) => running(bad).filter(({ replica }) => replica.isBackingOff());

async function within({ world }: Scene, limitMs: number, isMet: () => boolean): Promise<boolean> {
  for (let ms = 0; ms < limitMs && !isMet(); ms += 100) await pause(world, 100);
  return isMet();
}

function withStoreLatency(
  ms: number,
  servers: number,
  body: (scene: Scene) => Promise<void>,
): Promise<void> {
  return withScene("shared store", { ...CELL, servers }, async (scene) => {
    await pause(scene.world, 1_500);
    await startLoad(scene);
    scene.bad.slowStore = { ms, untilMs: Number.POSITIVE_INFINITY };
    await body(scene);
  });
}

function duringBackoff(
  body: (scene: Scene, server: Process, other: Process) => Promise<void>,
): Promise<void> {
  return withStoreLatency(500, 2, async (scene) => {
    assert.ok(await within(scene, 7_000, () => backingOff(scene).length > 0), "a server backs off");
    const [server] = backingOff(scene);
    await body(scene, server, running(scene.bad).find((each) => each !== server) as Process);
  });
}

async function assertWritesSucceed(scene: Scene, forMs: number, at = scene.bad): Promise<void> {
  const earlier = scene.requests.length;
  await pause(scene.world, forMs);
  const writes = scene.requests.slice(earlier).filter(({ region }) => region === at);
  await within(scene, TIMEOUT_MS, () => writes.every(({ endMs }) => endMs !== null));
  assert.ok(writes.length > 20, "writes were measured");
  assert.equal(writes.filter(({ isOk }) => !isOk).length, 0);
}

test("one server backs off and the other completes the region's writes, until the store has recovered", () =>
  duringBackoff(async (scene, server, other) => {
    await assertWritesSucceed(scene, 10_000);
    assert.match(server.replica.report().problems.join(), /backing off/);
    assert.equal(server.replica.report().serversConflict, true);
    assert.deepEqual(other.replica.report().problems, []);

    scene.bad.slowStore = { ms: 0, untilMs: 0 };
    assert.ok(await within(scene, 2_000, () => server.replica.report().problems.length === 0));
    await assertWritesSucceed(scene, 2_000);
  }));

test("a server ends its backoff when the other one is lost", () =>
  duringBackoff(async (scene, server, other) => {
    other.kill("stopped");
    scene.isOver = true;
    assert.ok(await within(scene, 12_000, () => !server.replica.isBackingOff()));
    await pause(scene.world, TIMEOUT_MS);
    scene.isOver = false;
    scene.arrive("own", scene.bad, 20, (n) => write(scene, scene.bad, n, SHARED_KEY));
    await assertWritesSucceed(scene, 3_000);
  }));

test("a server ends its backoff for a peer that needs its vote and reaches no other server", () =>
  duringBackoff(async (scene, server, other) => {
    await pause(scene.world, 1_000);
    other.replica.handle = server.replica.handle;
    const [lost, survivor] = scene.healthy;
    for (const each of running(lost)) each.kill("stopped");
    scene.isOver = true;
    const commands = [{ kind: "set", key: "needed", value: new Uint8Array() }];
    await Promise.all([
      running(survivor)[0].replica.propose({
        commands,
        idempotencyKey: null,
        timeoutMs: TIMEOUT_MS,
      }),
      within(scene, 4_000, () => !server.replica.isBackingOff()).then(assert.ok),
    ]);
  }));

test("a server ends its backoff at once when the other one shuts down", () =>
  duringBackoff(async (scene, server, other) => {
    scene.bad.slowStore = { ms: 60, untilMs: Number.POSITIVE_INFINITY };
    const { processes } = server.replica.report();
    await within(scene, 20_000, () => server.replica.report().processes !== processes);
    assert.ok(server.replica.isBackingOff(), "it has just written its heartbeat");
    await other.replica.stop();
    assert.ok(await within(scene, 1_000, () => !server.replica.isBackingOff()));
  }));

/**
 * The survivor needs the replies of `server` but writes nothing, while the writes of `other` keep
 * the backoff going.
 */
function withQuietSurvivor(
  body: (survivor: Process["replica"]) => Promise<unknown>,
): Promise<void> {
  return duringBackoff(async (scene, server, other) => {
    scene.isOver = true;
    scene.bad.slowStore = { ms: 60, untilMs: Number.POSITIVE_INFINITY };
    await pause(scene.world, 3_000);
    other.replica.handle = server.replica.handle;
    const [lost, survivor] = scene.healthy;
    for (const each of running(lost)) each.kill("stopped");
    scene.isOver = false;
    scene.arrive("own", scene.bad, 2, (n) => write(scene, scene.bad, n, `own/${n}`));
    assert.ok(server.replica.isBackingOff());
    await body(running(survivor)[0].replica);
  });
}

test("a backoff does not block the linearizable reads of a peer that reaches no other server", () =>
  withQuietSurvivor((survivor) => survivor.awaitAllWrites(1_000)));

test("a backoff does not block the recoveries of a peer that reaches no other server", () =>
  withQuietSurvivor(async (survivor) => {
    let id = instanceId(survivor.report().self, 20);
    while ((await survivor.instance(id)) !== null) id++;
    await survivor.recover(id, 4_000);
  }));

test("no server backs off on a fast store", () =>
  withStoreLatency(5, 2, async (scene) =>
    assert.ok(!(await within(scene, 4_000, () => backingOff(scene).length > 0))),
  ));

test("a restarted server does not back off for its predecessor", () =>
  withStoreLatency(500, 1, async (scene) => {
    running(scene.bad)[0].kill("stopped");
    scene.cluster.boot(scene.bad);
    assert.ok(!(await within(scene, 14_000, () => backingOff(scene).length > 0)));
    assert.equal(running(scene.bad)[0].replica.report().processes.length, 2);
  }));

const isReady = ({ replica }: Process) => replica.report().problems.length === 0;

/** Keeps writing one record unchanged, which conflicts with another server that does the same. */
async function rewriteHeartbeats({ world }: Scene, { store }: Process, forMs: number) {
  for (const endMs = world.schedule.nowMs() + forMs; world.schedule.nowMs() < endMs; )
    await store.transact((tx) => {
      const { processes } = tx.get("processes", "");
      tx.put({ kind: "processes", id: "", record: { processes } });
    });
}

function duringCatchUp(downMs: number, body: (scene: Scene) => Promise<void>): Promise<void> {
  return withStoreLatency(60, 2, async (scene) => {
    for (const server of running(scene.bad)) server.kill("fault");
    for (const region of scene.healthy)
      scene.arrive("backlog", region, 10, (n) => write(scene, region, n, SHARED_KEY));
    await pause(scene.world, downMs);
    scene.cluster.boot(scene.bad);
    const { processHeartbeatMs } = scene.world.limits;
    assert.ok(await within(scene, processHeartbeatMs, () => backingOff(scene).length === 1));
    await body(scene);
  });
}

test("of two servers that restart together, one backs off only for the catch-up", () =>
  duringCatchUp(6_000, async (scene) => {
    const { backoffMsMin } = scene.world.limits;
    const first = running(scene.bad).find(({ replica }) => !replica.isBackingOff());
    assert.equal(backingOff(scene)[0].replica.report().serversConflict, false);
    const ownHeartbeats = () => first.replica.report().processes.at(-1).beat;
    assert.ok(await within(scene, 1_000, () => ownHeartbeats() > 1), "its heartbeat advances");
    assert.ok(await within(scene, backoffMsMin / 2, () => running(scene.bad).every(isReady)));
  }));

test("a server takes over a long catch-up from one that dies", () =>
  duringCatchUp(20_000, async (scene) => {
    const [server] = backingOff(scene);
    for (const other of running(scene.bad)) if (other !== server) other.kill("fault");
    scene.isOver = true;
    const { backoffIdleMs } = scene.world.limits;
    assert.ok(await within(scene, backoffIdleMs + 1_500, () => !server.replica.isBackingOff()));
    assert.ok(await within(scene, 10_000, () => isReady(server)));
  }));

test("a catch-up fails no write of a peer that reaches only the server that backs off", () =>
  duringCatchUp(20_000, async (scene) => {
    const [server] = backingOff(scene);
    for (const other of running(scene.bad)) other.replica.handle = server.replica.handle;
    const [lost, survivor] = scene.healthy;
    for (const each of running(lost)) each.kill("stopped");
    await assertWritesSucceed(scene, 5_000, survivor);
  }));

test("a server takes over a catch-up from a live one that reaches no peer", () =>
  duringCatchUp(20_000, async (scene) => {
    const [server] = backingOff(scene);
    const other = running(scene.bad).find((each) => each !== server);
    other.replica.handle = server.replica.handle;
    other.replica.header = () => {
      throw new PeerUnreachable("no route");
    };
    const { backoffIdleMs } = scene.world.limits;
    // The other server first executes the pages that it has, and the wait counts from the last one.
    assert.ok(await within(scene, backoffIdleMs, () => !other.replica.report().quorum));
    const executed = () => server.replica.report().executed;
    for (let seen = -1; seen !== executed(); await within(scene, 1_000, () => seen !== executed()))
      seen = executed();
    assert.ok(await within(scene, backoffIdleMs + 1_000, () => !server.replica.isBackingOff()));
    // The servers may not conflict again by themselves, and only a conflict could make it yield.
    for (const each of [server, other]) void rewriteHeartbeats(scene, each, 1_500);
    assert.ok(await within(scene, backoffIdleMs, () => isReady(server)), "it does not yield again");
  }));

test("an idle server on a slow store keeps its quorum", () =>
  withStoreLatency(500, 1, async (scene) => {
    scene.isOver = true;
    assert.ok(!(await within(scene, 30_000, () => !running(scene.bad)[0].replica.report().quorum)));
  }));
