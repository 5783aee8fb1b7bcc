/** Deletions, versions and adds in an epoch that purges tombstones: spec/TOMBSTONES.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { submit } from "../../protocol/acceptor.ts";
import { makeLink, verifyLinks } from "../../protocol/chain.ts";
import { executeComponents, planExecution } from "../../protocol/execution.ts";
import { defaultFormats, formatOf, newestAfter, purgesTombstones } from "../../protocol/format.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { encodeMembers } from "../../protocol/members.ts";
import { overlay } from "../../protocol/overlay.ts";
import { applyEntries } from "../../protocol/state-machine.ts";
import type {
  ChainLink,
  Command,
  KeyState,
  Payload,
  PurgeState,
  Write,
} from "../../protocol/types.ts";
import { testView } from "../support/view.ts";
import { bytes, id, key, noMembers } from "./arbitrary.ts";
import { chain, first, hash, instance, replica } from "./chain-records.ts";

const k = key("k");
const set: Command = { kind: "set", key: k, value: bytes("x") };
const add: Command = { kind: "add", key: k, delta: 1n };
const remove: Command = { kind: "delete", key: k };
const purge = (version: number): Command => ({ kind: "forget", key: k, version });
const payloadOf = (command: Command, above: number | null, { day = 1, seq = 1 } = {}): Payload => ({
  seq,
  entries: [
    { commands: [command], idempotency: null },
    ...(above === null
      ? []
      : [{ commands: [{ kind: "above", version: above, day } as const], idempotency: null }]),
  ],
});

/** What the key is after these, each with the floor that its instance names. */
function keyAfter(
  first: KeyState | null,
  ...all: readonly (readonly [Command, number | null, day?: number])[]
): KeyState | null {
  const view = testView(first === null ? [] : [{ kind: "value", id: k, record: first }]);
  for (const [command, above, day] of all) {
    const inside = overlay(view);
    applyEntries(
      inside,
      id(1, 1),
      payloadOf(command, above, day === undefined ? {} : { day }).entries,
      limits,
    );
    view.apply(inside.writes);
  }
  return view.get("value", k);
}

describe("the epoch", () => {
  const next = (previous: ChainLink, format?: number) =>
    makeLink(
      { previous, voters: previous.voters, settled: previous.settled, members: noMembers, format },
      hash,
    );
  const formats = defaultFormats;
  const begin = () => next(first, newestAfter(first, formats, true));
  const sent = ({ format: _, ...link }: ChainLink): ChainLink => link;

  test("step 1: says in its link whether it purges, and all later ones do too", () => {
    const purging = begin();
    assert.deepEqual([first, purging, next(purging)].map(purgesTombstones), [false, true, true]);
    assert.deepEqual([purging, next(purging)].map(formatOf), [formats.newest, formats.newest]);
    assert.throws(() => next(purging, newestAfter(first, formats)), {
      name: "InvariantViolation",
    });
    assert.deepEqual(verifyLinks([first], [sent(purging)], hash, formats), {
      kind: "ok",
      chain: [first, purging],
    });
  });

  test("step 3: an instance names the floor and the day of the transaction that writes it, read again each time", () => {
    const purging = begin();
    const members = (purging?: PurgeState): Write => ({
      kind: "value",
      id: "",
      record: {
        value: encodeMembers(
          purging === undefined ? noMembers : { ...noMembers, forgetting: purging },
        ),
        version: 1,
      },
    });
    const named = (...writes: readonly Write[]) => {
      const { reply } = submit(
        testView([replica(1, 2), ...writes]),
        { id: id(1, 9), payload: payloadOf(set, null) },
        limits,
      );
      return reply.kind === "submitted" ? reply.payload : reply.kind;
    };
    assert.deepEqual(
      named(chain(first, next(first)), members({ day: 3, hour: 9, floor: 7 })),
      payloadOf(set, null),
    );
    assert.deepEqual(named(chain(first, purging), members()), payloadOf(set, 0, { day: 0 }));
    assert.deepEqual(
      named(chain(first, purging), members({ day: 3, hour: 9, floor: 7 })),
      payloadOf(set, 7, { day: 3 }),
    );
  });
});

describe("versions", () => {
  test("are unchanged in an epoch that purges nothing", () => {
    assert.deepEqual(keyAfter(null, [set, null]), { value: bytes("x"), version: 1 });
    assert.deepEqual(keyAfter(null, [add, null], [remove, null]), { value: null, version: 2 });
  });

  test("step 4: a key's first version is above the floor, and later ones increase by one", () => {
    assert.deepEqual(keyAfter(null, [set, 7]), { value: bytes("x"), version: 8 });
    assert.deepEqual(keyAfter(null, [set, 7], [set, 20]), { value: bytes("x"), version: 9 });
    assert.deepEqual(keyAfter({ value: null, version: 3 }, [set, 7]), {
      value: bytes("x"),
      version: 4,
    });
    assert.deepEqual(keyAfter(null, [remove, 7]), null);
  });

  test("step 6: a tombstone records its day", () => {
    assert.deepEqual(keyAfter(null, [set, 7], [remove, 7, 4]), {
      value: null,
      version: 9,
      note: 4,
    });
    assert.deepEqual(keyAfter(null, [set, 0], [remove, 0, 0]), { value: null, version: 2 });
  });

  test("step 8: only the tombstone of that version is purged", () => {
    const deleted: KeyState = { value: null, version: 3, note: 1 };
    assert.equal(keyAfter(deleted, [purge(3), 7]), null);
    assert.deepEqual(keyAfter(deleted, [purge(2), 7]), deleted);
    assert.deepEqual(keyAfter(deleted, [set, 7], [purge(4), 7]), {
      value: bytes("x"),
      version: 4,
    });
    assert.deepEqual(keyAfter(deleted, [purge(3), 7], [set, 7]), {
      value: bytes("x"),
      version: 8,
    });
  });
});

test("step 5: adds with different floors commute", () => {
  const deleted: KeyState = { value: null, version: 3, note: 1 };
  const orders = [
    [2, 9, 5],
    [2, 5, 9],
    [5, 2, 9],
    [5, 9, 2],
    [9, 2, 5],
    [9, 5, 2],
  ];
  const inOrders = (state: KeyState | null) =>
    orders.map((floors) => keyAfter(state, ...floors.map((floor) => [add, floor] as const)));
  for (const state of inOrders(null))
    assert.deepEqual(state, { value: bytes("3"), version: 12, note: 9 });
  for (const state of inOrders(deleted)) assert.deepEqual(state, { value: bytes("3"), version: 6 });
  for (const state of inOrders({ value: bytes("0"), version: 1 }))
    assert.deepEqual(state, { value: bytes("3"), version: 4 });
  assert.deepEqual(keyAfter(null, [add, 2], [set, 9], [add, 9]), { value: bytes("x"), version: 4 });
});

test("step 8: in a cycle the tombstone is purged after a write that names no floor yet", () => {
  const old = id(1, 1);
  const between = id(2, 1);
  const purges = id(3, 1);
  const committed = (one: typeof old, value: Payload, ...deps: readonly (typeof old)[]) =>
    instance(one, { phase: "committed", value, deps: { floor: [], explicit: deps } });
  const view = testView([
    replica(1, 1),
    chain(first),
    { kind: "value", id: k, record: { value: null, version: 5 } },
    committed(old, payloadOf(set, 0, { seq: 30 }), between),
    committed(between, payloadOf(set, 0, { seq: 20 }), purges),
    committed(purges, payloadOf(purge(5), 5, { seq: Number.MAX_SAFE_INTEGER }), old),
  ]);
  const plan = planExecution(view, purges, { executedHint: () => false, visitMax: 100 });
  assert.ok(plan.kind === "ready");
  assert.deepEqual(plan.components, [[between, old, purges]]);
  const { writes } = executeComponents(view, plan.components, limits);
  view.apply(writes);
  assert.equal(view.get("value", k)?.version, 7);
});
