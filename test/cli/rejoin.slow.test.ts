/**
 * What `epoxy members rejoin` checks and requests. test/cluster/init.test.ts runs it with the real
 * coordinator.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import { listOf, waitingDatacenters, withoutWait } from "../support/waiting-datacenters.ts";

/** A formed cluster whose second datacenter records what it requests from the coordinator. */
async function recordingCluster(t) {
  const datacenters = await waitingDatacenters(t, 3, withoutWait);
  const { run, join, serving, serve, cluster } = datacenters;
  await run(1, "init", ...listOf(1, 2, 3));
  await join(1, [2, 3]);
  await serving(1, 2, 3);
  const requests: string[] = [];
  const coordinator = { isLeaving: false, refusal: null };
  const coordinatorRequest = async (name: string, argument: unknown) => {
    if (name === "removeReplica" && coordinator.isLeaving)
      throw new EpoxyError("notFound", "replica 3 is leaving already");
    requests.push(`${name} ${JSON.stringify(argument)}`);
    if (coordinator.refusal !== null) throw coordinator.refusal;
    return { generation: 9, id: 0 };
  };
  await serve(2, {
    replica: { ...cluster.replica(2), coordinatorRequest },
    takeover: async () => requests.push("takeover"),
  });
  return { ...datacenters, requests, coordinator };
}

const member = (n: number) =>
  `{"name":"dc-${n}","peerUrl":"http://site-${n}.test","apiUrl":"http://api-${n}.test","voter":true}`;

test("rejoin removes the lost replica before it adds the new one, so that no quorum needs both", async (t) => {
  const { run, loseDisk, requests, coordinator } = await recordingCluster(t);
  await loseDisk(3);
  const { stdout, stderr } = await run(2, "members", "rejoin", "dc-3", "--json");
  assert.deepEqual(
    JSON.parse(stdout),
    { status: "started", generation: 9, replaces: 3, tookOver: false },
    stderr,
  );
  coordinator.isLeaving = true;
  assert.equal((await run(2, "members", "rejoin", "dc-3")).stdout, "accepted as generation 9\n");
  assert.deepEqual(requests, [
    'removeReplica {"id":3}',
    `addReplica ${member(3)}`,
    `addReplica ${member(3)}`,
  ]);
});

test("rejoin takes over the coordinator from the lost datacenter first", async (t) => {
  const { run, loseDisk, requests } = await recordingCluster(t);
  await loseDisk(1);
  assert.match(
    (await run(2, "members", "rejoin", "dc-1")).stderr,
    /dc-1 had the coordinator, so another datacenter has taken over/,
  );
  assert.deepEqual(requests, ["takeover", 'removeReplica {"id":1}', `addReplica ${member(1)}`]);
});

test("rejoin removes no member whose API address the coordinator would refuse", async (t) => {
  const { run, loseDisk, serve, requests } = await recordingCluster(t);
  await loseDisk(3);
  await serve(3, { datacenter: { name: "dc-3", cluster: "test", apiUrl: "http://api-3.test/a" } });
  const { stderr } = await run(2, "members", "rejoin", "dc-3");
  assert.match(stderr, /nothing was changed: the API address/);
  assert.deepEqual(requests, []);
});

test("if only the removal is accepted, it gives the command that completes the change", async (t) => {
  const { run, loseDisk, coordinator } = await recordingCluster(t);
  await loseDisk(3);
  Object.assign(coordinator, {
    isLeaving: true,
    refusal: new EpoxyError("coordinatorUnreachable", "Temporal is down"),
  });
  const { stderr } = await run(2, "members", "rejoin", "dc-3");
  assert.match(
    stderr,
    /\(Temporal is down\): run `epoxy members add dc-3 --peer-url http:\/\/site-3.test --api-url http:\/\/api-3.test`/,
  );
});

test("--wait retries while the datacenter is starting, but not after another error", async (t) => {
  const { run, serve, loseDisk, requests, coordinator } = await recordingCluster(t);
  await loseDisk(3);
  // More than the four attempts of one request.
  const problems = Array(6).fill("it is starting");
  await serve(3, {
    readyProblems: () =>
      problems.splice(0, 1).map((message) => ({ code: "storeUnreachable", message })),
  });
  coordinator.refusal = new EpoxyError("badRequest", "the coordinator refuses");
  const { code, stderr } = await run(2, "members", "rejoin", "dc-3", "--wait");
  assert.equal(code, 1, stderr);
  assert.match(
    stderr,
    /^waiting: .*dc-3 is not ready: it is starting\n.*the coordinator refuses\n$/,
  );
  assert.deepEqual(requests, ['removeReplica {"id":3}']);
});

test("rejoin changes nothing unless the datacenter runs with an empty store and a worker", async (t) => {
  const { run, serve, loseDisk, closePeerPort, requests } = await recordingCluster(t);
  const rejoin = async (name: string, at = 2) => {
    const { code, stdout, stderr } = await run(at, "members", "rejoin", name);
    return `${code} ${stdout}${stderr}`;
  };
  assert.equal(await rejoin("dc-1"), "0 dc-1 has its data; nothing was changed\n");
  assert.match(await rejoin("lima"), /^1 .*lima is not a member \(there are dc-1, dc-2, dc-3\)/);
  await serve(1, {
    readyProblems: () => [{ code: "storageUnverified", message: "it was rolled back" }],
  });
  assert.match(
    await rejoin("dc-1"),
    /^1 .*has its data, but does not serve \(it was rolled back\). To rejoin, stop it, empty its store/,
  );
  await loseDisk(1, { hasWorker: false });
  assert.match(await rejoin("dc-1"), /^4 .*nothing was changed: dc-1 has no worker/);
  assert.match(
    await rejoin("dc-1", 1),
    /^4 .*this datacenter is joining: send the request to one that has its data/,
  );
  await serve(1, { datacenter: { name: "lima", cluster: "test", apiUrl: "http://lima.test" } });
  assert.match(await rejoin("dc-1"), /^1 .*has the name lima in its settings, not dc-1/);
  await closePeerPort(1);
  assert.match(
    await rejoin("dc-1"),
    /^4 .*dc-1 does not respond at .* It must run with this cluster's secrets, on an empty store/,
  );
  assert.deepEqual(requests, []);
});
