/**
 * Runs docs/python.md and docs/go.md as they are written, on a restored cluster, with faults and
 * beside the TypeScript client.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { withoutGo, withoutPython } from "../clients/toolchains.ts";
import { blocksOf, checkOutput } from "../support/doc-blocks.ts";
import { type FaultyProxy, startFaultyProxy } from "../support/faulty-proxy.ts";
import { restoredCluster, workFolder } from "./support.ts";

const GUIDES = [
  {
    page: "docs/python.md",
    language: "py",
    command: ".venv/bin/python main.py",
    skip: withoutPython,
  },
  { page: "docs/go.md", language: "go", command: "go run .", skip: withoutGo },
];

/**
 * Loses the response to the first conditional write, whose retry gets 412 unless it has the same
 * idempotency key. Also refuses the first watch. Resolves when the program renews a lease after it
 * has tried to take the lock.
 */
function injectFaults(proxies: readonly FaultyProxy[]): Promise<void> {
  const seen = (request: string) =>
    proxies.flatMap((proxy) => proxy.seen).filter((each) => each.startsWith(request)).length;
  return new Promise((resolve) => {
    for (const proxy of proxies) {
      proxy.fault = (request) => {
        if (request.startsWith("PUT /v1/kv/app") && seen("PUT /v1/kv/app") === 2)
          return "loseResponse";
        return request.startsWith("GET /v1/watch") && seen("GET /v1/watch") === 1 ? 503 : "none";
      };
      proxy.beforeResponse = (request) =>
        request.endsWith("/renew") && seen("GET /v1/kv/report") > 0 && resolve();
    }
  });
}

/**
 * Resolves when the program has sent this many more proposals, which are its attempts to clear the
 * marker.
 */
function nextProposals(proxies: readonly FaultyProxy[], count: number): Promise<void> {
  let left = count;
  return new Promise((resolve) => {
    for (const proxy of proxies)
      proxy.beforeResponse = (request) =>
        request.startsWith("POST /v1/proposals") && --left === 0 && resolve();
  });
}

async function runGuide(
  t: TestContext,
  { page, language, command }: (typeof GUIDES)[number],
): Promise<void> {
  const urls = await restoredCluster(t);
  const first = await startFaultyProxy(t, urls[0]);
  const second = await startFaultyProxy(t, urls[1]);
  const textIn = (wanted: string) =>
    blocksOf(page)
      .flatMap((block) => (block.language === wanted ? block.text : []))
      .join("\n")
      .replaceAll("127.0.0.1:7110", new URL(first.url).host)
      .replaceAll("127.0.0.1:7120", new URL(second.url).host);
  const { folder, run } = workFolder(t);
  await run(textIn("sh"));
  writeFileSync(join(folder, `main.${language}`), textIn(language));

  const renewed = injectFaults([first, second]);
  const client = createClient({ endpoints: urls, timeoutMs: 60_000 });
  try {
    const lock = <T>(work: (held: { token: number }) => Promise<T>) =>
      client.lock("report", { ttlMs: 600_000 }, work);
    const { before, output } = await lock(async ({ token }) => {
      const running = run(command);
      const waits = (until: Promise<void>) =>
        Promise.race([
          until,
          running.then(() => assert.fail("the program did not wait for the lock")),
        ]);
      await waits(renewed);
      // The lock becomes a semaphore with one holder. Its release then leaves the marker, as the
      // death of that holder would.
      const { lease } = await client.get("report", { mustExist: true });
      const slot = {
        kind: "set",
        key: "report/.lock/slot/001",
        value: '{"owner":"other","limit":2}',
        lease,
      } as const;
      await client.txn(
        {
          checks: [],
          commands: [slot, { kind: "set", key: "report", value: "epoxy-semaphore:2" }],
        },
        { mustApply: true },
      );
      await waits(nextProposals([first, second], 2));
      return { before: token, output: running };
    });
    const stdout = await output;
    checkOutput(page, textIn(language), stdout);
    assert.ok(
      second.seen.some((request) => request.startsWith("PUT /v1/kv/app")),
      "the write failed over",
    );
    assert.equal(await client.get("report"), null, "the program released the lock");
    const token = Number(/token (\d+)/.exec(stdout)?.[1]);
    const after = await lock(async (held) => held.token);
    assert.ok(
      2 ** 32 < before && before < token && token < after,
      `fencing tokens: ${[before, token, after]}`,
    );
  } finally {
    await client.close();
  }
}

test("the guides generate a client and use it", { concurrency: true }, async (t) => {
  await Promise.all(
    GUIDES.map((guide) =>
      t.test(guide.page, { skip: guide.skip }, (each) => runGuide(each, guide)),
    ),
  );
});
