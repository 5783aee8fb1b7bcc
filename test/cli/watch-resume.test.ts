/**
 * The position that `epoxy watch` prints when it fails, with the real client and routes in virtual
 * time.
 */
import assert from "node:assert/strict";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { type Io, withIo } from "../../cli/io.ts";
import { run } from "../../cli/run.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

/** A datacenter whose watches can be cut, and then get this status as from a proxy. */
async function stage(t: TestContext) {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  const streams = new Set<{ destroy(): void }>();
  let status: number | null = null;
  let onOpened = () => {};
  const opened = new Promise<void>((resolve) => {
    onOpened = resolve;
  });
  const { url } = await virtualServer(t, { replica, store }, (app) =>
    app.addHook("onRequest", async (request, reply) => {
      if (!request.url.startsWith("/v1/watch")) return;
      if (status !== null)
        return reply
          .code(status)
          .send({ error: { code: status === 403 ? "forbidden" : "notReady", message: "no" } });
      streams.add(reply.raw);
      onOpened();
    }),
  );
  return {
    client: virtualClient(t, { endpoints: [url] }),
    opened,
    respondWith(next: number | null) {
      status = next;
      for (const stream of streams) stream.destroy();
    },
    async watch(...args: string[]) {
      const stdout = new PassThrough();
      const stderr = new PassThrough();
      const io: Io = {
        stdin: Readable.from([]),
        stdout,
        stderr,
        env: {},
        createClient: (given) => virtualClient(t, given),
      };
      await withIo(io, () => run(["--api", url, "watch", "config/", ...args]));
      return {
        code: io.exitCode,
        stdout: await text(stdout.end()),
        stderr: await text(stderr.end()),
      };
    },
  };
}

for (const [what, status, exitCode, args, keys] of [
  ["an outage before the first change", 503, 4, [], []],
  ["a refusal after a change", 403, 1, [], ["config/seen"]],
  ["an outage of a watch with a command", 503, 4, ["--", "true"], []],
] as const)
  test(`after ${what}, the printed position yields the first missed change`, async (t) => {
    const { client, opened, watch, respondWith } = await stage(t);
    const watching = watch(...args);
    // The command loads its modules in real time, which the virtual clock does not wait for.
    await opened;
    await virtualClock.sleep(1_000);
    for (const key of keys) await client.put(key, "1");
    await virtualClock.sleep(1_000);
    respondWith(status);
    await client.put("config/missed", "1");
    const { code, stderr } = await watching;
    assert.equal(code, exitCode, stderr);
    const [, after] = /Resume with --after (\S+)/.exec(stderr) ?? assert.fail(stderr);
    respondWith(null);
    const { value: first } = await client.watch({ prefix: "config/", after }).next();
    assert.deepEqual([first.event, first.data.key], ["put", "config/missed"]);
  });

test("a watch that never opened prints no position", async (t) => {
  const { watch, respondWith } = await stage(t);
  respondWith(403);
  assert.doesNotMatch((await watch()).stderr, /--after/);
});
