/** The calls of the client that send several requests. */

import { applyMove, skippedCount } from "../../admin/bulk/move.ts";
import { markerOf } from "../../epoxy-client/src/locks/lock-keys.ts";
import { codeOf } from "../support/virtual-cluster.ts";
import { TOLD } from "./interleave.ts";
import { DAY_MS, testWindows } from "./keys.ts";

const putWithTtl =
  (optionsOf) =>
  async ({ client, key }) =>
    codeOf(client.put(key, "2", { ttlMs: DAY_MS, ...optionsOf(key) }));

testWindows("put that replaces a TTL", {
  inServer: true,
  clean: { ttlMs: 3_600_000 },
  operate: putWithTtl(() => ({})),
});
testWindows("put with a TTL that creates its key", {
  prepare: ({ client, key }) => client.delete(key),
  operate: putWithTtl(() => ({ ifAbsent: true })),
});
testWindows("put with a TTL that is refused", { operate: putWithTtl(() => ({ ifAbsent: true })) });
testWindows("put with a TTL and an idempotency key that is refused", {
  operate: putWithTtl((key) => ({ ifAbsent: true, idempotencyKey: key })),
});
testWindows("deletePrefix", {
  prepare: ({ client, prefix }) => client.put(`${prefix}from/b`, "1"),
  async operate({ client, prefix }) {
    let result = "done";
    await client.deletePrefix(prefix, { onSkipped: () => (result = TOLD) });
    return result;
  },
});
const retried = putWithTtl((key) => ({ idempotencyKey: key }));
testWindows("put with a TTL that is retried", {
  // The first call releases the replaced lease in the background, which `close` waits for.
  async prepare(fixture) {
    const client = fixture.connect();
    await retried({ ...fixture, client });
    await client.close();
  },
  operate: retried,
});

testWindows("update", {
  operate: async ({ client, key }) =>
    (await client.update(key, (value) => value && `${value}0`)).value,
});
testWindows("update that deletes", {
  operate: async ({ client, key }) =>
    (await client.update(key, (value) => (value === "1" ? null : value))).value,
});

const free = ({ client, key }) => client.delete(key);
const abandoned = ({ client, key }) => client.put(key, markerOf(3));

const reserve = async ({ client, key }) => (await client.reserve(key, "2")).isMine || TOLD;
testWindows("reserve", { prepare: free, operate: reserve });
testWindows("reserve over an abandoned marker", {
  prepare: abandoned,
  clean: { prepare: free },
  operate: reserve,
});

// A move of more than one page has a transaction for each key.
testWindows("a page of a large move", {
  targets: ["from/a", "to/a"],
  async operate({ client, prefix }) {
    const mover = {
      client,
      move: {
        from: `${prefix}from/`,
        to: `${prefix}to/`,
        isPrefix: true,
        isCopy: false,
        ifExists: "skip",
      },
    };
    const report = await applyMove(mover, { skipped: {}, isAtomic: false });
    return skippedCount(report) + report.added === 0 ? "done" : TOLD;
  },
});

for (const [kind, prepare, options] of [
  ["a lock", free, {}],
  ["a lock over an abandoned marker", abandoned, {}],
  ["an ordered lock", free, { ordered: true, waitMs: 300 }],
  ["a semaphore", free, { limit: 2 }],
])
  testWindows(`acquiring and releasing ${kind}`, {
    prepare,
    operate: ({ client, key }) => client.lock(key, { waitMs: 0, ...options }, () => {}),
  });
