/** A finding names the true cause, and its remedy points to the same place. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { assess } from "../../admin/health/assess.ts";
import { runCli, startStub } from "../cli/api-stub.ts";
import { ownView } from "../support/own-view.ts";

const IDS = [1, 2, 3];
const clusterOf = (status: string, apiUrl: string) => ({
  clusterId: "c",
  name: "default",
  epoch: 3,
  format: 9,
  coordinator: 1,
  replica: { id: 1, status },
  replicas: IDS.map((id) => ({
    id,
    name: `dc-${id}`,
    status: "active",
    peerUrl: "http://127.0.0.1:7111",
    apiUrl,
  })),
  reconfiguration: null,
});

/** Three voters, of which dc-3 sends this report, or none. */
function problemsWith(third: object | null, { isReached = false } = {}) {
  const report = (id: number) =>
    ownView({
      peers: IDS.filter((peer) => peer !== id).map((peer) => ({
        id: peer,
        reachable: isReached || peer !== 3,
      })),
      reconfiguration: { phase: "settled", replicas: [], steps: [] },
    });
  return assess({
    cluster: clusterOf("active", "http://127.0.0.1:7110"),
    datacenters: [
      ...[1, 2].map((id) => ({ id, own: report(id), error: null })),
      { id: 3, own: third && { ...report(3), ...third }, error: third ? null : "refused" },
    ],
  }).problems;
}

test("the console's remedy for a stopped datacenter names no address that it did not try", () => {
  const [{ found, fix }] = problemsWith(null);
  assert.deepEqual(`${found} ${fix}`.match(/http:\S+/g), ["http://127.0.0.1:7111"]);
});

test("a wiped voter is the only problem, although its peers do not reach it", () => {
  const wiped = { status: "joining", epoch: 0, peers: [], problems: ["this replica is joining"] };
  assert.deepEqual(
    problemsWith(wiped).map(({ found }) => found),
    ["joining, although it is a voter: its storage was wiped"],
  );
});

test("the last sample of a finished snapshot is no problem", () => {
  const replication = { lagging: [], log: {}, records: 80, snapshot: { recordsPerSecond: 0 } };
  assert.deepEqual(problemsWith({ replication }, { isReached: true }), []);
});

async function datacenter(t, status: string): Promise<string> {
  const stub = await startStub(() => ({ status: 200, body: clusterOf(status, stub.url) }));
  t.after(() => stub.close());
  return stub.url;
}

for (const command of ["status", "doctor", "members"])
  test(`${command} at a removed datacenter says so, and advises no recovery`, async (t) => {
    const { stdout, stderr } = await runCli([command, "--api", await datacenter(t, "removed")]);
    assert.match(stdout + stderr, /this datacenter was removed\. Stop it/);
    assert.doesNotMatch(stdout + stderr, /takeover|majority|writes have stopped/);
  });

test("a command that has a member's address too shows that member's view", async (t) => {
  const api = `${await datacenter(t, "removed")},${await datacenter(t, "active")}`;
  const { stdout } = await runCli(["members", "--json", "--api", api]);
  assert.equal(JSON.parse(stdout).replica.status, "active");
});
