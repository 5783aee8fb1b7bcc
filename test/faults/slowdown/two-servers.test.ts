/**
 * When a server assumes starvation (LATENCY 77a): on a busy host whose two servers share the work,
 * and beside a standby.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createStarvationCheck } from "../../../proposals/sync/starvation.ts";
import { type Process, running } from "../../../sim/datacenter.ts";
import { pause } from "../../../sim/world.ts";
import { standaloneContext } from "../../support/standalone-context.ts";
import { SHARED_KEY, TIMEOUT_MS } from "./load.ts";
import { type Scene, withScene } from "./scene.ts";

const CELL = {
  fault: "none",
  regions: ["CA", "VA", "EU"],
  bad: "VA",
  servers: 2,
  seed: 1,
  seconds: 0,
};

function put({ replica }: Process, key: string, timeoutMs = TIMEOUT_MS) {
  const commands = [{ kind: "set", key, value: new Uint8Array(8) }];
  return replica.propose({ commands, idempotencyKey: null, timeoutMs });
}

function makeBusy(servers: readonly Process[]): void {
  for (const { clock } of servers) clock.busyShare = () => 0.9;
}

/** Counts the successes of three clients a region, which use five keys as in the fault campaign. */
function successesOf(servers: number, storeMs: number, { idleMs = 0 } = {}): Promise<number> {
  return withScene("busy host", { ...CELL, servers }, async ({ world, cluster }) => {
    const rng = world.rng.fork("clients");
    let successes = 0;
    let idle = Promise.resolve();
    async function runClient(region, client: number): Promise<void> {
      for (;;) {
        await pause(world, rng.between(0, 40));
        await idle;
        const ready = running(region).filter(({ replica }) => !replica.isBackingOff());
        const server = ready[client % ready.length];
        const key = `hot/${rng.between(0, 4)}`;
        const response = rng.chance(0.4)
          ? server.replica.read(key, "linearizable", 2_000)
          : put(server, key, 2_000);
        await response.then(
          () => successes++,
          () => pause(world, 100),
        );
      }
    }
    for (const region of cluster.datacenters) {
      region.slowStore = { ms: storeMs, untilMs: Number.POSITIVE_INFINITY };
      makeBusy(running(region));
      for (const client of [0, 1, 2]) void runClient(region, client);
    }
    if (idleMs > 0) {
      await pause(world, 10_000);
      idle = pause(world, idleMs);
      await idle;
      successes = 0;
    }
    await pause(world, idleMs > 0 ? 30_000 : 60_000);
    return successes;
  });
}

// On a very slow store, two servers' result swings by up to a quarter from one latency to the next.
for (const latenciesMs of [[150], [255, 260, 265, 270, 275, 280, 285]])
  test(`two busy servers serve about as much as one, on a store of ${latenciesMs.join(", ")} ms`, async (t) => {
    const meanOf = async (servers: number) => {
      let sum = 0;
      for (const storeMs of latenciesMs) sum += await successesOf(servers, storeMs);
      return sum / latenciesMs.length;
    };
    const [one, two] = [await meanOf(1), await meanOf(2)];
    t.diagnostic(`${one} successes with one server, and ${two} with two`);
    assert.ok(one > 400 && two > 0.8 * one);
  });

// A backoff ends early if no other server executes instances (LATENCY 77c).
test("two busy servers do not thrash after a backoff has ended early", async (t) => {
  const idle = { idleMs: 12_000 };
  const [one, two] = [await successesOf(1, 150, idle), await successesOf(2, 150, idle)];
  t.diagnostic(`${one} successes with one server, and ${two} with two`);
  assert.ok(one > 300 && two > 0.7 * one);
});

/**
 * A model of deploy/haproxy/haproxy.cfg. Peers and writes go to the active server, until it fails
 * three checks in a row. That is at first the one with the higher name, which may back off.
 */
function startBalancer({ world, bad }: Scene): { active: Process } {
  const servers = running(bad);
  const balancer = { active: servers[1] };
  const handlers = new Map(servers.map((server) => [server, server.replica.handle]));
  for (const { replica } of servers)
    replica.handle = (envelope) => handlers.get(balancer.active)(envelope);
  void (async () => {
    for (let failed = 0; failed < 3; ) {
      await pause(world, failed === 0 ? 2_000 : 500);
      failed = balancer.active.replica.isBackingOff() ? failed + 1 : 0;
    }
    balancer.active = servers[0];
  })();
  return balancer;
}

/** Slows the store, and returns the requests that arrive until two seconds after its recovery. */
async function slowDown({ world, bad, requests }: Scene, storeMs: number, forMs: number) {
  const earlier = requests.length;
  bad.slowStore = { ms: storeMs, untilMs: world.schedule.nowMs() + forMs };
  await pause(world, forMs + 2_000);
  const arrived = requests.slice(earlier);
  while (arrived.some(({ endMs }) => endMs === null)) await pause(world, 100);
  assert.ok(arrived.length > 50, "requests were measured");
  return arrived;
}

const failedOf = (requests) => requests.filter(({ isOk }) => !isOk);

test("a busy server without conflicts does not back off", () =>
  withScene("idle standby", CELL, async (scene) => {
    const { active } = startBalancer(scene);
    makeBusy(running(scene.bad));
    scene.arrive("own", scene.bad, 40, (n) => put(active, `own/${n % 8}`));
    await pause(scene.world, 6_000);
    // The repetitions meet the standby's heartbeat at different times.
    for (let i = 0; i < 3; i++) assert.equal(failedOf(await slowDown(scene, 120, 2_000)).length, 0);
  }));

/** One region is down, so the survivor needs every vote. The standby serves half of the reads. */
async function startLoadWithRegionDown(scene: Scene): Promise<void> {
  const { world, bad, healthy, arrive } = scene;
  const balancer = startBalancer(scene);
  const [lost, survivor] = healthy;
  for (const server of running(lost)) server.kill("stopped");
  arrive("own", bad, 20, (n) => put(balancer.active, n % 2 === 0 ? `own/${n}` : SHARED_KEY));
  arrive("read", bad, 10, (n) => {
    const ready = running(bad).filter(({ replica }) => !replica.isBackingOff());
    return ready[n % ready.length].replica.read(SHARED_KEY, "linearizable", TIMEOUT_MS);
  });
  arrive("write", survivor, 5, () => put(running(survivor)[0], SHARED_KEY));
  await pause(world, 6_000);
}

// The length of the bursts depends on the schedule, which follows from the scene's name.
test("a busy active server does not back off for the conflicts of a standby's reads", async () => {
  for (const name of ["reading standby", "reading standby 20", "reading standby 42"])
    await withScene(name, CELL, async (scene) => {
      makeBusy(running(scene.bad));
      await startLoadWithRegionDown(scene);
      assert.equal(failedOf(await slowDown(scene, 120, 6_000)).length, 0, name);
    });
});

test("an active server that backs off for its standby costs one failover, and fails no write of a peer", (t) =>
  withScene("failover", CELL, async (scene) => {
    await startLoadWithRegionDown(scene);
    const requests = await slowDown(scene, 300, 6_000);
    const failed = failedOf(requests);
    const slowestMs = Math.max(
      ...requests.filter(({ region }) => region !== scene.bad).map((r) => r.endMs - r.startMs),
    );
    t.diagnostic(`${failed.length} failed, and the peer waited ${Math.round(slowestMs)} ms`);
    assert.ok(failed.every(({ region }) => region === scene.bad));
    // The balancer needs up to 3 s to notice a backoff, which also fails the requests in flight.
    const startsMs = failed.map(({ startMs }) => startMs);
    assert.ok(Math.max(...startsMs) - Math.min(...startsMs) < 5_000);
    assert.ok(slowestMs < 5_000);

    // The server with the lower name is now the active one, and never backs off. The standby may
    // still back off, and then refuses its reads.
    await pause(scene.world, scene.world.limits.backoffMsMin);
    const writes = (await slowDown(scene, 300, 6_000)).filter(({ column }) => column !== "read");
    assert.equal(failedOf(writes).length, 0);
  }));

test("contention is sustained only once it has outlasted a burst of conflicts", async () => {
  const { ctx, at } = standaloneContext();
  const { starvedMin, starvedAfterMs, contendedReadMs, backoffCheckMs } = ctx.limits;
  const { read } = ctx.store;
  ctx.clock.busyShare = () => 0.9;
  ctx.store.inProgress = () => ({ count: starvedMin, retrying: [{ conflicts: 1 }] });
  ctx.store.read = (...given) => {
    at.ms += contendedReadMs;
    return read(...given);
  };
  const isStarving = createStarvationCheck(ctx);
  for (; at.ms < 10 * starvedAfterMs && !isStarving(); at.ms += backoffCheckMs)
    await new Promise(setImmediate);
  assert.ok(at.ms > 2 * starvedAfterMs && at.ms < 3 * starvedAfterMs, `after ${at.ms} ms`);
});
