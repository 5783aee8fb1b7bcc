/**
 * `node --import tsx test/deploy/install/upgrade.ts [COMMIT [STORE [SERVERS [LEARNERS]]]]`, in the
 * release step `upgrade`: a rolling upgrade of a real build, by default the previous release on
 * Redis, with three voters and no learner. With several servers in a datacenter, both builds
 * serve from one store for a while. Every process is restarted from this build, back from the
 * earlier one, and from this one again. Then the cluster gets the newest format.
 * Meanwhile programs with the earlier client library and with this one read and write at every
 * datacenter: no request may fail, no acknowledged write may be lost, and `epoxy verify` must find
 * no difference. The earlier clients in all three languages take locks throughout, and those of
 * this build join them while all servers are new. A datacenter joins and leaves under each build,
 * and its addition begins before each upgrade.
 */

import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Client, createClient } from "../../../epoxy-client/src/client.ts";
import { defaultFormats } from "../../../protocol/format.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { buildDrivers } from "../../faults/clients/driver.ts";
import { bodyOf } from "../../support/api.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { builtAt, clientOf, releases } from "./releases.ts";
import { startLocks } from "./upgrade-locks.ts";
import { assertVerified, beginAddition, untilCoordinatorResponds } from "./upgrade-members.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
/** What an installed package has, beside those that it depends on. */
const installed = ["package.json", "cli/epoxy.mjs", "scripts/build.mjs", "dist", "deploy"];
const keysEach = 5;
/**
 * Between the requests of one program. The full load saturates two cores. A joining datacenter has
 * no machine of its own here, and would need a minute of that only to start its processes.
 */
const pausesMs = { full: 20, slow: 300 };

const [commit = releases.at(-1), store, servers, learnerCount] = process.argv.slice(2);
const voters = [1, 2, 3];
const learners = Array.from({ length: Number(learnerCount ?? 0) }, (_, i) => voters.length + 1 + i);
const datacenters = [...voters, ...learners];
const folder = mkdtempSync(join(tmpdir(), "epoxy-upgrade-"));
const place = join(folder, "installed");
const program = join(place, "cli", "epoxy.mjs");
const endings: (() => unknown)[] = [];
let cluster: TestCluster | null = null;
try {
  const earlier = builtAt(commit);
  // Compiled before the load takes the CPU time.
  const drivers = { old: await buildDrivers(earlier), new: await buildDrivers() };
  install(earlier);
  cluster = await startCluster({
    program,
    data: join(folder, "data"),
    store,
    servers: servers && Number(servers),
    learners: learnerCount && learners.length,
  });
  for (const learner of learners) await untilReady(cluster, learner, 1);
  const libraries = [createClient, (await import(clientOf(earlier))).createClient];
  const load = startLoad(cluster, libraries);
  const locks = await startLocks(
    { after: (end) => endings.push(end) },
    {
      drivers,
      clients: load.clients[1],
      // The first clients prefer a learner, if there is one.
      endpointsOf: (nth) => endpointsAt(cluster, learners[nth] ?? voters[nth]),
    },
  );
  await locks.progress();
  let lastId = datacenters.length;
  const begin = () => beginAddition(cluster, program, ++lastId);
  // The learners are upgraded last, and then first, since an operator may choose either order.
  for (const [name, from, order] of [
    ["this build", root, datacenters],
    [commit, earlier, datacenters],
    ["this build", root, [...learners, ...voters]],
  ] as const) {
    const isRollback = from === earlier;
    // A rollback finds the coordinator busy in the runs with learners, and idle in the others.
    let addition = isRollback && learners.length === 0 ? null : await begin();
    await locks.admitNewClients(false);
    install(from);
    for (const datacenter of order) {
      await restart(cluster, datacenter, load.answered);
      await locks.progress();
    }
    console.log(`all processes are of ${name}: ${load.answered()} requests so far`);
    await locks.admitNewClients(!isRollback);
    if (addition === null) await untilCoordinatorResponds(cluster);
    addition ??= await begin();
    await load.slowDownDuring(() => locks.restDuring(addition.finish));
    await addition.remove();
    const isSameRun = await addition.isInSameRun();
    assert.ok(isRollback || isSameRun, "the coordinator's run did not survive the upgrade");
    console.log(`dc-${lastId} has joined and left, in ${isSameRun ? "the same" : "a new"} run`);
    await locks.progress();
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
  const turns = await locks.stop();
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
  await assertVerified(program, api(1), datacenters);
  console.log(
    `format ${defaultFormats.newest}; ${load.answered()} requests and ${turns} turns at a lock succeeded, and none failed`,
  );
  reportCounts({ requests: load.answered(), locks: turns });
} finally {
  for (const end of endings) await end();
  await cluster?.end();
  if (process.env["EPOXY_TEST_KEEP"] === undefined)
    rmSync(folder, { recursive: true, force: true });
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

/** The datacenter, and then the other voters. */
function endpointsAt({ api }: TestCluster, datacenter: number): string[] {
  const rotated = voters.map((_, i) => ((datacenter - 1 + i) % voters.length) + 1);
  return [...new Set([datacenter, ...rotated])].map((each) => api(each).url);
}

/**
 * At each datacenter one program with each of these client libraries. Those at a learner read from
 * it, and write at the voters.
 */
function startLoad(cluster: TestCluster, libraries: readonly (typeof createClient)[]) {
  const written = new Map<string, string>();
  const clients = libraries.map((): Client[] => []);
  let responded = 0;
  let isOver = false;
  let pauseMs = pausesMs.full;
  const programs = datacenters.flatMap((datacenter) =>
    libraries.map(async (create, library) => {
      const endpoints = endpointsAt(cluster, datacenter);
      const atLearner = learners.includes(datacenter) && { readFromLearners: true };
      const client = create({ endpoints, timeoutMs: 20_000, maxAttempts: 50, ...atLearner });
      clients[library].push(client);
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
        await sleep(pauseMs);
      }
      await client.close();
    }),
  );
  const all = Promise.all(programs);
  // `stop` reports what failed.
  all.catch(() => undefined);
  return {
    /** By library, and then by datacenter. */
    clients,
    answered: () => responded,
    async slowDownDuring(work: () => Promise<void>): Promise<void> {
      pauseMs = pausesMs.slow;
      await work();
      pauseMs = pausesMs.full;
    },
    async stop(): Promise<ReadonlyMap<string, string>> {
      isOver = true;
      await all;
      return written;
    },
  };
}
