/** A Commit with a hash in place of the payload: PROPOSAL 25b and 51b. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { instanceName } from "../../protocol/ids.ts";
import type { PeerRequest, PeerRequestOf } from "../../protocol/messages.ts";
import type { Deps, Epoch, InstanceId, Key, Payload, ReplicaId } from "../../protocol/types.ts";
import { encodeRequest } from "../../protocol/wire/versioned.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import {
  bytes,
  formed,
  type Intercept,
  type MemoryCluster,
  set,
  until,
} from "../support/virtual-cluster.ts";

const LARGE = "v".repeat(2_000);
type Sent = { readonly to: number; readonly request: PeerRequest; readonly atMs: number };

/**
 * Writes at datacenter 1, and returns the commits of that write once its broadcast has had time to
 * end.
 */
async function commitsOf(
  cluster: MemoryCluster,
  value: string,
  transit: Intercept = () => "deliver",
): Promise<Sent[]> {
  const sent: Sent[] = [];
  cluster.intercept((message) => {
    const { from, to, request } = message;
    if (from === 1 && /commit/i.test(request.kind))
      sent.push({ to, request, atMs: virtualClock.monotonicMs() });
    return transit(message);
  });
  const { instance } = await cluster.propose(1, set("a", value));
  await virtualClock.sleep(cluster.limits.peerTimeoutMs + 500);
  return sent.filter(({ request }) => "id" in request && request.id === instance);
}

const kindsTo = (sent: readonly Sent[], datacenter: number) =>
  sent.filter(({ to }) => to === datacenter).map(({ request }) => request.kind);

/** A cluster in which every member has responded from the current epoch. */
async function settled(...[t, options]: Parameters<typeof formed>): Promise<MemoryCluster> {
  const cluster = await formed(t, options);
  if (options?.datacenters === 4) await cluster.join(4);
  await virtualClock.sleep(2_000);
  return cluster;
}

describe("51b: the sender", () => {
  test("sends voters a short Commit, and a learner the whole one", async (t) => {
    const cluster = await settled(t, { datacenters: 4, voters: 3 });
    const sent = await commitsOf(cluster, LARGE);
    assert.deepEqual(
      [kindsTo(sent, 2), kindsTo(sent, 3), kindsTo(sent, 4)],
      [["shortCommit"], ["shortCommit"], ["commit"]],
    );
    for (const datacenter of [2, 3, 4]) assert.equal(await cluster.local(datacenter, "a"), LARGE);
  });

  test("sends a small payload again", async (t) => {
    assert.deepEqual(kindsTo(await commitsOf(await settled(t), "small"), 2), ["commit"]);
  });

  test("sends the whole Commit to a voter that has not entered the epoch", async (t) => {
    const cluster = await settled(t, { newestFormat: 5 });
    const withoutLinks: Intercept = ({ from, to, request }) =>
      from === 3 || (to === 3 && ["updateConfig", "closeAccept"].includes(request.kind))
        ? "lost"
        : "deliver";
    cluster.intercept(withoutLinks);
    cluster.formats.newest = 6;
    await cluster.replica(1).upgradeFormat({ timeoutMs: 10_000, check: async () => {} });
    await virtualClock.sleep(2_000);
    // Its heartbeats stall on the missing link, and suspicion alone would explain a whole Commit.
    Object.assign(cluster.limits, {
      suspectMs: 60_000,
      storeUnreachableMs: 60_000,
      hedgeBypassMs: 60_000,
    });
    const sent = await commitsOf(cluster, LARGE, withoutLinks);
    assert.equal(cluster.replica(3).report().format, 5);
    assert.deepEqual([kindsTo(sent, 2), kindsTo(sent, 3)], [["shortCommit"], ["commit"]]);
  });

  test("sends the whole Commit to a suspected voter", async (t) => {
    const cluster = await settled(t);
    cluster.isolate(3);
    await virtualClock.sleep(2 * cluster.limits.suspectMs);
    assert.deepEqual(kindsTo(await commitsOf(cluster, LARGE), 3), ["commit"]);
  });

  test("sends the whole Commit without a backoff to a voter that missed the PreAccept", async (t) => {
    const cluster = await settled(t);
    const sent = await commitsOf(cluster, LARGE, ({ to, request }) =>
      to === 3 && request.kind === "preAccept" ? "lost" : "deliver",
    );
    assert.deepEqual(kindsTo(sent, 3), ["shortCommit", "commit"]);
    const [short, whole] = sent.filter(({ to }) => to === 3) as [Sent, Sent];
    assert.ok(whole.atMs - short.atMs < 10, `after ${whole.atMs - short.atMs} ms of virtual time`);
    assert.equal(await cluster.local(3, "a"), LARGE);
  });

  test("sends the whole Commit after a short one that was lost", async (t) => {
    const cluster = await settled(t);
    const sent = await commitsOf(cluster, LARGE, ({ request }) =>
      request.kind === "shortCommit" ? "lost" : "deliver",
    );
    assert.deepEqual(kindsTo(sent, 3), ["shortCommit", "commit"]);
  });

  test("sends a batch in little more than half the bytes of whole Commits", async (t) => {
    const commands = Array.from({ length: 500 }, (_, i) =>
      set(`${i}`.padStart(16, "k"), "v".repeat(64)),
    );
    const bytesIn = async (limits: object) => {
      const cluster = await settled(t, { limits });
      const header = cluster.replica(1).header(2 as ReplicaId);
      let sum = 0;
      cluster.intercept(({ request }) => {
        sum += encodeRequest(1, { header, requests: [request] }).length;
        return "deliver";
      });
      await cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 30_000 });
      await virtualClock.sleep(100);
      return sum;
    };
    const ratio = (await bytesIn({})) / (await bytesIn({ shortCommitBytesMin: 2 ** 30 }));
    assert.ok(ratio < 0.52, `${ratio}`);
  });
});

describe("25b: the receiver", () => {
  const payloadOf = (value: string): Payload => ({
    seq: 7,
    entries: [
      { commands: [{ kind: "set", key: "a" as Key, value: bytes(value) }], idempotency: null },
    ],
  });
  const payload = payloadOf("1");
  const other = payloadOf("2");
  /** Of the bytes 07 01 01 00 01 61 01 01 31 00. Every build must compute the same hash. */
  const payloadHash = "329f2be985cbc0f845ccb209d2d22113f3aa469c45a2dfdabc157e26670ecfb4";
  const id = (2 ** 40 + 900) as InstanceId;
  const deps: Deps = { floor: [], explicit: [] };

  /**
   * Datacenter 2 is sent the requests as if by datacenter 1. It is partitioned from the others, so
   * that no recovery interferes.
   */
  async function voter(t: Parameters<typeof formed>[0]) {
    const cluster = await formed(t);
    cluster.isolate(2);
    const at = { epoch: cluster.replica(1).report().epoch as Epoch, id, deps };
    const send = async (request: PeerRequest, process = cluster.process(2)) =>
      (
        await process.replica.handle({
          header: cluster.replica(1).header(2 as ReplicaId),
          requests: [request],
        })
      ).replies[0];
    const record = async () =>
      (await cluster.process(2).store.read("instance", [instanceName(id)]))[0];
    const short: PeerRequestOf<"shortCommit"> = { kind: "shortCommit", ...at, payloadHash };
    const ballot = { epoch: at.epoch, counter: 1, replica: 1 as ReplicaId };
    return { cluster, at, send, record, short, ballot };
  }

  test("commits the preaccepted payload with the deps of the message, and takes a duplicate", async (t) => {
    const { at, send, record, short } = await voter(t);
    await send({ kind: "preAccept", ...at, payload });
    const decided = { floor: [], explicit: [(id - 1) as InstanceId] };
    for (let i = 0; i < 2; i++)
      assert.deepEqual(await send({ ...short, deps: decided }), { kind: "ok" });
    const stored = await record();
    assert.deepEqual([stored?.phase, stored?.value, stored?.deps], ["committed", payload, decided]);
  });

  test("finds a payload that it was only sent in an Accept", async (t) => {
    const { cluster, at, send, short, ballot } = await voter(t);
    await send({ kind: "accept", ...at, ballot, value: payload });
    assert.deepEqual(await send(short), { kind: "ok" });
    await until("it is executed", async () => (await cluster.local(2, "a")) === "1");
  });

  test("finds the initial payload after it has accepted a Nop", async (t) => {
    const { at, send, record, short, ballot } = await voter(t);
    await send({ kind: "preAccept", ...at, payload });
    assert.equal((await send({ kind: "accept", ...at, ballot, value: "nop" }))?.kind, "acceptOk");
    assert.deepEqual(await send(short), { kind: "ok" });
    assert.deepEqual((await record())?.value, payload);
  });

  test("finds a payload that another server wrote after this one cached its absence", async (t) => {
    const { cluster, at, send, record, short } = await voter(t);
    assert.deepEqual(await send(short), { kind: "payloadMissing" });
    assert.equal(await record(), null);
    const second = await cluster.start(2, { name: "second" });
    cluster.heal();
    await until("the second server votes", () => second.replica.report().problems.length === 0);
    assert.equal((await send({ kind: "preAccept", ...at, payload }, second))?.kind, "preAcceptOk");
    assert.deepEqual(await send(short), { kind: "ok" });
  });

  test("does not commit another payload of the same id", async (t) => {
    const { at, send, record, short } = await voter(t);
    await send({ kind: "preAccept", ...at, payload: other });
    assert.deepEqual(await send(short), { kind: "payloadMissing" });
    assert.equal((await record())?.phase, "preaccepted");
  });

  test("26: refuses other deps, and needs the whole Commit to refuse another value", async (t) => {
    const { cluster, at, send, short } = await voter(t);
    await send({ kind: "commit", ...at, value: payload });
    const otherDeps = await send({
      ...short,
      deps: { floor: [], explicit: [(id - 1) as InstanceId] },
    });
    assert.deepEqual(await send({ ...short, payloadHash: "0".repeat(64) }), {
      kind: "payloadMissing",
    });
    const otherValue = await send({ kind: "commit", ...at, value: other });
    for (const reply of [otherDeps, otherValue])
      assert.equal(reply?.kind === "refused" && reply.code, "contradiction");
    assert.equal(cluster.process(2).fatal.splice(0).length, 2);
    assert.equal(await cluster.local(2, "a"), "1");
  });
});
