/** What a recovery concludes from records that earlier epochs left behind: PROPOSAL 28. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sha256 } from "../../proposals/core/hash.ts";
import { loadIdentity } from "../../proposals/core/identity.ts";
import { genesisLink, makeLink } from "../../protocol/chain.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { instanceId, instanceName } from "../../protocol/ids.ts";
import { blankInstance } from "../../protocol/instance.ts";
import { firstMembers } from "../../protocol/members.ts";
import type { ChainLink, Epoch, InstanceId, ReplicaId, Slot } from "../../protocol/types.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

test("a Nop is of the epoch that settled it, not of the one in which a recovery was once promised", async () => {
  const { ctx, parts } = standaloneContext({ clock: virtualClock });
  const [one, two] = [1, 2] as ReplicaId[] as [ReplicaId, ReplicaId];
  const storageId = "00".repeat(16);
  const at = (slot: number) => instanceId(two, slot as Slot);
  const id = at(5);
  const members = firstMembers({ name: "dc-1", peerUrl: "", apiUrl: "", incarnation: storageId });
  const links: ChainLink[] = [
    genesisLink({ format: defaultFormats.newest, voter: one, members }, sha256),
  ];
  // The last one ends epoch 3 and names a later slot of that column.
  for (const listed of [[], [], [at(10)]])
    links.push(
      makeLink(
        {
          previous: links.at(-1) as ChainLink,
          voters: [one],
          settled: { frontier: [], listed },
          members,
        },
        sha256,
      ),
    );
  const promised = blankInstance(2 as Epoch, id);
  await ctx.store.transact((tx) => {
    const identity = {
      clusterId: storageId,
      clusterName: "test",
      self: one,
      incarnation: storageId,
      epoch: 3 as Epoch,
      frozen: true,
      reported: null,
    };
    tx.put({ kind: "replica", id: "", record: identity });
    tx.put({ kind: "chain", id: "", record: { links } });
    tx.put({ kind: "progress", id: "", record: { executed: [], globalFloor: [] } });
    tx.put({
      kind: "instance",
      id: instanceName(id),
      record: { ...promised, ballot: { ...promised.ballot, counter: 1, replica: one } },
    });
  });
  await loadIdentity(ctx);
  ctx.votingGuard.setUnverifiedStorage(null);
  await parts.recovery.recoverer.recover(id);
  const [record] = await ctx.store.read("instance", [instanceName(id)]);
  assert.deepEqual([record?.phase, record?.value, record?.epoch], ["committed", "nop", 3]);
});

test("51a: a replica that only learned a decision does not broadcast it", async (t) => {
  // With three voters, step 51c applies instead.
  const cluster = await formed(t, { datacenters: 5 });
  const reported: InstanceId[] = [];
  cluster.intercept(({ from, to, request }) => {
    if (from === 3 && request.kind === "commit") reported.push(request.id);
    return (to === 3 && request.kind === "commit") ||
      (from === 3 && request.kind === "downloadInstances")
      ? "lost"
      : "deliver";
  });
  const { instance } = await cluster.propose(1, set("k", "1"));
  assert.equal((await cluster.replica(3).recover(instance, 10_000)).phase, "committed");
  // What it sends after that is its own.
  const { instance: own } = await cluster.propose(3, set("k", "2"));
  await until("it has broadcast its own", () => reported.length > 0);
  assert.deepEqual(new Set(reported), new Set([own]));
});
