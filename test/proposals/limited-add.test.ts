/**
 * Adds with limits from several datacenters at once, and in clusters that do not know them:
 * spec/KEYS.md.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command, Key } from "../../protocol/types.ts";
import { formed } from "../support/virtual-cluster.ts";

const take: Command = { kind: "addWithin", key: "n" as Key, delta: 1n, min: 0n, max: 10n };

test("of thirty concurrent adds, as many succeed as the limit allows, each with a sum of its own", async (t) => {
  const cluster = await formed(t);
  const pending = Array.from({ length: 30 }, (_, i) =>
    cluster
      .replica((i % 3) + 1)
      .propose({ commands: [take], idempotencyKey: null, timeoutMs: 60_000 }),
  );
  const results = (await Promise.all(pending)).flatMap(({ outcome }) =>
    outcome.kind === "results" ? outcome.results : [],
  );
  const sums = results.flatMap((result) =>
    result.kind === "value" ? [Number(Buffer.from(result.value ?? []).toString())] : [],
  );
  assert.deepEqual(
    sums.sort((a, b) => a - b),
    Array.from({ length: 10 }, (_, i) => i + 1),
  );
  const refused = results.filter((result) => result.kind === "expectedValueDoesNotMatch");
  assert.deepEqual(
    refused.map(({ current }) => Buffer.from(current ?? []).toString()),
    Array(20).fill("10"),
  );
});
