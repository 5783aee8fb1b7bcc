/**
 * A part of the release step `failover`: three datacenters, each with a replica, a gateway and a
 * Patroni node with the guide's settings. The replicas and gateways run in this process. They use
 * the real clock, because Patroni does, so an overloaded machine can cause a failover.
 */

import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { parse } from "yaml";
import { epoxyRoleUrl } from "../../../cli/dev/postgres-files.ts";
import { systemRuntime } from "../../../epoxy-client/src/core/runtime.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { systemClock } from "../../../server/clock.ts";
import { dataRoot } from "../../support/data-root.ts";
import { deleteAtExit } from "../../support/leftovers.ts";
import { createProcesses, type Node, writeFiles } from "../../support/patroni.ts";
import { freePorts } from "../../support/ports.ts";
import { sql, sqlValue } from "../../support/postgres-admin.ts";
import { servedCluster } from "../../support/served-cluster.ts";
import { startTcpRelay } from "../../support/tcp-relay.ts";
import { eventually, scaled } from "../../support/wait.ts";
import { getText, startGateway, tokens } from "./gateways.ts";
import { blockWith, tokenOf } from "./guide.ts";
import { needs } from "./shell.ts";

const DATACENTERS = [0, 1, 2];
const WRITE_EVERY_MS = 200;
/**
 * Patroni's default `ttl` and `loop_wait`. By then, a leader key that is not renewed has expired,
 * and the standbys have noticed.
 */
const EXPIRY_MS = 30_000 + 10_000;

/** Relays between the datacenters, which silently drop the traffic of an isolated one. */
function createNetwork(t: TestContext) {
  const links: { readonly ends: number[]; cut(): void }[] = [];
  let isolated = -1;
  return {
    async link(port: number, ...ends: number[]): Promise<string> {
      const passes = () => !ends.includes(isolated);
      const { address, cut, stop } = await startTcpRelay(port, {
        onRequest: passes,
        onResponse: passes,
      });
      t.after(stop);
      links.push({ ends, cut });
      return address;
    },
    isolate(datacenter: number): void {
      isolated = datacenter;
    },
    heal(): void {
      // These connections have lost bytes.
      for (const { ends, cut } of links) if (ends.includes(isolated)) cut();
      isolated = -1;
    },
  };
}

/**
 * A run of consecutive commits on one node. Two primaries at once would show as alternating terms.
 */
type Term = { readonly node: number; readonly firstMs: number; lastMs: number };

/** Keeps writing to every node, as a client in its own datacenter would. */
function recordTerms(t: TestContext, nodes: readonly Node[]): readonly Term[] {
  const terms: Term[] = [];
  const keepWriting = async ({ port }: Node, node: number) => {
    for (; !t.signal.aborted; await sleep(WRITE_EVERY_MS)) {
      const sentMs = performance.now();
      const write = sql(
        epoxyRoleUrl(port),
        `CREATE TABLE IF NOT EXISTS writes (node int); INSERT INTO writes VALUES (${node})`,
      );
      if ((await write.catch(() => null)) === null) continue;
      if (terms.at(-1)?.node !== node) terms.push({ node, firstMs: sentMs, lastMs: sentMs });
      terms.at(-1).lastMs = performance.now();
    }
  };
  void Promise.all(nodes.map(keepWriting));
  return terms;
}

async function startDatacenters(t: TestContext) {
  const folder = mkdtempSync(join(dataRoot, "epoxy-patroni-"));
  deleteAtExit(folder);
  const processes = createProcesses(folder);
  const nodes: Node[] = [];
  t.after(() => Promise.all(nodes.map(({ name }) => processes.kill(name))));
  const { cluster, places } = await servedCluster(
    t,
    { tokens, clock: systemClock },
    { clock: systemClock },
  );
  const network = createNetwork(t);
  const ports = await freePorts(2 * DATACENTERS.length);
  const gateways = [];
  for (const own of DATACENTERS) {
    const linkTo = async (other: number) =>
      `http://${await network.link(Number(new URL(places[other].apiUrl).port), own, other)}`;
    const others = await Promise.all(DATACENTERS.filter((other) => other !== own).map(linkTo));
    gateways.push(await startGateway(t, [places[own].apiUrl, ...others], {}, systemRuntime));
    const [port, apiPort] = ports.slice(2 * own);
    // A standby that could reach the old primary's REST API would wait for it, and so hide a leader
    // key that expires too early.
    const advertised = {
      api: await network.link(apiPort, own),
      postgres: await network.link(port, own),
    };
    nodes.push({ name: `node${own}`, port, api: `127.0.0.1:${apiPort}`, advertised });
  }
  // Replication is asynchronous, so only the leader key keeps an isolated primary from committing.
  writeFiles(folder, nodes, {}, (own) => {
    const { scope, consul } = parse(blockWith("register_service", [gateways[own].address]));
    return { scope, consul: { ...consul, token: tokenOf("Patroni") } };
  });
  for (const { name } of nodes) processes.start(name);
  return { cluster, network, gateways, nodes, processes };
}

test("Patroni has at most one primary across three datacenters", async (t) => {
  // This command has no other test, so a skip would look like a success.
  assert.equal(needs("py-consul").skip, false);
  const { cluster, network, gateways, nodes, processes } = await startDatacenters(t);
  const terms = recordTerms(t, nodes);
  const waitFor = (what: string, holds: () => boolean | Promise<boolean>) =>
    eventually(what, scaled(180_000), holds, 500).catch(({ message }) =>
      assert.fail(`${message}\n${processes.logs()}`),
    );

  async function untilReplicated(to: readonly number[]): Promise<void> {
    const marker = `marker_${Date.now()}`;
    await sql(epoxyRoleUrl(nodes[terms.at(-1).node].port), `CREATE TABLE ${marker} ()`);
    for (const { name, port } of to.map((node) => nodes[node]))
      await waitFor(`${name} follows the primary`, () =>
        sqlValue(epoxyRoleUrl(port), `SELECT to_regclass('${marker}') IS NOT NULL`),
      );
  }

  async function assertFailover(
    step: TestContext,
    fault: (datacenter: number) => unknown,
  ): Promise<void> {
    const old = terms.at(-1);
    const count = terms.length;
    const faultMs = performance.now();
    const { address } = gateways[(old.node + 1) % gateways.length];
    const isLeader = async () =>
      (await getText(address, "/v1/kv/service/orders/leader?raw&stale")) === nodes[old.node].name;
    assert.ok(await isLeader());
    await fault(old.node);
    await waitFor("the leader key expires", async () => !(await isLeader()));
    const expiredMs = performance.now();
    await waitFor("another node accepts writes", () => terms.length > count);
    await untilReplicated(DATACENTERS.filter((node) => node !== old.node));
    assert.ok(
      terms.length === count + 1 && old.lastMs < terms[count].firstMs,
      `two primaries overlapped: ${JSON.stringify(terms)}`,
    );
    // A slow promotion could hide an overlap.
    assert.ok(
      old.lastMs < expiredMs,
      `the old primary wrote ${Math.round(old.lastMs - expiredMs)} ms after its leader key expired`,
    );
    const [last, expired, first] = [old.lastMs, expiredMs, terms[count].firstMs].map((ms) =>
      (Math.max(0, ms - faultMs) / 1_000).toFixed(1),
    );
    step.diagnostic(
      `Writes stopped after ${last} s, the leader key expired within ${expired} s, and writes resumed after ${first} s.`,
    );
  }

  await waitFor("a node accepts writes", () => terms.length > 0);
  await untilReplicated(DATACENTERS);

  await t.test(
    "a standby takes over when the primary's datacenter is partitioned, and the old primary rejoins",
    async (step) => {
      await assertFailover(step, (datacenter) => {
        cluster.isolate(datacenter + 1);
        network.isolate(datacenter);
      });
      cluster.heal();
      network.heal();
      await untilReplicated(DATACENTERS);
    },
  );

  await t.test(
    "the primary keeps running when only the replica in its datacenter is partitioned",
    async () => {
      const { node } = terms.at(-1);
      // A demotion restarts PostgreSQL.
      const startTime = () =>
        sqlValue(epoxyRoleUrl(nodes[node].port), "SELECT pg_postmaster_start_time()::text");
      const before = await startTime();
      const faultMs = performance.now();
      cluster.isolate(node + 1);
      await waitFor(
        "writes outlast the leader key's TTL",
        () => terms.at(-1).lastMs > faultMs + EXPIRY_MS,
      );
      cluster.heal();
      assert.deepEqual([terms.at(-1).node, await startTime()], [node, before], processes.logs());
    },
  );

  await t.test("a standby takes over when the primary's datacenter is stopped", (step) =>
    assertFailover(step, (datacenter) => {
      network.isolate(datacenter);
      return Promise.all([
        processes.kill(nodes[datacenter].name),
        gateways[datacenter].stop(),
        cluster.process(datacenter + 1).kill(),
      ]);
    }),
  );
  assert.equal(terms.length, 3, JSON.stringify(terms));
  reportCounts({ failovers: terms.length - 1 });
});
