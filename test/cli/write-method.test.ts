/** `--write-method` and its variable. The Consul gateway takes its options from the same code. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runCli, startStub } from "./api-stub.ts";

async function stage(t) {
  const results = [{ ok: true, version: 1 }];
  const stub = await startStub(() => ({ status: 200, body: { instance: "1.7", results } }));
  t.after(() => stub.close());
  const put = (method: string, ...flags: string[]) =>
    runCli(["--api", stub.url, "put", "k", "v", ...flags], { env: { EPOXY_WRITE_METHOD: method } });
  return { put, methods: () => stub.seen.map(({ method }) => method) };
}

test("a command writes with POST, with or without the flag or its variable", async (t) => {
  const { put, methods } = await stage(t);
  await put("");
  await put("", "--write-method", "POST");
  await put("POST");
  assert.deepEqual(methods(), ["POST", "POST", "POST"]);
});

test("PUT as the write method is a usage error, and nothing is sent", async (t) => {
  const { put, methods } = await stage(t);
  for (const { code, stderr } of [await put("PUT"), await put("", "--write-method", "PUT")])
    assert.deepEqual(
      [code, /take only POST, not "PUT".*remove the setting/.test(stderr)],
      [2, true],
    );
  assert.deepEqual(methods(), []);
});
