/**
 * A voter that was unreachable while the members changed must become a working voter again,
 * whichever members remain. RECONFIGURE step 10c.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReplicaId } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

const voters = (...ids: number[]) => ids as ReplicaId[];

test("a lagging replica resyncs if the remaining members joined later and lack its missing instances", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3, limits: { leftBehindMs: 1_500 } });
  cluster.isolate(3);
  await cluster.propose(1, set("k", "1"));
  await cluster.join(4);
  await cluster.replica(1).changeVoters(voters(1, 3, 4), { timeoutMs: 15_000 });
  await cluster.process(2).stop();
  await cluster.process(3).kill();
  await cluster.start(3);
  // 3 learns of the new epoch from 1 and receives nothing else, until 1 is lost for good.
  const news = ["sync", "updateConfig", "fetchConfig"];
  cluster.intercept(({ from, to, request }) =>
    from + to === 4 && from !== to && !news.includes(request.kind) ? "lost" : "deliver",
  );
  cluster.heal();
  await until("3 knows the new epoch", async () => (await cluster.replica(3).chain()).length === 3);
  await cluster.process(1).stop();
  cluster.intercept(null);

  await until("3 votes", () => cluster.replica(3).report().problems.length === 0, 30_000);
  await until(
    "a heartbeat has told 4",
    () => cluster.replica(4).report().quorum,
    2 * cluster.limits.syncEveryMs,
  );
  await cluster.propose(4, set("goes", "on"));
  assert.deepEqual([await cluster.read(3, "k"), await cluster.read(3, "goes")], ["1", "on"]);
  assert.equal(await cluster.process(3).store.digest(), await cluster.process(4).store.digest());
  for (const datacenter of [3, 4]) assert.deepEqual(cluster.process(datacenter).fatal, []);
});

test("a lagging replica keeps its data until the peers confirm that they lack an instance", async (t) => {
  const cluster = await formed(t, { limits: { leftBehindMs: 300 } });
  cluster.isolate(3);
  await cluster.propose(1, set("k", "1"));
  await cluster.replica(1).changeVoters(voters(1, 2), { timeoutMs: 15_000 });
  let requests = 0;
  cluster.intercept(({ from, request }) => {
    if (from !== 3 || request.kind !== "downloadInstances")
      return from === 3 && request.kind === "recover" ? "lost" : "deliver";
    requests++;
    return "replyLost";
  });
  cluster.heal();
  await until("it has retried several times", () => requests >= 4, 30_000);
  const { replica, learnings } = cluster.process(3);
  assert.deepEqual([replica.report().epoch, learnings.length], [2, 1]);
  cluster.intercept(null);
  await until("it is in the new epoch", () => replica.report().epoch === 3, 20_000);
  assert.deepEqual([await cluster.local(3, "k"), learnings.length], ["1", 1]);
});

test("a lagging replica learns of the new members after all those that it knew were replaced", async (t) => {
  const cluster = await formed(t, { datacenters: 5, voters: 3, limits: { leftBehindMs: 1_500 } });
  cluster.isolate(3);
  for (const datacenter of [4, 5]) await cluster.join(datacenter);
  await cluster.replica(1).changeVoters(voters(1, 2, 3, 4, 5), { timeoutMs: 15_000 });
  await cluster.replica(4).changeVoters(voters(3, 4, 5), { timeoutMs: 15_000 });
  for (const datacenter of [1, 2]) await cluster.process(datacenter).stop();
  await cluster.propose(4, set("k", "1"));
  await cluster.process(3).kill();
  await cluster.start(3);
  cluster.heal();
  await until("3 votes", () => cluster.replica(3).report().problems.length === 0, 30_000);
  await cluster.process(5).stop();
  await cluster.propose(4, set("k", "2"), 10_000);
  assert.equal(await cluster.read(3, "k", 10_000), "2");
});

test("a lagging replica with a corrupt value keeps its data when an epoch ends without it", async (t) => {
  const cluster = await formed(t, { limits: { leftBehindMs: 1_000 } });
  for (const key of ["a", "k"]) await cluster.propose(1, set(key, "1"));
  await until("3 has them", async () => (await cluster.local(3, "k")) === "1");
  cluster.isolate(3);
  // No peer has the old value any more to repair it with.
  await cluster.propose(1, set("k", "2"));
  await cluster.process(3).stop();
  const { records } = cluster.datacenter(3).disk;
  const value = records.get("v:k") as Uint8Array;
  records.set("v:k", value.with(-1, (value.at(-1) as number) ^ 1));
  await cluster.start(3);
  await cluster.replica(1).changeVoters(voters(1, 2), { timeoutMs: 15_000 });
  cluster.heal();
  const isReported = () => /damaged record/.test(cluster.replica(3).report().problems.join());
  await until("the corruption is found", isReported, 20_000);
  await virtualClock.sleep(3_000);
  assert.deepEqual([await cluster.local(3, "a"), isReported()], ["1", true]);
});
