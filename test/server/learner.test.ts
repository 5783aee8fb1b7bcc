/** The API of a learner, through the real routes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { set, until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

/** Datacenters 1 and 2 vote, and 3 is a learner. */
async function withLearner(t, deps = {}) {
  const { cluster, servers } = await virtualDatacenters(t, deps, undefined, { voters: 2 });
  await cluster.propose(1, set("k", "1"));
  await cluster.join(3);
  const [voter, , learner] = servers.map(({ app }) => app);
  await until("it is ready", async () => (await learner.inject("/readyz?for=reads")).json().ready);
  return { cluster, voter, learner };
}

const READS = [
  "/v1/kv/k",
  "/v1/kv/k?read=optimistic",
  "/v1/kv/k?maxAgeMs=1000",
  "/v1/kv?read=linearizable",
  "/v1/kv?read=linearizable&countOnly=true",
  "/v1/kv?read=linearizable&snapshot=true",
  "/v1/kv?maxAgeMs=1000",
  "/v1/history?key=k&read=linearizable",
  "/v1/deletions",
  "/v1/leases",
  "/console/token-base",
  "/gateway/collect?read=linearizable&summary=true",
  { method: "POST", url: "/v1/reads", payload: { keys: ["k"] } },
];

test("a learner serves every read, refuses writes, and names its role in each response", async (t) => {
  const { voter, learner } = await withLearner(t);
  const responses = [
    ...READS.map((request) => [request, 200]),
    [{ method: "PUT", url: "/v1/kv/k", payload: "2" }, 503],
    ["/readyz", 503],
    ["/nothing", 404],
    [{ url: "/v1/kv/k", headers: { "epoxy-cluster": "other" } }, 421],
  ];
  for (const [request, status] of responses) {
    const { statusCode, headers } = await learner.inject(request);
    assert.deepEqual([request, statusCode, headers["epoxy-role"]], [request, status, "learner"]);
    assert.equal((await voter.inject(request)).headers["epoxy-role"], undefined);
  }
});

test("a watch at a learner has a voter's write, and ends when the learner is suspended", async (t) => {
  const { cluster, learner } = await withLearner(t);
  const response = await learner.inject({ url: "/v1/watch?progress=true", payloadAsStream: true });
  assert.equal(response.headers["epoxy-role"], "learner");
  let text = "";
  const stream = response.stream().on("data", (chunk) => (text += chunk));
  await cluster.propose(1, set("watched", "1"));
  await until("both events arrive", () => /"watched"/.test(text) && /event: progress/.test(text));
  cluster.replica(3).setUnsafeStore("appendonly is off");
  await until("the stream ends", () => stream.readableEnded);
});

test("/readyz?for=reads passes at a voter, and at a learner while it is healthy", async (t) => {
  const ofProcess = [];
  const { cluster, voter, learner } = await withLearner(t, { readyProblems: () => ofProcess });
  const probe = async (app, query) => {
    const response = await app.inject(`/readyz?${query}`);
    return [response.statusCode, response.json().reasonCodes, response.headers["epoxy-serves"]];
  };
  assert.deepEqual(await probe(voter, "for=reads"), [200, undefined, undefined]);
  assert.deepEqual(await probe(learner, ""), [503, ["notVoter"], "reads"]);
  assert.equal((await probe(learner, "for=writes"))[0], 400);

  ofProcess.push({ code: "storeFull", message: "full" });
  assert.deepEqual(await probe(learner, "for=reads"), [503, ["storeFull"], undefined]);
  assert.equal((await probe(learner, "for=reads&tolerate=storeFull"))[0], 200);
  ofProcess.pop();

  cluster.replica(3).setUnsafeStore("appendonly is off");
  assert.deepEqual(await probe(learner, "for=reads"), [503, ["storeUnsafe"], undefined]);
  cluster.replica(3).setUnsafeStore(null);

  cluster.isolate(3);
  await virtualClock.sleep(4_000);
  assert.deepEqual(await probe(learner, ""), [503, ["notVoter", "noQuorum"], undefined]);
  for (const query of ["for=reads", "for=reads&exclude=joining"])
    assert.deepEqual(await probe(learner, query), [503, ["noQuorum"], undefined]);
  assert.equal((await probe(learner, "exclude=joining"))[0], 200);
});

test("a datacenter without a snapshot names no role, and is not ready for reads", async (t) => {
  const { cluster, servers } = await virtualDatacenters(t, {}, undefined, { voters: 2 });
  cluster.disableAutoLearn();
  await cluster.join(3);
  const { statusCode, headers } = await servers[2].app.inject("/readyz?for=reads");
  assert.deepEqual(
    [statusCode, headers["epoxy-role"], headers["epoxy-serves"]],
    [503, undefined, undefined],
  );
  assert.equal((await servers[2].app.inject("/readyz?for=reads&exclude=joining")).statusCode, 200);
});
