/** The campaign sees what must not be in a log in whatever form a logger gives it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { peerSecret } from "./cluster.ts";
import { wrongIn } from "./logs.ts";

const value = Buffer.from("dc-1.0#7");

for (const [name, logged] of [
  ["a value as text", { value: `${value}` }],
  ["a value as bytes", { commands: [{ value: new Uint8Array(value) }] }],
  ["a value as a buffer", { value }],
  ["a value in base64", { value: value.toString("base64") }],
  ["the secret", { headers: { secret: peerSecret } }],
  [
    "a decision that is refused",
    { msg: "an instance that another replica has decided is decided otherwise here: compare" },
  ],
] as const)
  test(name, () => assert.equal(wrongIn(JSON.stringify(logged)).length, 1));

test("a line as it should be", () => {
  assert.deepEqual(
    wrongIn(
      '{"level":40,"name":"dc-1","instance":"1.1356","route":"/v1/kv/*","msg":"a slow request"}',
    ),
    [],
  );
});
