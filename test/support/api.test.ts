import assert from "node:assert/strict";
import { test } from "node:test";
import { apiAt, untilServing } from "./api.ts";

/** An API that responds with a 503 for each of `codes`, and then with a value. */
function failingWith(...codes: string[]) {
  return apiAt("http://epoxy.test", async () => {
    const code = codes.shift();
    return {
      headers: {},
      ms: 0,
      ...(code
        ? { status: 503, text: JSON.stringify({ error: { code } }) }
        : { status: 200, text: "v" }),
    };
  });
}

test("a read fails on noQuorum by default", async () => {
  await assert.rejects(failingWith("noQuorum").value("k"), /503 .*noQuorum/);
});

test("untilServing retries noQuorum and notReady", async () => {
  const api = failingWith("notReady", "noQuorum");
  await untilServing(api);
  assert.equal(await api.value("k"), "v");
});
