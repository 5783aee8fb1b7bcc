/** Tombstone purging over days of virtual time: schedules of spec/TOMBSTONES.md. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { covers } from "../../protocol/frontier.ts";
import type { Command, Key } from "../../protocol/types.ts";
import { running } from "../../sim/datacenter.ts";
import { type Stage as Base, play as playAny } from "./stage.ts";

const HOUR_MS = 3_600_000;
const KEY = "k" as Key;
const LIMITS = { bucketsEveryMs: 300, purgeEveryMs: 300, countCheckMs: 300, purgeDayHours: 4 };

type Stage = Base & {
  /** The version after the write. */
  readonly write: (datacenter: number, value: string | null) => Promise<number>;
  readonly day: () => number;
  /**
   * Advances time until all replicas have begun this many more purge days, and a little longer for
   * the purge itself.
   */
  readonly days: (count: number) => Promise<void>;
  /** Where the key has a record. */
  readonly recordedAt: () => readonly number[];
};

const write = (value: string | null): Command => ({
  kind: "set",
  key: KEY,
  value: value === null ? null : new TextEncoder().encode(value),
});

const play = (name: string, story: (stage: Stage) => Promise<void>) =>
  playAny(
    name,
    async (base) => {
      const { ledger, pass, replica } = base;
      const pastHour = async () => {
        // Advance only the wall clocks, because simulating hours would take too long.
        for (const datacenter of base.cluster.datacenters) datacenter.wallSkewMs += HOUR_MS;
        await pass(1_500);
      };
      const stage: Stage = {
        ...base,
        async write(datacenter, value) {
          const { outcome } = await replica(datacenter).propose({
            commands: [write(value)],
            idempotencyKey: null,
            timeoutMs: 5_000,
          });
          const result = outcome.kind === "results" ? outcome.results[0] : undefined;
          return result?.kind === "written"
            ? result.version
            : assert.fail(`not written: ${outcome.kind}`);
        },
        day: () => ledger.day,
        async days(count) {
          for (const goal = ledger.day + count; ledger.day < goal; ) await pastHour();
          await pass(3_000);
        },
        recordedAt: () =>
          base
            .mirrors()
            .flatMap(({ datacenter }) =>
              datacenter.disk.records.has(`v:${KEY}`) ? [datacenter.number] : [],
            ),
      };
      await replica(1).upgradeFormat({
        timeoutMs: 10_000,
        check: async () => {},
        enablePurging: true,
      });
      await pass(2_000);
      await stage.days(1);
      await story(stage);
    },
    LIMITS,
  );

test("a tombstone is purged on the day after the next, and the key's next version is higher", () =>
  play("forgotten", async (stage) => {
    for (let i = 0; i < 5; i++) await stage.write(1, "x");
    assert.equal(await stage.write(2, null), 6);
    await stage.days(1);
    assert.deepEqual(stage.recordedAt(), [1, 2, 3]);
    assert.equal((await stage.read(3, KEY)).version, 6);
    await stage.days(1);
    assert.deepEqual(stage.recordedAt(), []);
    assert.deepEqual(await stage.read(3, KEY), { value: null, version: 0 });
    assert.equal(await stage.write(3, "y"), 7);
    const purges = [...stage.ledger.initial.values()].filter(
      ({ payload }) => payload.entries[0]?.commands[0]?.kind === "forget",
    );
    assert.deepEqual(
      purges.map(({ payload }) => [payload.seq, payload.entries.length]),
      [[Number.MAX_SAFE_INTEGER, 2]],
    );
  }));

test("closing a backlog of 100 hours advances the purge day by at most one", () =>
  play("catching up", async (stage) => {
    for (const datacenter of stage.cluster.datacenters) datacenter.wallSkewMs += 100 * HOUR_MS;
    await stage.write(1, "x");
    await stage.write(1, null);
    const day = stage.day();
    // All these hours are closed by then.
    await stage.pass(60_000);
    assert.ok(stage.day() <= day + 1, `${stage.day() - day} days`);
    await stage.days(3);
    assert.deepEqual(stage.recordedAt(), []);
  }));

test("purge days keep advancing after the clocks were briefly a year ahead", () =>
  play("clocks ahead", async (stage) => {
    const turnClocks = (hours: number) => {
      for (const datacenter of stage.cluster.datacenters) datacenter.wallSkewMs += hours * HOUR_MS;
    };
    turnClocks(365 * 24);
    // Long enough to close the hours of a purge day, so that one is due.
    await stage.pass(10_000);
    turnClocks(-365 * 24);
    const day = stage.day();
    // The clocks must first reach the hours that were closed early.
    for (let hour = 0; hour < 60; hour++) {
      turnClocks(1);
      await stage.pass(1_000);
    }
    assert.ok(stage.day() >= day + 2, `${stage.day() - day} days`);
  }));

test("the floor rises by a bounded number a day, and keys with higher versions wait", () =>
  play("floor", async (stage) => {
    stage.world.limits.floorRiseMax = 4;
    for (let i = 0; i < 5; i++) await stage.write(1, "x");
    await stage.write(1, null);
    await stage.days(2);
    assert.deepEqual(stage.recordedAt(), [1, 2, 3]);
    await stage.days(1);
    assert.deepEqual(stage.recordedAt(), []);
  }));

test("nothing is purged while the owner of a write is unreachable, and the write has a new version", () =>
  play("away", async (stage) => {
    await stage.write(1, "x");
    await stage.write(1, null);
    await stage.days(1);
    stage.isolate(3);
    // The write names today's floor, and reaches nobody.
    const late = stage
      .replica(3)
      .propose({ commands: [write("late")], idempotencyKey: null, timeoutMs: 600_000 });
    await stage.pass(500);
    await stage.days(2);
    assert.deepEqual(stage.recordedAt(), [1, 2, 3]);
    stage.cluster.network.healAll();
    const { outcome } = await late;
    assert.deepEqual(outcome, { kind: "results", results: [{ kind: "written", version: 3 }] });
    await stage.days(2);
    assert.deepEqual(stage.recordedAt(), [1, 2, 3]);
    assert.deepEqual(await stage.read(1, KEY), {
      value: new TextEncoder().encode("late"),
      version: 3,
    });
  }));

test("a write that became a Nop names the floor of the day on which it is proposed again", () =>
  play("nop", async (stage) => {
    await stage.write(1, "x");
    await stage.write(1, null);
    await stage.days(1);
    const day = stage.day();
    // A one-way partition: it receives messages, but its own are lost.
    for (const other of [2, 3])
      stage.cluster.network.partition(stage.datacenter(1), stage.datacenter(other));
    const late = stage
      .replica(1)
      .propose({ commands: [write("late")], idempotencyKey: null, timeoutMs: 600_000 });
    await stage.pass(500);
    const own = [...stage.ledger.initial].find(
      ([, { payload }]) =>
        JSON.stringify(payload).includes(`"day":${day}`) &&
        payload.entries[0]?.commands[0]?.kind === "set",
    );
    assert.ok(own !== undefined);
    await stage.days(1);
    assert.equal((await stage.replica(2).recover(own[0], 10_000)).value, "nop");
    stage.cluster.network.healAll();
    await late;
    const last = [...stage.ledger.initial.values()]
      .filter(({ payload }) => payload.entries[0]?.commands[0]?.kind === "set")
      .at(-1);
    assert.deepEqual(last?.payload.entries.at(-1)?.commands, [
      { kind: "above", version: 2, day: day + 1 },
    ]);
  }));

test("a reader never sees a purged key's old version after version 0", () =>
  play("reads", async (stage) => {
    await stage.write(1, "x");
    await stage.write(2, null);
    const versions: number[] = [];
    let isOver = false;
    const reading = (async () => {
      for (let datacenter = 1; !isOver; datacenter = (datacenter % 3) + 1)
        versions.push((await stage.read(datacenter, KEY)).version);
    })();
    await stage.days(2);
    isOver = true;
    await reading;
    const first = versions.indexOf(0);
    assert.ok(first > 0);
    assert.deepEqual(
      [new Set(versions.slice(0, first)), new Set(versions.slice(first))],
      [new Set([2]), new Set([0])],
    );
  }));

test("tombstones are purged on the next day if the server that began a purge dies", () =>
  play("death", async (stage) => {
    await stage.write(1, "x");
    await stage.write(1, null);
    await stage.days(1);
    // The floor cannot advance during the partition, so the day begins but nothing is purged.
    stage.isolate(3);
    await stage.days(1);
    for (const number of [1, 2])
      for (const process of running(stage.datacenter(number))) process.kill("the story");
    for (const number of [1, 2]) stage.cluster.boot(stage.datacenter(number));
    stage.cluster.network.healAll();
    await stage.pass(5_000);
    assert.deepEqual(stage.recordedAt(), [1, 2, 3]);
    await stage.days(1);
    assert.deepEqual(stage.recordedAt(), []);
    assert.ok(
      stage
        .mirrors()
        .every(
          ({ progress }) =>
            progress !== null &&
            covers(progress.executed, [...stage.ledger.executed.keys()][0] as never),
        ),
    );
  }));
