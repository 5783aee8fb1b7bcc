/**
 * `epoxy list` and its arguments where a real process matters: backpressure of a pipe, and bytes
 * that are not UTF-8.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { launcher } from "../../cli/package-root.ts";
import { startStub } from "./api-stub.ts";

test("list stops fetching pages while its output is not consumed", async (t) => {
  const large = { key: "k", value: "v".repeat(1_000_000), version: 1 };
  const count = 200;
  const stub = await startStub(({ url }) => {
    const number = Number(/cursor=(\d+)/.exec(url)?.[1] ?? 0);
    return {
      status: 200,
      body: { entries: [large], cursor: number + 1 < count ? `${number + 1}` : null },
    };
  });
  const child = spawn(process.execPath, [launcher, "list", "--json", "--api", stub.url], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  t.after(() => stub.close());
  // Backpressure: nothing is consumed yet, so it fetches a few pages and then stops.
  for (let requests = -1; requests !== stub.seen.length; await sleep(500))
    requests = stub.seen.length === 0 ? -1 : stub.seen.length;
  assert.ok(stub.seen.length < 10, `${stub.seen.length} pages were fetched`);
  let bytes = 0;
  for await (const chunk of child.stdout) bytes += chunk.length;
  assert.ok(bytes > count * 1_000_000);
  if (child.exitCode === null) await once(child, "exit");
});

test("an argument that is not UTF-8 is refused: another key or file would be written", {
  skip: process.platform === "linux" ? false : "there is no /proc here",
}, async (t) => {
  const stub = await startStub(() => ({
    status: 200,
    body: { instance: "1.1", results: [{ ok: true, version: 1 }] },
  }));
  t.after(() => stub.close());
  const run = async (words: string) => {
    const child = spawn(
      "bash",
      ["-c", `exec "$0" "$1" ${words} --api ${stub.url}`, process.execPath, launcher],
      { stdio: "ignore" },
    );
    const [code] = (await once(child, "exit")) as [number];
    return code;
  };
  const codes = await Promise.all(
    ["put $'caf\\xe9' x", "backup $'/none/caf\\xe9'", "put $'\\xef\\xbf\\xbd' x"].map(run),
  );
  assert.deepEqual(codes, [2, 2, 0]);
  assert.deepEqual(
    stub.seen.map(({ body }) => JSON.parse(body).commands[0].key),
    ["\ufffd"],
  );
});
