/**
 * What is shown of datacenters that the user did not name: all of it, and no token goes to them.
 * Anyone who can send signals in Temporal can change their addresses.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { assess } from "../../admin/health/assess.ts";
import { instanceName } from "../../protocol/ids.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { freeUrl, runCli, startStub } from "./api-stub.ts";

type Overview = {
  readonly datacenters: readonly {
    readonly own: { readonly id: number } | null;
    readonly error: string | null;
  }[];
};
const env = { EPOXY_TOKEN: adminToken };
const headers = { authorization: `Bearer ${adminToken}` };

test("tokens and a secret: status, doctor, instance and the console show every datacenter", async (t) => {
  const { cluster, places } = await servedCluster(t);
  const written = await cluster.propose(1, set("k", "v"));
  const instance = instanceName(written.instance);
  // The proposal returns once replica 1 has executed it. The others get the commit later.
  for (const id of [2, 3])
    await until(
      `replica ${id} has executed it`,
      async () => (await cluster.local(id, "k")) === "v",
    );
  const run = (...args: string[]) => runCli([...args, "--api", places[0].apiUrl], { env });
  const [status, json, doctor, found, overview] = await Promise.all([
    run("status"),
    run("status", "--json"),
    run("doctor"),
    run("instance", instance),
    fetch(`${places[0].apiUrl}/console/overview`, { headers }).then(
      (response) => response.json() as Promise<Overview>,
    ),
  ]);
  assert.equal(status.code, 0, status.stderr);
  for (const id of [1, 2, 3]) {
    assert.match(status.stdout, new RegExp(`^${id}\tdc-${id}\tactive\tyes\t2\t`, "m"));
    assert.match(
      doctor.stdout,
      new RegExp(`^ok\tdatacenter ${id} \\(dc-${id}\\)\tactive, ready`, "m"),
    );
    assert.match(
      doctor.stdout,
      new RegExp(`^ok\tdatacenter ${id} \\(dc-${id}\\) peers\treaches [123], [123]$`, "m"),
    );
    assert.match(found.stdout, new RegExp(`^${id}\tdc-${id}\texecuted\t.*set "k"$`, "m"));
  }
  assert.match(doctor.stdout, /^ok\tversions\t0\.0\.0$/m);
  for (const { reachable, ready, build, untold } of JSON.parse(json.stdout).replicas)
    assert.deepEqual([reachable, ready, build, untold], [true, true, "0.0.0", null]);
  assert.deepEqual(
    overview.datacenters.map(({ own, error }) => [own?.id, error]),
    [1, 2, 3].map((id) => [id, null]),
  );
});

test("no token goes to an address of the members' list: not from the commands, the console or /v1/cluster", async (t) => {
  const { places } = await servedCluster(t);
  const liars = await Promise.all(
    [1, 2].map(() =>
      startStub(() => ({ status: 404, body: { error: { code: "notFound", path: "/" } } })),
    ),
  );
  t.after(() => Promise.all(liars.map((liar) => liar.close())));
  const queried = places[1].apiUrl;
  const { apiUrl } = places[0];
  // The first has the coordinator, which /v1/cluster queries.
  for (const place of [places[0], places[2]])
    Object.assign(place, { apiUrl: liars[0]?.url, peerUrl: liars[1]?.url });
  await Promise.all(
    ["status", "doctor", "instance 1.7"].map((command) =>
      runCli([...command.split(" "), "--api", queried], { env }),
    ),
  );
  for (const path of ["/console/overview", "/console/instances/1.7", "/v1/cluster"])
    assert.equal((await fetch(`${queried}${path}`, { headers })).status, 200, path);
  for (const { seen } of liars) {
    assert.ok(seen.length > 0);
    for (const { headers, url, body } of seen)
      assert.ok(!JSON.stringify({ headers, url, body }).includes(adminToken), url);
  }

  // An address that the user gave gets it.
  places[0].apiUrl = apiUrl;
  const given = await startStub(({ url }) => ({
    status: url === "/readyz" ? 200 : 401,
    body: { ready: true },
  }));
  t.after(() => given.close());
  places[2].apiUrl = given.url;
  const { stdout } = await runCli(["status", "--api", queried, "--api", given.url], { env });
  assert.ok(given.seen.some(({ headers }) => headers.authorization === `Bearer ${adminToken}`));
  assert.match(stdout, /^3\tdc-3\tactive\trefuses\t/m);
});

test("the overview has no report of a datacenter at whose peer address another one responds", async (t) => {
  const { places } = await servedCluster(t);
  places[1].peerUrl = places[2].peerUrl;
  const response = await fetch(`${places[0].apiUrl}/console/overview`, { headers });
  const { datacenters } = (await response.json()) as Overview;
  assert.deepEqual(
    datacenters.map(({ own }) => own?.id),
    [1, undefined, 3],
  );
});

test("doctor names a datacenter whose peer port a proxy blocks", async (t) => {
  const proxy = await startStub(() => ({ status: 403, body: "<html>" }));
  t.after(() => proxy.close());
  const { places } = await servedCluster(t);
  places[1].peerUrl = proxy.url;
  const { stdout } = await runCli(["doctor", "--api", places[0].apiUrl], { env });
  assert.match(stdout, /^ok\tdatacenter 2 \(dc-2\)\tactive, ready/m);
  assert.match(stdout, /^BAD\tdatacenter 2 \(dc-2\) peers\tnot known: .*proxy/m);
});

test("status --check follows real replicas as they fail one after the other", async (t) => {
  const { cluster, places } = await servedCluster(t);
  const check = (url = places[0].apiUrl) => runCli(["status", "--check", "--api", url], { env });
  const gone = await freeUrl();
  const fail = async (datacenter: 2 | 3, summary: string) => {
    cluster.isolate(datacenter);
    Object.assign(places[datacenter - 1] as object, { apiUrl: gone, peerUrl: gone });
    await until(summary, async () => (await check()).stdout === `${summary}\n`, 120_000);
    return (await check()).code;
  };
  assert.equal(await fail(3, "dc-3 is down; one more failure stops writes"), 3);
  assert.equal(
    await fail(
      2,
      "dc-2 and dc-3 are down; writes have stopped: start dc-2 or dc-3 (if this is a network partition, they may still accept writes)",
    ),
    4,
  );
  assert.equal((await check(gone)).code, 4);
});

test("a learner finds a cluster with another learner healthy, and --voters queries no learner", async (t) => {
  const { cluster, places } = await servedCluster(t, {}, { datacenters: 5, voters: 3 });
  for (const id of [4, 5]) await cluster.join(id);
  await cluster
    .replica(1)
    .changeMembers(
      (now) => ({ ...now, members: now.members.map((each) => ({ ...each, voter: each.id <= 3 })) }),
      30_000,
    );
  await until("each member reaches its peers, and a learner has only the voters", () =>
    [4, 4, 4, 3, 3].every((count, i) => {
      const { peers, learnerProblems } = cluster.replica(i + 1).report();
      const isWell = peers.every(({ reachable }) => reachable) && !learnerProblems?.length;
      return isWell && peers.length === count;
    }),
  );
  const at = places[3].apiUrl;
  const run = (...args: string[]) => runCli([...args, "--api", at], { env });
  assert.equal((await run("status", "--check")).code, 0);
  const {
    cluster: view,
    members,
    summary,
  } = assess(await (await fetch(`${at}/console/overview`, { headers })).json());
  assert.deepEqual(
    [view.replicas.map(({ status }) => status).slice(3), members.length, summary.text],
    [["learning", "learning"], 5, "all 3 voters are ready; writes survive 1 failure"],
  );
  assert.doesNotMatch((await run("doctor")).stdout, /^BAD\tdatacenter/m);

  const broken = await startStub(() => "reset");
  t.after(() => broken.close());
  places[4] = { apiUrl: broken.url, peerUrl: broken.url };
  assert.equal((await run("status", "--check", "--voters")).code, 0);
  assert.doesNotMatch((await run("doctor", "--voters")).stdout, /dc-[45]/);
  assert.deepEqual(broken.seen, []);
  assert.equal((await run("status", "--check")).code, 3);
  assert.notDeepEqual(broken.seen, []);
});
