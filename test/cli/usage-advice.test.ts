/** A usage error says how to correct the command, and nothing is sent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runCli, startStub } from "./api-stub.ts";

const cases: readonly (readonly [string, RegExp])[] = [
  [
    "get k --max-age 5000",
    /--max-age must be a duration from 0 to 3600 seconds, not "5000". Give a shorter one, or add a unit/,
  ],
  ["get k --timeout 5m", /--timeout must be a duration from 0.001 to 60 seconds/],
  [
    "put k v --ttl 8d",
    /--ttl must be a duration from 2 to 604800 seconds, not "8d". Give a shorter one$/m,
  ],
  ["put k v --ttl 1s", /Give a longer one$/m],
  ["put k v --ttl 30m1h", /Put larger units first/],
  ["lock --wait 1M k true", /--wait must be a duration.*add a unit: ms, s, m, h, d or w/],
  ["lab --overhead 2s", /--overhead must be a duration from 0 to 1000 milliseconds/],
  ["bench read --warm-up 2h", /--warm-up must be a duration from 0 to 3600 seconds/],
  ["lock -n 3 k true", /Use --limit HOLDERS/],
  ["lock -n=3 k true", /Use --limit HOLDERS/],
  ["watch config/ ./reload.sh", /epoxy watch PREFIX -- COMMAND/],
];

for (const [words, says] of cases)
  test(`the error of epoxy ${words} says what to type`, async (t) => {
    const stub = await startStub(() => ({ status: 400, body: {} }));
    t.after(() => stub.close());
    const { code, stderr } = await runCli(words.split(" "), { env: { EPOXY_API: stub.url } });
    assert.deepEqual([code, stub.seen], [2, []]);
    assert.match(stderr, says);
  });
