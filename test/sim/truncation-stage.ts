/** A simulated cluster whose log has a small bound, and the steps that its schedules share. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { running } from "../../sim/datacenter.ts";
import { play } from "./stage.ts";

export const BOUND = 40_000;
const LIMITS = {
  logBytesMax: BOUND,
  logLagMs: 1_500,
  keepDecidedMs: 2_000,
  leftBehindMs: 1_000,
  pruneGapMax: 16,
  prunePage: 4,
  progressEveryMs: 200,
};
/** With these, about 18 writes reach the bound. */
const VALUE = new Uint8Array(2_000);
const WRITE_EVERY_MS = 200;

export function story(name, tell, { limits = {}, ...options } = {}) {
  test(name, () =>
    play(name, (stage) => tell({ ...stage, ...toolsOf(stage) }), { ...LIMITS, ...limits }, options),
  );
}

function toolsOf({ cluster, datacenter, ledger, pass, read, replica, isolate }) {
  let acknowledged = 0;
  const mirror = (number) => ledger.mirrors.get(number);
  const put = async (at, key = "k") => {
    const commands = [
      { kind: "set", key: `${key}${at}`, value: VALUE },
      { kind: "add", key: "count", delta: 1n },
    ];
    await replica(at).propose({ commands, idempotencyKey: null, timeoutMs: 10_000 });
    acknowledged++;
  };
  /** @returns the most instances that each datacenter stored meanwhile */
  const write = async (count, writers = [1, 2]) => {
    const writes = [];
    const most = {};
    for (let i = 0; i < count; i++) {
      writes.push(put(writers[i % writers.length], `k${i % 4}`));
      await pass(WRITE_EVERY_MS);
      for (const [number, { instances }] of ledger.mirrors)
        most[number] = Math.max(most[number] ?? 0, instances.size);
    }
    await Promise.all(writes);
    return most;
  };
  const until = async (what, isTrue, withinMs = 60_000) => {
    for (let ms = 0; !(await isTrue()); ms += 20)
      await (ms < withinMs ? pass(20) : assert.fail(`never: ${what}`));
  };
  return {
    mirror,
    put,
    write,
    until,
    /** Its present servers refuse the requests that match. @returns a function that ends this */
    refuse(number, matches) {
      const server = replica(number);
      const { handle } = server;
      server.handle = async (envelope) => {
        if (!envelope.requests.some((request) => matches(request, envelope.header)))
          return handle(envelope);
        const replies = envelope.requests.map(() => ({
          kind: "refused",
          code: "notReady",
          message: "stalled",
        }));
        return { ...(await handle({ ...envelope, requests: [] })), replies };
      };
      return () => Object.assign(server, { handle });
    },
    async leaveBehind(...numbers) {
      for (const number of numbers) await put(number);
      await pass(1_000);
      for (const number of numbers) isolate(number);
      await write(50);
      await pass(4_000);
    },
    /**
     * Limits the bandwidth, because the transfer from a nearby source could end between two polls.
     */
    async untilMidTransfer(number) {
      cluster.network.limitBandwidth(datacenter(number), 50);
      // The old keys outlast the start of a resync, so they are no sign of a transfer.
      await until("the old data is gone", () => !mirror(number).keys.has("k01"));
      await until(
        "the transfer is under way",
        () => mirror(number).progress === null && mirror(number).keys.has("k01"),
      );
    },
    /** Each of these serves, and has every acknowledged write exactly once. */
    async serves(...numbers) {
      const isReady = (number) =>
        replica(number).report().problems.length === 0 && !replica(number).report().frozen;
      await until(`${numbers} serve`, () => numbers.every(isReady));
      for (const number of numbers) {
        await put(number);
        assert.equal((await read(number, "count")).version, acknowledged);
      }
    },
    restart(number) {
      for (const process of running(datacenter(number), "any")) process.kill("restart");
      cluster.boot(datacenter(number));
    },
  };
}

export const resyncs = (world) => world.coverage.counts().get("snapshot: restarted") ?? 0;
