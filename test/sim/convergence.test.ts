/** I19: how long each instance may stay open once all faults have ended. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { instanceId } from "../../protocol/ids.ts";
import type { ReplicaId, Slot } from "../../protocol/types.ts";
import { createDatacenter } from "../../sim/datacenter.ts";
import { type OpenSince, overdue } from "../../sim/invariants/convergence.ts";
import { createMirror, type Mirror } from "../../sim/invariants/ledger.ts";
import { openMember } from "../../store/keys.ts";
import { createUnencodedCodec } from "../../store/record-codec.ts";

const MAX_MS = 30_000;
const EVERY_MS = 100;

function member(number: number, { isLearning = false } = {}): Mirror {
  const mirror = createMirror(
    createDatacenter({ number, region: 0, codec: createUnencodedCodec() }),
  );
  if (!isLearning) mirror.progress = { executed: [], globalFloor: [] };
  return mirror;
}

const id = (replica: number, slot: number) => instanceId(replica as ReplicaId, slot as Slot);

/**
 * Polls as often as the simulator does. `openAt` gives a member's open instances. Returns when the
 * first was overdue, or null.
 */
function firstOverdue(
  members: readonly Mirror[],
  untilMs: number,
  openAt: (mirror: Mirror, nowMs: number) => readonly number[],
) {
  const since: OpenSince = new Map();
  for (let nowMs = 0; nowMs <= untilMs; nowMs += EVERY_MS) {
    for (const mirror of members)
      mirror.datacenter.disk.open.splice(
        0,
        Number.POSITIVE_INFINITY,
        ...openAt(mirror, nowMs).map(openMember),
      );
    const old = overdue(since, members, { nowMs, maxMs: MAX_MS });
    if (old !== null) return { nowMs, ids: old.ids };
  }
  return null;
}

describe("an instance is overdue", () => {
  test("if it stays open, whatever other instances come and go", () => {
    const stuck = id(2, 7);
    const openAt = ({ datacenter }: Mirror, nowMs: number) =>
      datacenter.number === 1 ? [id(1, 1 + nowMs / 1_000)] : [id(1, 1 + nowMs / 1_000), stuck];
    assert.deepEqual(firstOverdue([member(1), member(2)], 60_000, openAt), {
      nowMs: MAX_MS + EVERY_MS,
      ids: [stuck],
    });
  });

  test("also if it is open at one member after another", () => {
    const openAt = ({ datacenter }: Mirror, nowMs: number) =>
      datacenter.number === 1 + (Math.floor(nowMs / 20_000) % 2) ? [id(1, 1)] : [];
    assert.equal(firstOverdue([member(1), member(2)], 60_000, openAt)?.nowMs, MAX_MS + EVERY_MS);
  });

  test("but not if every instance finishes, nor at a learner during its snapshot transfer", () => {
    assert.equal(
      firstOverdue([member(1)], 90_000, (_, nowMs) => [id(1, 1 + Math.floor(nowMs / MAX_MS))]),
      null,
    );
    assert.equal(
      firstOverdue([member(1, { isLearning: true })], 90_000, () => [id(1, 1)]),
      null,
    );
  });
});
