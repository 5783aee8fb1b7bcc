/** Options and JSON fields that have a current and a deprecated name. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { freeUrl, runCli } from "./api-stub.ts";

test("bench takes --clients or --callers, and refuses two different values", async () => {
  // The number is checked before a cluster starts, so the refusal shows that the value arrived.
  for (const given of [
    ["--clients", "0"],
    ["--callers", "0"],
    ["--clients", "0", "--callers", "0"],
  ]) {
    const { code, stderr } = await runCli(["bench", "throughput", ...given]);
    assert.equal(code, 2);
    assert.match(stderr, /--clients must be/);
  }
  const { code, stderr } = await runCli([
    "bench",
    "throughput",
    "--clients",
    "1",
    "--callers",
    "2",
  ]);
  assert.equal(code, 2);
  assert.match(stderr, /--callers is the older name of --clients/);
});

test("doctor --json has each remedy as fix and as mend", async () => {
  const { findings } = JSON.parse(
    (await runCli(["doctor", "--json", "--timeout", "1", "--api", await freeUrl()])).stdout,
  );
  assert.ok(findings.some(({ ok }) => !ok));
  for (const { ok, fix, mend } of findings) {
    assert.equal(fix === null, ok);
    assert.equal(fix, mend);
  }
});
