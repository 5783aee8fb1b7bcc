/**
 * Leases over time, in virtual time: schedules of spec/LEASES.md that need clocks, deaths and lost
 * messages.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command, Expectation, Key, LeaseId } from "../../protocol/types.ts";
import { running, type SimDatacenter, suspend } from "../../sim/datacenter.ts";
import { leaseLeft } from "../../sim/invariants/lease-rules.ts";
import { pause, within } from "../../sim/world.ts";
import { type Stage as Base, play as playAny } from "./stage.ts";

const TTL_MS = 2_000;
/** L3, with the slowest clock. */
const GONE_MS = TTL_MS * 1.01 + 5_000;
const absent: Expectation = { kind: "oneOf", values: [null] };

type Stage = Base & {
  readonly grant: (datacenter: number) => Promise<LeaseId>;
  /** The version, or the kind of another result. */
  readonly attach: (
    datacenter: number,
    lease: LeaseId,
    name: string,
    expect?: Expectation,
  ) => Promise<number | string>;
  /** The executed commands that end a lease: those that took effect, and those that did not. */
  readonly ends: () => { readonly done: number; readonly ineffective: number };
};

const play = (name: string, story: (stage: Stage) => Promise<void>) =>
  playAny(name, (base) =>
    story({
      ...base,
      grant: async (datacenter) =>
        (
          await base
            .replica(datacenter)
            .grantLease({ ttlMs: TTL_MS, idempotencyKey: null, timeoutMs: 5_000 })
        ).lease,
      async attach(datacenter, lease, key, expect = absent) {
        const command: Command = {
          kind: "attach",
          key: key as Key,
          lease,
          expect,
          value: new TextEncoder().encode(lease),
        };
        const { outcome } = await base
          .replica(datacenter)
          .propose({ commands: [command], idempotencyKey: null, timeoutMs: 5_000 });
        const result = outcome.kind === "results" ? outcome.results[0] : undefined;
        return result?.kind === "written" ? result.version : (result?.kind ?? outcome.kind);
      },
      ends() {
        const all = base.executed().filter(({ kind }) => kind === "endLease").length;
        const done = base.ledger.trust.ended.size;
        return { done, ineffective: all - done };
      },
    }),
  );

/** Renews all leases at one datacenter until `stop` is called. */
function renewing(
  { world, replica }: Stage,
  datacenter: number,
  leases: readonly LeaseId[],
): { stop: () => void; lost: number } {
  const state = {
    isOver: false,
    lost: 0,
    stop() {
      state.isOver = true;
    },
  };
  const renew = async (lease: LeaseId) => {
    while (!state.isOver) {
      // A killed process never responds.
      const renewal = replica(datacenter).renewLease({ lease, timeoutMs: TTL_MS / 4 });
      const response = await within(
        world,
        TTL_MS / 4,
        renewal.then((renewed) => renewed !== null),
      ).catch(() => null);
      if (response === false) state.lost++;
      if (response === false) return;
      await pause(world, TTL_MS / 3);
    }
  };
  for (const lease of leases) void renew(lease);
  return state;
}

/** How long it takes until no member has a lease or a key of one. */
async function goneAfter({ world, mirrors, pass }: Stage): Promise<number> {
  const startMs = world.schedule.nowMs();
  const here = () => mirrors().filter(({ datacenter }) => running(datacenter).length > 0);
  while (leaseLeft(here()) !== null) {
    if (world.schedule.nowMs() - startMs > 60_000)
      assert.fail(`after a minute ${leaseLeft(here())}`);
    await pass(50);
  }
  return world.schedule.nowMs() - startMs;
}

test("H4: a voter that was unreachable for long expires no live lease, and hardly tries to", () =>
  play("H4", async (stage) => {
    const leases = await Promise.all(Array.from({ length: 40 }, () => stage.grant(1)));
    const renewals = renewing(stage, 1, leases);
    await stage.pass(3_000);
    stage.isolate(3);
    await stage.pass(30_000);
    stage.cluster.network.healAll();
    await stage.pass(8_000);
    suspend(stage.cluster.datacenters[2] as SimDatacenter, stage.world.schedule.nowMs(), 30_000);
    await stage.pass(40_000);
    assert.deepEqual([stage.ends(), renewals.lost], [{ done: 0, ineffective: 0 }, 0]);
    // Partition all datacenters from each other for ten TTLs.
    for (const datacenter of [1, 2, 3]) stage.isolate(datacenter);
    await stage.pass(10 * TTL_MS);
    stage.cluster.network.healAll();
    await stage.pass(5_000);
    assert.deepEqual([stage.ends(), renewals.lost], [{ done: 0, ineffective: 0 }, 0]);
    renewals.stop();
  }));

test("H5: an expiry that became a Nop, and is proposed again after a renewal, does nothing", () =>
  play("H5", async (stage) => {
    const lease = await stage.grant(1);
    await stage.pass(300);
    stage.isolate(1);
    const ended = stage.replica(1).propose({
      commands: [{ kind: "endLease", lease, renewals: 0 }],
      idempotencyKey: null,
      timeoutMs: 60_000,
    });
    await stage.pass(500);
    const renewals = renewing(stage, 2, [lease]);
    const instances = stage.mirrors().flatMap((mirror) => [...mirror.instances.values()]);
    const undecided =
      instances.find(({ phase }) => phase === "preaccepted") ??
      assert.fail("the end was not proposed");
    assert.equal((await stage.replica(2).recover(undecided.id, 10_000)).value, "nop");
    stage.cluster.network.healAll();
    assert.deepEqual((await ended).outcome, {
      kind: "results",
      results: [{ kind: "leaseRenewed", ttlMs: TTL_MS }],
    });
    await stage.pass(GONE_MS);
    assert.equal(renewals.lost, 0);
    renewals.stop();
  }));

test("H6: a lock passes on when its holder stalls, and the next holder has a higher token", () =>
  play("H6", async (stage) => {
    const first = await stage.grant(1);
    const token = await stage.attach(1, first, "lock");
    await stage.pass(TTL_MS * 2 + 5_000);
    const next = await stage.attach(2, await stage.grant(2), "lock");
    assert.ok(
      typeof token === "number" && typeof next === "number" && next > token,
      `${token}, then ${next}`,
    );
    assert.equal(await stage.replica(1).renewLease({ lease: first, timeoutMs: 1_000 }), null);
  }));

test("H7: a retried grant gets the first lease, which has expired", () =>
  play("H7", async (stage) => {
    const send = (datacenter: number) =>
      stage
        .replica(datacenter)
        .grantLease({ ttlMs: TTL_MS, idempotencyKey: "h7", timeoutMs: 5_000 });
    const first = await send(1);
    await stage.pass(GONE_MS);
    const retried = await send(2);
    assert.deepEqual([retried.lease, retried.ttlMs], [first.lease, first.ttlMs]);
    assert.equal(await stage.replica(2).renewLease({ lease: first.lease, timeoutMs: 1_000 }), null);
  }));

test("H9: a lock whose response was lost is acquired by a retry and released, while its lease lives on", () =>
  play("H9", async (stage) => {
    const lease = await stage.grant(1);
    const renewals = renewing(stage, 1, [lease]);
    const value = new TextEncoder().encode("task");
    const commands: readonly Command[] = [
      { kind: "attach", key: "lock" as Key, lease, expect: absent, value },
    ];
    const send = (datacenter: number) =>
      stage.replica(datacenter).propose({ commands, idempotencyKey: "h9", timeoutMs: 5_000 });
    await send(1);
    const { outcome } = await send(2);
    assert.deepEqual(outcome, { kind: "results", results: [{ kind: "written", version: 1 }] });
    const giveBack: Command = {
      kind: "checkAndSet",
      key: "lock" as Key,
      expect: { kind: "version", version: 1 },
      newValue: null,
    };
    await stage
      .replica(2)
      .propose({ commands: [giveBack], idempotencyKey: null, timeoutMs: 5_000 });
    assert.equal(await stage.attach(3, await stage.grant(3), "lock"), 3);
    renewals.stop();
  }));

test("H12: a lease from before a restore cannot be renewed, and its keys are deleted after its TTL", () =>
  play("H12", async (stage) => {
    const old = "0".repeat(32) as LeaseId;
    const grant: Command = { kind: "grantLease", lease: old, ttlMs: TTL_MS };
    await stage.replica(1).propose({ commands: [grant], idempotencyKey: null, timeoutMs: 5_000 });
    assert.equal(await stage.attach(1, old, "name"), 1);
    assert.equal(await stage.replica(1).renewLease({ lease: old, timeoutMs: 1_000 }), null);
    assert.equal((await stage.read(2, "name")).lease, old);
    const tookMs = await goneAfter(stage);
    assert.ok(tookMs > TTL_MS * 0.9 && tookMs < GONE_MS, `${tookMs} ms`);
  }));

// Recovery finishes the page that is in flight. Only a later page needs another voter to take over,
// for which L3 allows 2 s more.
for (const [pageKeys, keysLeft] of [
  [20, 20],
  [10, 10],
  [5, 20],
  [5, 10],
])
  test(`H13: a voter dies with ${keysLeft} of 20 keys left to delete, in pages of ${pageKeys}`, async () => {
    await play("H13", async (stage) => {
      stage.world.limits.leasedKeysDeletedMax = pageKeys;
      const lease = await stage.grant(1);
      const names = Array.from({ length: 20 }, (_, i) => `name ${i}`);
      assert.deepEqual(
        await Promise.all(names.map((name) => stage.attach(1, lease, name))),
        names.map(() => 1),
      );
      const startMs = stage.world.schedule.nowMs();
      const keysAt = ({ disk }: SimDatacenter) =>
        disk.state.filter((name) => name[0] === "x").length;
      const isTime = (datacenter: SimDatacenter) =>
        !datacenter.disk.records.has(`l:${lease}`) && keysAt(datacenter) <= keysLeft;
      while (!stage.cluster.datacenters.some(isTime)) await stage.pass(1);
      const first = stage.cluster.datacenters.find(isTime) as SimDatacenter;
      assert.ok(keysAt(first) > 0);
      for (const process of running(first, "any")) process.kill("H13");
      await goneAfter(stage);
      const tookMs = stage.world.schedule.nowMs() - startMs;
      assert.ok(tookMs < GONE_MS + (keysLeft > pageKeys ? 2_000 : 0), `${tookMs} ms`);
    });
  });

test("H14: the keys of many holders that die at once are gone in time", () =>
  play("H14", async (stage) => {
    const count = 2_000;
    const commands = Array.from({ length: count }, (_, i): Command[] => {
      const lease =
        `${i.toString(16).padStart(8, "0")}${"1".repeat(18)}${i.toString(16).padStart(6, "0")}` as LeaseId;
      const value = new Uint8Array(1);
      return [
        { kind: "grantLease", lease, ttlMs: TTL_MS },
        { kind: "attach", key: `name ${i}` as Key, lease, expect: null, value },
      ];
    }).flat();
    const groups = Array.from({ length: commands.length / 200 }, (_, i) =>
      commands.slice(200 * i, 200 * (i + 1)),
    );
    await Promise.all(
      groups.map((group) =>
        stage.replica(1).propose({ commands: group, idempotencyKey: null, timeoutMs: 10_000 }),
      ),
    );
    const tookMs = await goneAfter(stage);
    assert.ok(tookMs < GONE_MS + count, `${tookMs} ms`);
    // Other voters may expire the same leases concurrently with a slow one.
    const { done, ineffective } = stage.ends();
    assert.ok(ineffective < done, `${ineffective} ends did nothing`);
  }));

test("L5: a lease outlives a restart of every process and the replacement of every datacenter", () =>
  play("L5", async (stage) => {
    const { cluster } = stage;
    const lease = await stage.grant(1);
    assert.equal(await stage.attach(1, lease, "name"), 1);
    const renewals = [renewing(stage, 1, [lease])];
    for (const datacenter of cluster.datacenters) {
      await stage.pass(1_000);
      for (const process of running(datacenter, "any")) process.kill("restart");
      cluster.boot(datacenter);
    }
    await stage.pass(GONE_MS);
    const reconfigureAt = async (datacenter: number) => {
      const driver = cluster.drive(stage.datacenter(datacenter));
      for (let waited = 0; waited < 60_000 && !driver.settled; waited += 100) await stage.pass(100);
      driver.stopped = true;
      assert.ok(driver.settled);
    };
    // A driver and a holder each need a voter, so the new datacenters vote before the old ones
    // leave.
    for (let i = 0; i < 3; i++)
      cluster.desired.wanted.set(cluster.addDatacenter().number, { voter: true });
    await reconfigureAt(1);
    renewals.push(renewing(stage, 4, [lease]));
    for (const number of [1, 2, 3]) cluster.desired.wanted.delete(number);
    await reconfigureAt(4);
    assert.deepEqual(stage.ledger.chain.at(-1)?.voters, [4, 5, 6]);
    await stage.pass(GONE_MS);
    assert.deepEqual(
      renewals.map(({ lost }) => lost),
      [0, 0],
    );
    assert.equal((await stage.read(5, "name")).lease, lease);
    for (const { stop } of renewals) stop();
  }));
