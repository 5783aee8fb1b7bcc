/**
 * When the simulator says that a global floor is above what a member has executed, or that a
 * deleted key has returned.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { instanceId } from "../../protocol/ids.ts";
import { encodeMembers } from "../../protocol/members.ts";
import type {
  Frontier,
  Members,
  RecordKind,
  Records,
  ReplicaId,
  ReplicaState,
} from "../../protocol/types.ts";
import { createDatacenter, type SimDatacenter } from "../../sim/datacenter.ts";
import { createObserver } from "../../sim/invariants/observer.ts";
import { recordDeletions } from "../../sim/invariants/purge-rules.ts";
import { createWorld, pause, runUntil, type World } from "../../sim/world.ts";
import { createUnencodedCodec } from "../../store/record-codec.ts";

/** The storage of two members. The second has executed 1.8. */
function watched() {
  const world = createWorld("floor");
  const observer = createObserver(world);
  const codec = createUnencodedCodec();
  const datacenters = [1, 2].map((number) => createDatacenter({ number, region: 0, codec })) as [
    SimDatacenter,
    SimDatacenter,
  ];
  const write = <K extends RecordKind>(
    datacenter: SimDatacenter,
    kind: K,
    name: string,
    record: Records[K],
  ) => {
    const bytes = codec.encode({ kind, name, tag: "a tag of text" }, record);
    const nothing = { adds: [], drops: [] };
    const open = { ...nothing, upTo: [] };
    datacenter.disk.watch?.({
      checks: [],
      claims: false,
      puts: [{ name, bytes }],
      drops: [],
      appends: [],
      open,
      state: nothing,
      digestDelta: 0n,
    });
  };
  const progress = (datacenter: SimDatacenter, slot: number, floor: Frontier) =>
    write(datacenter, "progress", "m:progress", { executed: frontier(slot), globalFloor: floor });
  for (const datacenter of datacenters) {
    observer.datacenterOpened(datacenter);
    const self = datacenter.number as ReplicaId;
    write(datacenter, "replica", "m:replica", {
      self,
      epoch: 1,
      frozen: false,
      reported: null,
    } as unknown as ReplicaState);
  }
  const [first, second] = datacenters;
  progress(second, 8, []);
  const learnsMembers = () =>
    write(first, "value", "v:", { value: encodeMembers(members), version: 1 });
  return { world, ledger: observer.ledger, first, progress, learnsMembers, write };
}

const frontier = (slot: number): Frontier => [[1 as ReplicaId, slot]] as unknown as Frontier;
const members = {
  coordinator: 1,
  nextId: 3,
  members: [1, 2].map((id) => ({
    id,
    name: `dc-${id}`,
    peerUrl: `http://${id}`,
    apiUrl: `http://${id}`,
    voter: true,
    incarnation: null,
    leaving: false,
  })),
  removed: [],
} as unknown as Members;

/** For longer than a write can be in flight. */
const passTime = (world: World) => runUntil(world, pause(world, 2_000));

describe("a global floor above what a member has executed", () => {
  test("is a violation where it was raised though the member was known", async () => {
    const { world, first, progress, learnsMembers } = watched();
    learnsMembers();
    await passTime(world);
    progress(first, 9, frontier(9));
    assert.equal(world.violation?.invariant, "floor");
  });

  test("is no violation if it has not risen since the member became known", async () => {
    const { world, first, progress, learnsMembers } = watched();
    progress(first, 9, frontier(9));
    learnsMembers();
    await passTime(world);
    progress(first, 10, frontier(9));
    const violated = () => world.violation?.invariant ?? null;
    assert.equal(violated(), null);
    progress(first, 10, frontier(10));
    assert.equal(violated(), "floor");
  });
});

describe("a learner's floor above what another member has executed", () => {
  for (const [snapshotEpoch, expected] of [
    [1, null],
    [2, "floor"],
  ] as const)
    test(`is ${expected ? "a" : "no"} violation in epoch 1 with a snapshot of epoch ${snapshotEpoch}`, async () => {
      const { world, first, progress, learnsMembers, write } = watched();
      const link = { epoch: 1, voters: [2], format: 9, settled: { frontier: [], listed: [] } };
      write(first, "chain", "m:chain", { links: [link] });
      write(first, "ends", "m:ends", { snapshotEpoch, resyncCause: null, ends: [] });
      progress(first, 9, []);
      learnsMembers();
      await passTime(world);
      progress(first, 9, frontier(9));
      assert.equal(world.violation?.invariant ?? null, expected);
    });
});

test("an earlier value of a key is a violation once its deletion is executed", () => {
  const { world, ledger, first, progress, write } = watched();
  const writes = [{ kind: "value", id: "k", record: { value: null, version: 2 } }];
  recordDeletions(ledger, { instance: instanceId(1, 9), writes });
  const put = (version: number) =>
    write(first, "value", "v:k", { value: new Uint8Array(1), version });
  progress(first, 8, []);
  put(1);
  progress(first, 9, []);
  put(3);
  assert.equal(world.violation, null);
  put(1);
  assert.equal(world.violation?.invariant, "I30");
});
