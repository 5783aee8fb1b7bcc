import assert from "node:assert/strict";
import { test } from "node:test";
import { testServer } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

test("a key that is too long is refused without naming a field of the request", async (t) => {
  const { url } = await testServer(t);
  const { code, stderr } = await runCli(["put", "é".repeat(513), "v", "--api", url]);
  assert.equal(code, 2);
  assert.match(stderr, /the name has 1026 bytes, and a key has at most 1024/);
});
