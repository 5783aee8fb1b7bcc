/**
 * Files that commands read, as editors save them: sent as they were meant, or refused with nothing
 * sent.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { runCli, startStub } from "./api-stub.ts";

const folder = mkdtempSync(join(tmpdir(), "epoxy-saved-"));
const stub = await startStub(() => ({ status: 200, body: { generation: 1 } }));
after(async () => {
  await stub.close();
  rmSync(folder, { recursive: true });
});

async function run(
  args: readonly string[],
  files: Record<string, string | Uint8Array>,
  env: Record<string, string> = {},
) {
  for (const [name, saved] of Object.entries(files)) writeFileSync(join(folder, name), saved);
  stub.seen.length = 0;
  const paths = args.map((each) => (each in files ? join(folder, each) : each));
  return {
    ...(await runCli(paths, { env: { EPOXY_API: stub.url, ...env } })),
    sent: [...stub.seen],
  };
}

const members = { replicas: [{ name: "café", peerUrl: "http://a:1", apiUrl: "http://a:2" }] };

test("members set takes a file with a byte-order mark, and a token file in UTF-16", async () => {
  const files = {
    "m.json": `\ufeff${JSON.stringify(members)}\r\n`,
    token: Buffer.from("\ufefft0ken\r\n", "utf16le"),
  };
  const { code, stderr, sent } = await run(
    ["members", "set", "m.json", "--token-file", "token"],
    files,
    { EPOXY_ENDPOINT: "http://b" },
  );
  assert.equal(code, 0, stderr);
  assert.deepEqual(JSON.parse(sent[0]?.body ?? ""), members);
  assert.equal(sent[0]?.headers.authorization, "Bearer t0ken");
  assert.match(stderr, /^epoxy: nothing reads the variable EPOXY_ENDPOINT$/m);
});

test("txn rejects a file in a Windows code page, and sends nothing", async () => {
  const text = '{"commands":[{"kind":"set","key":"k","value":"café"}]}';
  const { code, stderr, sent } = await run(["txn", "t.json"], {
    "t.json": Buffer.from(text, "latin1"),
  });
  assert.deepEqual([code, sent], [2, []]);
  assert.match(stderr, /t\.json: line 1, column 50: it is not saved as UTF-8/);
});
