/** A usage error says how to correct the command, and nothing is sent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runCli, startStub } from "./api-stub.ts";

const cases: readonly (readonly [string, RegExp])[] = [
  ["get k --max-age 5000", /--max-age must be a number of seconds from 0 to 3600, not "5000"/],
  ["get k --timeout 5s", /--timeout must be a number of seconds/],
  ["put k v --ttl 10s", /--ttl must be a number of seconds from 2 to 604800, not "10s"/],
  ["lock --wait 1m k true", /--wait must be a number of seconds/],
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
