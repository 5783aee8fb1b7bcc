/**
 * The short part of `npm run faults -- cost`. Its limits are ratios and bytes, so they hold on a
 * machine of any speed.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { routeTargets } from "./cost/routes.ts";
import { search, type Target } from "./cost/search.ts";

test("no field of a multiplexed read, a lease grant or a search among large deletes costs more than its size explains", async (t) => {
  const names = [
    "GET /v1/kv/{key} in /v1/joined",
    "POST /v1/reads in /v1/joined",
    "POST /v1/leases",
    "GET /v1/deletions",
  ];
  const targets = (await routeTargets(t)).filter(({ name }) => names.includes(name));
  assert.equal(targets.length, names.length);
  for (const target of targets)
    assert.deepEqual((await search(target, true)).findings, [], target.name);
});

test("the search finds quadratic work, and memory that the input does not explain", async () => {
  const findingsOf = async (seed: unknown, work: (input: never) => unknown) => {
    const prepare: Target["prepare"] = async (input) => ({
      inputBytes: JSON.stringify(input).length,
      async run() {
        work(input as never);
        return { outputBytes: 0, kind: "served" };
      },
    });
    return (
      await search({ name: "planted", seeds: [seed], encodingOf: () => "binary", prepare }, true)
    ).findings.join("\n");
  };
  // Spends CPU time rather than steps, so that a fast machine sees it too.
  const spin = (ms: number) => {
    const start = process.cpuUsage();
    const endMs = performance.now() + ms;
    while (
      performance.now() < endMs ||
      Object.values(process.cpuUsage(start)).reduce((a, b) => a + b) < ms * 1_000
    );
  };
  assert.match(
    await findingsOf("a", (text: string) =>
      spin(text.endsWith("ax") ? (text.length / 1_000) ** 2 : 0),
    ),
    /superlinear/,
  );
  assert.equal(
    await findingsOf("a", (text: string) => spin(text.endsWith("ax") ? text.length / 200 : 0)),
    "",
  );
  assert.match(
    await findingsOf([true], (list: unknown[]) =>
      list.map(() => new Array(2 ** 20).fill(0.5).length),
    ),
    /size 64: \d+ MiB/,
  );
});
