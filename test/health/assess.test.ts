/** The console's view of health. test/cli covers the summary and the checks themselves. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { assess } from "../../admin/health/assess.ts";
import { ownView } from "../support/own-view.ts";

const settled = {
  generation: 1,
  phase: "settled",
  since: Date.now(),
  detail: "",
  workflowUrl: null,
  replicas: [],
  steps: [],
};

/** Three or more voters whose reports have `changes`. A null report means that one is down. */
function assessed(changes: Record<number, object | null> = {}) {
  const ids = [...new Set([1, 2, 3, ...Object.keys(changes).map(Number)])];
  const statusOf = (id: number) => changes[id]?.status ?? "active";
  const replicas = ids.map((id) => ({
    id,
    name: `dc-${id}`,
    status: statusOf(id),
    peerUrl: "http://peer",
    apiUrl: "http://api",
  }));
  const datacenters = ids.map((id) => {
    if (changes[id] === null) return { id, own: null, error: "connection refused" };
    const peers = ids
      .filter((peer) => peer !== id)
      .map((peer) => ({
        id: peer,
        reachable: changes[peer] !== null && statusOf(peer) !== "joining",
      }));
    const reconfiguration = id === 1 ? settled : null;
    return {
      id,
      own: ownView({ peers, reconfiguration, ...changes[id] }),
      error: null,
    };
  });
  return assess({
    cluster: {
      clusterId: "c",
      epoch: 3,
      format: 9,
      coordinator: 1,
      replica: { id: 1, status: "active" },
      replicas,
    },
    datacenters,
  });
}
const problemsOf = (changes) =>
  assessed(changes).problems.map(({ check, found }) => `${check}: ${found}`);

test("a healthy cluster has no problems, and a datacenter that is down is one", () => {
  assert.deepEqual(
    [assessed().summary.text, problemsOf({})],
    ["all 3 voters are ready; writes survive 1 failure", []],
  );
  assert.equal(assessed({ 3: null }).summary.text, "dc-3 is down; one more failure stops writes");
  assert.deepEqual(problemsOf({ 3: null }), [
    "datacenter 3 (dc-3): dc-3 is down: no report from http://peer (connection refused)",
  ]);
});

test("the queried datacenter counts as a failure if no other voter reaches it", () => {
  const reaching = (other: number) => ({
    peers: [
      { id: 1, reachable: false },
      { id: other, reachable: true },
    ],
  });
  const changes = { 2: reaching(3), 3: reaching(2) };
  assert.equal(
    assessed(changes).summary.text,
    "dc-1 is not reached by its peers; one more failure stops writes",
  );
  assert.deepEqual(problemsOf(changes), [
    "datacenter 1 (dc-1): its peers do not reach it at http://peer",
  ]);
  assert.match(
    assessed({ 2: reaching(3) }).summary.text,
    /^dc-2 has lost contact with a voter; writes survive 1 failure/,
  );
});

test("a clock that was not measured is not reported as correct", () => {
  const checks = assessed({ 2: { clockAheadMs: 0 } }).findings.map(({ check }) => check);
  assert.deepEqual(
    checks.filter((check) => check.endsWith("clock")),
    ["datacenter 2 (dc-2) clock"],
  );
});

test("a stalled join is a problem although all voters are ready", () => {
  const replicas = [{ name: "dc-4", stage: "health check", error: "it does not respond" }];
  assert.deepEqual(
    problemsOf({ 1: { reconfiguration: { ...settled, phase: "checking", replicas } } }),
    ["membership change: the change of dc-4 is stalled: it does not respond"],
  );
});

test("a missing worker, an outage of Temporal, a wrong clock, a store's warning and a stuck instance are problems", () => {
  for (const [change, expected] of [
    [{ hasWorker: false }, "datacenter 1 (dc-1) worker: dc-1 has no worker"],
    [{ reconfiguration: null }, "reconfiguration: not known"],
    [{ clockAheadMs: -9_000 }, "datacenter 1 (dc-1) clock: 9 s behind here"],
    [
      { warnings: ["a permission is missing: grant it"] },
      "datacenter 1 (dc-1) Redis: a permission is missing",
    ],
    [
      { stuck: [{ instance: "2.7", sinceMs: 10_000 }] },
      "instances: log entry 2.7 has been undecided for over 10 s",
    ],
  ])
    assert.deepEqual(problemsOf({ 1: change }), [expected]);
});

test("a voter that notices a lost quorum before the others is not blamed for it", () => {
  const { summary, waiting } = assessed({
    1: { problems: ["only 2 of 4 voters can be reached"], problemCodes: ["noQuorum"] },
    3: null,
    4: null,
  });
  assert.deepEqual(summary, {
    state: "unavailable",
    text: "dc-3 and dc-4 are down; writes have stopped: start dc-3 or dc-4",
  });
  assert.deepEqual(
    waiting.map(({ check }) => check),
    ["datacenter 1 (dc-1)"],
  );
});

test("a datacenter that is being added need not respond to its peers yet", () => {
  const joining = {
    status: "joining",
    problems: ["this replica is joining"],
    problemCodes: ["notVoter"],
  };
  assert.deepEqual(
    problemsOf({ 1: { reconfiguration: { ...settled, phase: "learning" } }, 4: joining }),
    [],
  );
});

test("a datacenter in no cluster refers to another console, and not to a flag", () => {
  const cluster = {
    clusterId: null,
    epoch: 0,
    coordinator: null,
    replica: { id: null, status: "joining" },
    replicas: [],
  };
  assert.match(
    assess({ cluster, datacenters: [] }).summary.text,
    /is in no cluster.*by opening its console$/,
  );
});

test("an advisory is listed with the problems, and leaves the summary healthy", () => {
  const changes = {
    2: { advisories: [{ code: "redisHasReplicas", message: "Redis has a replica: detach it" }] },
  };
  assert.deepEqual(
    [assessed(changes).summary.state, problemsOf(changes)],
    ["healthy", ["datacenter 2 (dc-2) Redis: Redis has a replica"]],
  );
});

test("failing workflow tasks are reported with their error, and the worker is not blamed", () => {
  const message = 'the tasks of the workflow w fail: the error is "x: y". Choose Terminate';
  const overview = assessed({
    1: { reconfiguration: null, advisories: [{ code: "workflowFailing", message }] },
  });
  assert.deepEqual(overview.problems, [
    {
      check: "datacenter 1 (dc-1) workflow",
      ok: false,
      found: "the tasks of the workflow w fail",
      fix: 'the error is "x: y". Choose Terminate',
    },
  ]);
});
