/**
 * `node --import tsx test/deploy/install/upgrade.ts [COMMIT [STORE [SERVERS [LEARNERS]]]]`, in the
 * release step `upgrade`: a rolling upgrade of a real earlier build, by default the first release
 * on Redis, with three voters and no learner. With several servers in a datacenter, both builds
 * serve from one store for a while. Every process is restarted from this build, back from the
 * earlier one, and from this one again. Then the cluster gets the newest format and a lock.
 * Meanwhile programs with the earlier client library and with this one read and write at every
 * datacenter: no request may fail, no acknowledged write may be lost, and `epoxy verify` must find
 * no difference. From 0.2.0 on, both libraries also hold and await ordered locks. From 0.5.0 on, a
 * datacenter joins and leaves under each build, and its addition begins before each upgrade.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { type Client, createClient } from "../../../epoxy-client/src/client.ts";
import { defaultFormats } from "../../../protocol/format.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { findRedis, findTemporal } from "../../../scripts/tools.mjs";
import { bodyOf } from "../../support/api.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { builtAt, clientOf, isAtLeast } from "./releases.ts";
import { startLocks } from "./upgrade-locks.ts";
import { beginAddition, untilCoordinatorResponds } from "./upgrade-members.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
/** What an installed package has, beside those that it depends on. */
const installed = ["package.json", "cli/epoxy.mjs", "scripts/build.mjs", "dist", "deploy"];
const keysEach = 5;

const [commit = "45021fa", store, servers, learnerCount] = process.argv.slice(2);
const voters = [1, 2, 3];
const learners = Array.from({ length: Number(learnerCount ?? 0) }, (_, i) => voters.length + 1 + i);
const datacenters = [...voters, ...learners];
const folder = mkdtempSync(join(tmpdir(), "epoxy-upgrade-"));
const place = join(folder, "installed");
const program = join(place, "cli", "epoxy.mjs");
let cluster: TestCluster | null = null;
try {
  const earlier = builtAt(commit);
  if (commit === "cb59a565") await assertModulesDoNotMix(earlier);
  install(earlier);
  cluster = await startCluster({
    program,
    data: join(folder, "data"),
    store,
    servers: servers && Number(servers),
    learners: learnerCount && learners.length,
    env: withRedisOnPath(),
  });
  for (const learner of learners) await untilReady(cluster, learner, 1);
  const libraries = [createClient, (await import(clientOf(earlier))).createClient];
  const load = startLoad(cluster, libraries);
  const locks = isAtLeast(commit, "35da3269") ? await startLocks(load.clients) : null;
  await locks?.progress();
  let lastId = datacenters.length;
  const changesMembers = isAtLeast(commit, "88728a75");
  const begin = () => (changesMembers ? beginAddition(cluster, program, ++lastId) : null);
  // The learners are upgraded last, and then first, since an operator may choose either order.
  for (const [name, from, order] of [
    ["this build", root, datacenters],
    [commit, earlier, datacenters],
    ["this build", root, [...learners, ...voters]],
  ] as const) {
    const isRollback = from === earlier;
    // A rollback finds the coordinator busy in the runs with learners, and idle in the others.
    let finishAddition = isRollback && learners.length === 0 ? null : await begin();
    install(from);
    for (const datacenter of order) {
      await restart(cluster, datacenter, load.answered);
      await locks?.progress();
    }
    console.log(`all processes are of ${name}: ${load.answered()} requests so far`);
    if (isRollback && finishAddition === null && changesMembers)
      await untilCoordinatorResponds(cluster);
    finishAddition ??= await begin();
    await finishAddition?.({ isRollback });
    await locks?.progress();
  }
  const { api } = cluster;
  await eventually("the cluster has the newest format", hangTimeoutMs, async () => {
    const upgraded = await api(1).request("POST", "/v1/cluster/upgrade", {
      headers: { "epoxy-timeout-ms": "30000" },
    });
    return (
      upgraded.status === 200 &&
      bodyOf<{ format: number }>(upgraded, 200).format === defaultFormats.newest
    );
  });
  const client = createClient({ endpoints: [api(2).url] });
  await client.lock("a lock", {}, async ({ isSure }) => assert.ok(isSure()));
  await client.close();
  await locks?.progress();
  const turns = (await locks?.stop()) ?? 0;
  const written = await load.stop();
  for (const [key, value] of written)
    for (const datacenter of datacenters)
      assert.equal(await api(datacenter).value(key), value, `${key} at dc-${datacenter}`);
  for (const datacenter of datacenters) {
    const { entries } = bodyOf(
      await api(datacenter).request("GET", "/v1/kv?prefix=upgrade/&read=linearizable"),
      200,
    );
    assert.deepEqual(
      entries.map(({ key }) => key),
      [...written.keys()].sort(),
      `the list at dc-${datacenter}`,
    );
  }
  const verify = [program, "verify", "--api", api(1).url];
  const { stdout } = await promisify(execFile)(process.execPath, verify);
  assert.deepEqual(
    /records checked in (.*): no differences/.exec(stdout)?.[1].split(", ").sort(),
    datacenters.map((datacenter) => `dc-${datacenter}`),
    stdout,
  );
  console.log(`epoxy verify: ${stdout.trim()}`);
  console.log(
    `format ${defaultFormats.newest} and a lock; ${load.answered()} requests and ${turns} turns at an ordered lock succeeded, and none failed`,
  );
  reportCounts({ requests: load.answered(), locks: turns });
} finally {
  await cluster?.end();
  if (process.env["EPOXY_TEST_KEEP"] === undefined)
    rmSync(folder, { recursive: true, force: true });
}

/**
 * The first releases look only for `redis-server` on PATH, while the set-up may have put Valkey
 * into its cache.
 */
function withRedisOnPath(): Record<string, string> {
  symlinkSync(findRedis(), join(folder, "redis-server"));
  return { PATH: `${folder}${delimiter}${process.env["PATH"]}`, TEMPORAL_CLI: findTemporal() };
}

/** 0.4.0 does not notice that its package was replaced before it loaded its PostgreSQL store. */
async function assertModulesDoNotMix(earlier: string): Promise<void> {
  install(earlier);
  const { openStore } = await import(join(place, "dist/server/store/open.js"));
  install(root);
  await assert.rejects(openStore({ url: "postgres://127.0.0.1:1/epoxy" }), SyntaxError);
}

/** Replaces the package under running processes, as npm does. */
function install(from: string): void {
  const next = join(folder, "next");
  for (const name of installed) cpSync(join(from, name), join(next, name), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(next, "node_modules"));
  if (existsSync(place)) renameSync(place, join(folder, `before-${Date.now()}`));
  renameSync(next, place);
}

/**
 * SIGTERM to its worker and server; `epoxy dev` starts them again, from what is installed by then.
 */
async function restart(
  cluster: TestCluster,
  datacenter: number,
  answered: () => number,
): Promise<void> {
  const { pids } = cluster;
  const { length } = pids(datacenter, "worker", "server");
  const [first, ...others] = pids(datacenter, "server");
  for (const old of [[first, ...pids(datacenter, "worker")], ...others.map((pid) => [pid])]) {
    for (const pid of old) process.kill(pid, "SIGTERM");
    await eventually(`dc-${datacenter} has new processes`, hangTimeoutMs, () => {
      const now = pids(datacenter, "worker", "server");
      return now.length === length && now.every((pid) => !old.includes(pid));
    });
    for (let server = 1; server <= 1 + others.length; server++)
      await untilReady(cluster, datacenter, server);
    const before = answered();
    await eventually(
      "the builds serve side by side",
      hangTimeoutMs,
      () => (others.length === 0 && learners.length === 0) || answered() > before + 300,
    );
  }
}

/** A learner is never ready for writes. */
function untilReady({ api }: TestCluster, datacenter: number, server: number) {
  const path = learners.includes(datacenter) ? "/readyz?for=reads" : "/readyz";
  return eventually(`server ${server} of dc-${datacenter} is ready`, hangTimeoutMs, () =>
    api(datacenter, server).isReady(path),
  );
}

/**
 * At each datacenter one program with each of these client libraries. Those at a learner read from
 * it, and write at the voters.
 */
function startLoad({ api }: TestCluster, libraries: readonly (typeof createClient)[]) {
  const written = new Map<string, string>();
  const clients: Client[] = [];
  let responded = 0;
  let isOver = false;
  const programs = datacenters.flatMap((datacenter) =>
    libraries.map(async (create, library) => {
      const endpoints = [0, 1, 2].map((i) => api(((datacenter - 1 + i) % 3) + 1).url);
      const atLearner = learners.includes(datacenter) && {
        endpoints: [api(datacenter).url, ...endpoints],
        readFromLearners: true,
      };
      const client = create({ endpoints, timeoutMs: 20_000, triesMax: 50, ...atLearner });
      clients.push(client);
      for (let i = 0; !isOver; i++, responded++) {
        const key = `upgrade/${datacenter}/${library}/${i % keysEach}`;
        if (i % 30 === 2) await client.list({ prefix: `upgrade/${datacenter}/` });
        else if (i % 3 === 2) await client.get(key);
        else if (i % 7 === 3) {
          await client.delete(key);
          written.delete(key);
        } else {
          await client.put(key, `${i}`);
          written.set(key, `${i}`);
        }
        await sleep(20);
      }
      await client.close();
    }),
  );
  const all = Promise.all(programs);
  // `stop` reports what failed.
  all.catch(() => undefined);
  return {
    clients,
    answered: () => responded,
    async stop(): Promise<ReadonlyMap<string, string>> {
      isOver = true;
      await all;
      return written;
    },
  };
}
