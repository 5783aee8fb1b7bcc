/**
 * Five datacenters want the same keys: each key has one winner, and three datacenters decide
 * without the other two.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command, Key } from "../../protocol/types.ts";
import { bytes, formed, kindOf, type MemoryCluster } from "../support/virtual-cluster.ts";

const keysEach = 30;

async function race(
  cluster: MemoryCluster,
  name: string,
  datacenters: readonly number[],
): Promise<void> {
  await Promise.all(
    Array.from({ length: keysEach }, async (_, i) => {
      const key = `${name}/${i}`;
      const claim = (datacenter: number): Command => ({
        kind: "checkAndSet",
        key: key as Key,
        expect: { kind: "oneOf", values: [null] },
        newValue: bytes(`datacenter ${datacenter}`),
      });
      const claims = await Promise.all(
        datacenters.map(async (datacenter) => ({
          datacenter,
          outcome: (await cluster.propose(datacenter, claim(datacenter))).outcome,
        })),
      );
      const winners = claims
        .filter(({ outcome }) => kindOf(outcome) === "written")
        .map(({ datacenter }) => `datacenter ${datacenter}`);
      assert.equal(winners.length, 1, `${key} has ${winners.length} winners`);
      assert.deepEqual(
        await Promise.all(datacenters.map((datacenter) => cluster.read(datacenter, key))),
        datacenters.map(() => winners[0]),
      );
    }),
  );
}

test("racing writes have one winner for each key, with five voters and with two of them partitioned", async (t) => {
  const cluster = await formed(t, { datacenters: 5 });
  await race(cluster, "five", [1, 2, 3, 4, 5]);
  for (const datacenter of [4, 5]) cluster.isolate(datacenter);
  await race(cluster, "three of five", [1, 2, 3]);
});
