/**
 * Which peer an instance is fetched from, and when it counts as lost: PROPOSAL 69, RECONFIGURE 10c.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Peers } from "../../proposals/ports.ts";
import { instanceId } from "../../protocol/ids.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { SyncState } from "../../protocol/messages.ts";
import type { Epoch, ReplicaId, Slot } from "../../protocol/types.ts";
import { setPeer, standaloneContext } from "../support/standalone-context.ts";

test("10c: an instance of a briefly unreachable peer is not lost, whatever a new replica lacks", async () => {
  const header = { from: 4, incarnation: "", epoch: 3, status: "active", counter: 1 };
  const request = async () => ({ header, reply: { kind: "instances", instances: [] } });
  const { ctx, parts, at } = standaloneContext({ peers: { request } as unknown as Peers });
  const [old, learner] = [1, 4] as ReplicaId[] as [ReplicaId, ReplicaId];
  const id = instanceId(old, 7 as Slot);
  const seenAt = (peer: ReplicaId, lastSeenMs: number) =>
    setPeer(ctx, peer, { epoch: 3, lastSeenMs });
  const isGoneNow = () => parts.fetcher.isGone(2 as Epoch, [id]);
  at.ms = 60_000;
  seenAt(learner, at.ms);
  seenAt(old, at.ms - 2 * defaultLimits.suspectMs);
  assert.equal(isGoneNow(), false, "no peer has responded");
  setPeer(ctx, learner, { sync: { executed: [[old, 7]] } as unknown as SyncState });
  assert.equal(await parts.fetcher.fetchFrom(learner, [id]), "nothing");
  assert.equal(isGoneNow(), false);
  seenAt(old, at.ms - defaultLimits.leftBehindMs - 1);
  assert.equal(isGoneNow(), true);
});
