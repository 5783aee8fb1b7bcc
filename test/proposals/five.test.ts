/** Five datacenters want the same keys: each key has one winner, and three datacenters decide without the other two. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command, Key } from "../../protocol/types.ts";
import { bytes, formed, kindOf, type MemoryCluster } from "../support/virtual-cluster.ts";

const keysEach = 30;

async function race(cluster: MemoryCluster, name: string, sites: readonly number[]): Promise<void> {
  await Promise.all(
    Array.from({ length: keysEach }, async (_, i) => {
      const key = `${name}/${i}`;
      const claim = (site: number): Command => ({
        kind: "checkAndSet",
        key: key as Key,
        expect: { kind: "oneOf", values: [null] },
        newValue: bytes(`site ${site}`),
      });
      const claims = await Promise.all(sites.map(async (site) => ({ site, outcome: (await cluster.propose(site, claim(site))).outcome })));
      const winners = claims.filter(({ outcome }) => kindOf(outcome) === "written").map(({ site }) => `site ${site}`);
      assert.equal(winners.length, 1, `${key} has ${winners.length} winners`);
      assert.deepEqual(
        await Promise.all(sites.map((site) => cluster.read(site, key))),
        sites.map(() => winners[0]),
      );
    }),
  );
}

test("all five want each key at once, then three of them while the other two are away", async (t) => {
  const cluster = await formed(t, { sites: 5 });
  await race(cluster, "five", [1, 2, 3, 4, 5]);
  for (const site of [4, 5]) cluster.isolate(site);
  await race(cluster, "three of five", [1, 2, 3]);
});
