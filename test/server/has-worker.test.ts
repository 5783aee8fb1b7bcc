/** When a server reports that its datacenter has no worker. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { hasWorker } from "../../server/console/has-worker.ts";
import type { AppDeps } from "../../server/http/app-deps.ts";
import { runCli } from "../cli/api-stub.ts";
import { fakeApp, fakeChanges, fakeDeps, fakeReplica, fakeReport } from "./fake-replica.ts";

const heartbeat = (role: string, beat: number) => ({
  name: `${role} 1 on host (abcdef)`,
  build: "test",
  format: 2,
  beat,
});
type Heartbeats = readonly ReturnType<typeof heartbeat>[];
const server = heartbeat("server", 3);
const worker = heartbeat("worker", 1);

/** @param stored null: the store is down */
function depsOf(reported: Heartbeats, stored: Heartbeats | null) {
  const read = async () =>
    stored === null ? Promise.reject(new Error("down")) : [{ processes: stored }];
  const report = fakeReport({ status: "joining", self: null, members: null, processes: reported });
  return {
    replica: fakeReplica({ report: () => report }),
    store: { ...fakeChanges(), read } as AppDeps["store"],
  };
}

const cases: readonly (readonly [string, Heartbeats, Heartbeats | null, boolean | null])[] = [
  ["a worker writes heartbeats", [server, worker], null, true],
  ["a worker has started since the server's last heartbeat", [server], [server, worker], true],
  ["the server has just started", [heartbeat("server", 2)], [], null],
  ["the store is down", [server], null, null],
  ["only the server writes heartbeats", [server], [server], false],
];
for (const [name, reported, stored, expected] of cases)
  test(`${name}: ${expected}`, async () =>
    assert.equal(await hasWorker(fakeDeps(depsOf(reported, stored))), expected));

test("doctor names the missing worker of a datacenter that is in no cluster yet", async (t) => {
  const { app } = fakeApp(depsOf([server], [server]));
  t.after(() => app.close());
  const { stdout } = await runCli([
    "doctor",
    "--api",
    await app.listen({ host: "127.0.0.1", port: 0 }),
  ]);
  assert.match(stdout, /^BAD\tworker\tthis datacenter has no worker$/m);
});
