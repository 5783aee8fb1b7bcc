/**
 * What commands do to leases, sentence by sentence of spec/LEASES.md steps 4 to 6, and the
 * schedules that are about their order alone.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { accessesConflict, footprints } from "../../protocol/conflict.ts";
import { ENDED_LEASE } from "../../protocol/leases.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import { applyEntries } from "../../protocol/state-machine.ts";
import type {
  Command,
  CommandResult,
  Expectation,
  LeaseId,
  Payload,
} from "../../protocol/types.ts";
import { type TestView, testView } from "../support/view.ts";
import { bytes, id, key } from "./arbitrary.ts";

const [l, m] = ["aa".repeat(16), "bb".repeat(16)] as [LeaseId, LeaseId];
const absent: Expectation = { kind: "oneOf", values: [null] };
const grant = (lease: LeaseId): Command => ({ kind: "grantLease", lease, ttlMs: 5_000 });
const renew = (lease: LeaseId): Command => ({ kind: "renewLease", lease });
const end = (lease: LeaseId, renewals: number | null): Command => ({
  kind: "endLease",
  lease,
  renewals,
});
const release = (attachments: number | null, renewals = 0): Command => ({
  kind: "releaseLease",
  lease: l,
  renewals,
  attachments,
});
const attach = (lease: LeaseId, value: string, expect: Expectation | null = null) =>
  ({ kind: "attach", key: key("k"), lease, expect, value: bytes(value) }) as const;
const remove = (lease: LeaseId): Command => ({ kind: "deleteLeased", key: key("k"), lease });
const set = (value: string): Command => ({ kind: "set", key: key("k"), value: bytes(value) });

function run(view: TestView, ...commands: readonly Command[]): CommandResult[] {
  const state = overlay(view);
  const [outcome] = applyEntries(state, id(1, 1), [{ commands, idempotency: null }], limits);
  view.apply(state.writes);
  assert.ok(outcome?.kind === "results");
  return [...outcome.results];
}
const kinds = (view: TestView, ...commands: readonly Command[]) =>
  run(view, ...commands).map(({ kind }) => kind);

describe("step 4: lease commands", () => {
  test("a lease is granted, renewed, and ended if it was not renewed since", () => {
    const view = testView();
    assert.deepEqual(run(view, grant(l)), [{ kind: "leaseGranted", lease: l, ttlMs: 5_000 }]);
    assert.deepEqual(run(view, renew(l), end(l, 0)), [
      { kind: "leaseRenewed", ttlMs: 5_000 },
      { kind: "leaseRenewed", ttlMs: 5_000 },
    ]);
    assert.deepEqual(view.get("lease", l), { ttlMs: 5_000, renewals: 1 });
    assert.deepEqual(kinds(view, end(l, 1), end(l, 1), end(l, null), renew(l)), [
      "leaseEnded",
      "leaseNotFound",
      "leaseNotFound",
      "leaseNotFound",
    ]);
    assert.deepEqual(kinds(view, grant(m), renew(m), end(m, null)), [
      "leaseGranted",
      "leaseRenewed",
      "leaseEnded",
    ]);
  });

  test("a release ends a lease only with its present counts, and an attachment that fails does not count", () => {
    const view = testView();
    assert.equal(kinds(view, grant(l), attach(l, "v"), release(0)).at(-1), "leaseRenewed");
    run(
      view,
      { kind: "txn", checks: [], commands: [attach(l, "v"), attach(l, "v", absent)] },
      attach(l, "v"),
      renew(l),
    );
    assert.deepEqual(
      kinds(view, release(null, 1), release(0, 1), release(1, 0)),
      Array(3).fill("leaseRenewed"),
    );
    assert.deepEqual(kinds(view, release(1, 1), attach(l, "v")), ["leaseEnded", "leaseNotFound"]);
  });

  test("an attached key names its lease, also after an add, and not after another write", () => {
    const view = testView();
    const get: Command = { kind: "get", key: key("k") };
    const lease = () => view.get("value", "k")?.lease ?? null;
    run(view, grant(l), attach(l, "1"));
    assert.deepEqual(run(view, get), [
      { kind: "leasedValue", value: bytes("1"), version: 1, lease: l },
    ]);
    run(view, { kind: "add", key: key("k"), delta: 2n });
    assert.equal(lease(), l);
    assert.deepEqual(run(view, set("3"), get)[1], { kind: "value", value: bytes("3"), version: 3 });
    assert.equal(lease(), null);
    run(view, attach(l, "4"), { kind: "delete", key: key("k") });
    assert.equal(lease(), null);
  });

  test("an unmet expectation takes precedence over a missing lease", () => {
    const view = testView();
    assert.deepEqual(kinds(view, set("x"), attach(l, "y", absent), attach(l, "y")), [
      "written",
      "expectedValueDoesNotMatch",
      "leaseNotFound",
    ]);
    const txn = {
      kind: "txn",
      checks: [],
      commands: [{ kind: "set", key: key("other"), value: bytes("1") }, attach(l, "y")],
    } as const;
    assert.deepEqual(kinds(view, txn), ["leaseNotFound"]);
    assert.equal(view.get("value", "other"), null);
    assert.deepEqual(view.get("value", "k"), { value: bytes("x"), version: 1 });
  });
});

test("step 5: renewals and attachments commute, and both are ordered against the end", () => {
  const payload = (...commands: readonly Command[]): Payload => ({
    seq: 1,
    entries: [{ commands, idempotency: null }],
  });
  const conflict = (a: Command, b: Command) => {
    const other = footprints(payload(b));
    return [...footprints(payload(a))].some(
      ([name, access]) => accessesConflict(access, other.get(name) ?? "read") && other.has(name),
    );
  };
  const elsewhere = { ...attach(l, "v"), key: key("j") };
  assert.equal(conflict(renew(l), renew(l)), false);
  assert.equal(conflict(renew(l), attach(l, "v")), false);
  assert.equal(conflict(elsewhere, attach(l, "v")), false);
  assert.equal(conflict({ kind: "txn", checks: [], commands: [elsewhere] }, renew(l)), false);
  for (const one of [renew(l), attach(l, "v"), end(l, null), grant(l)])
    assert.equal(conflict(end(l, 0), one), true);
  for (const one of [renew(l), attach(l, "v"), release(null)])
    assert.equal(conflict(release(0), one), true);
  assert.equal(conflict(remove(l), set("v")), true);
  assert.equal(conflict(end(l, 0), renew(m)), false);
});

describe("schedules of one order", () => {
  test("H1: a replica with a snapshot still has the record of the ended lease, and a late attachment fails there, too", () => {
    const dropped = testView();
    const kept = testView();
    for (const view of [dropped, kept]) run(view, grant(l), attach(l, "v"), end(l, 0), remove(l));
    kept.apply([{ kind: "lease", id: l, record: ENDED_LEASE }]);
    for (const view of [dropped, kept]) {
      assert.deepEqual(
        kinds(view, attach(l, "late"), renew(l), end(l, 0), end(l, null)),
        Array(4).fill("leaseNotFound"),
      );
      assert.deepEqual(view.get("value", "k"), { value: null, version: 2 });
    }
  });

  test("H2: a second delete for the old lease leaves the key to its new owner", () => {
    const view = testView();
    run(view, grant(l), attach(l, "old"), end(l, 0), remove(l), grant(m), attach(m, "new"));
    assert.deepEqual(run(view, remove(l)), [{ kind: "written", version: 3 }]);
    assert.deepEqual(view.get("value", "k"), { value: bytes("new"), version: 3, lease: m });
  });

  test("H3: whichever of a renewal and an end is first, the other one's result shows it", () => {
    const before = () => {
      const view = testView();
      run(view, grant(l));
      return view;
    };
    assert.deepEqual(kinds(before(), renew(l), end(l, 0)), ["leaseRenewed", "leaseRenewed"]);
    assert.deepEqual(kinds(before(), end(l, 0), renew(l)), ["leaseEnded", "leaseNotFound"]);
  });

  test("H8: an owner that restarts moves its key to its new lease, and the end of the old one leaves it", () => {
    const view = testView();
    run(view, grant(l), attach(l, "me", absent), grant(m));
    assert.deepEqual(
      kinds(
        view,
        attach(m, "me", { kind: "oneOf", values: [null, bytes("me")] }),
        end(l, 0),
        remove(l),
      ),
      ["written", "leaseEnded", "written"],
    );
    assert.deepEqual(view.get("value", "k"), { value: bytes("me"), version: 2, lease: m });
  });

  test("H10: a lock that is released twice is not taken from its next holder, even under the same lease", () => {
    const view = testView();
    run(view, grant(l), attach(l, "task 1", absent));
    const giveBack: Command = {
      kind: "checkAndSet",
      key: key("k"),
      expect: { kind: "version", version: 1 },
      newValue: null,
    };
    assert.deepEqual(kinds(view, giveBack, attach(l, "task 2", absent), giveBack), [
      "written",
      "written",
      "expectedValueDoesNotMatch",
    ]);
    assert.equal(view.get("value", "k")?.version, 3);
  });
});
