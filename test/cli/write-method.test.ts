/** `--write-method` and its variable. The Consul gateway takes its options from the same code. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runCli, startStub } from "./api-stub.ts";

test("--write-method and EPOXY_WRITE_METHOD choose the method, and the flag wins", async (t) => {
  const results = [{ ok: true, version: 1 }];
  const stub = await startStub(() => ({ status: 200, body: { instance: "1.7", results } }));
  t.after(() => stub.close());
  const put = (method: string, ...flags: string[]) =>
    runCli(["--api", stub.url, "put", "k", "v", ...flags], { env: { EPOXY_WRITE_METHOD: method } });
  await put("");
  await put("", "--write-method", "POST");
  await put("POST");
  await put("POST", "--write-method", "PUT");
  const { code, stderr } = await put("post");
  assert.deepEqual([code, /take PUT or POST, not "post"/.test(stderr)], [2, true]);
  assert.deepEqual(
    stub.seen.map(({ method }) => method),
    ["PUT", "POST", "POST", "PUT"],
  );
});
