/** A follower of the change stream gets what a read of the database would give it. */
import assert from "node:assert/strict";
import { createRng } from "../../sim/random.ts";
import { type CheckFn, id, increment } from "./store-harness.ts";

export function followerTests(check: CheckFn): void {
  for (const othersShare of [0, 0.1, 0.5])
    check(
      `it gets each change once and in order, if another process writes ${100 * othersShare} % of them`,
      async ({ open }) => {
        const [own, other] = [await open(), await open()];
        const rng = createRng(`follower ${othersShare}`);
        const followed = [];
        const readOn = async () => {
          const after = followed.at(-1)?.position ?? "0-0";
          const { changes } = await own.changes(after, 4, 1e6, { isFollowing: true });
          followed.push(...changes);
          return changes.length > 0;
        };
        let slot = 0;
        // They share a key, so some lose a race, and append only in their next run.
        const write = () =>
          (rng.next() < othersShare ? other : own).transact((tx) => {
            increment("shared")(tx);
            if (rng.next() < 0.8) tx.append({ instance: id(1, ++slot), writes: [] });
          });
        for (let round = 0; round < 60; round++) {
          const writes = Promise.all(Array.from({ length: rng.pick([1, 1, 2, 6]) }, write));
          if (rng.next() < 0.7) await writes;
          await Promise.all([writes, readOn()]);
        }
        while (await readOn());
        assert.deepEqual(followed, (await other.changes("0-0", 1_000)).changes);
      },
    );
}
