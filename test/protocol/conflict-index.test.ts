/** The conflict index in pages finds what one long list would: PROPOSAL 14, decision 0017. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { keyFootprint } from "../../protocol/conflict.ts";
import { dropIndex, isIdle, pagesAbove, register } from "../../protocol/conflict-index.ts";
import { covers, frontierIds } from "../../protocol/frontier.ts";
import { ownerOf, slotOf } from "../../protocol/ids.ts";
import type { Frontier, InstanceId, Write } from "../../protocol/types.ts";
import { createLimits } from "../../sim/limits.ts";
import { testView } from "../support/view.ts";
import { id, key } from "./arbitrary.ts";
import { payload } from "./voters.ts";

const limits = createLimits({ indexEntriesMax: 8, indexLatest: 2, indexPagesDropped: 3 });
const footprint = keyFootprint(key("k"));
const frontier = (...slots: readonly number[]): Frontier =>
  slots.flatMap((slot, i) => (slot === 0 ? [] : [[i + 1, slot]])) as unknown as Frontier;

/**
 * Registers the next slot of each of two columns in turn; all but the last `open` of each are
 * executed here, and `behind` fewer by all.
 */
function filled(
  count: number,
  { open, behind }: { readonly open: number; readonly behind: number },
) {
  const view = testView();
  const written: Write[] = [];
  const all: InstanceId[] = [];
  for (let slot = 1; slot <= count; slot++) {
    for (const column of [1, 2]) {
      const executed = Math.max(0, slot - open);
      const floor = Math.max(0, executed - behind);
      const progress = {
        executed: frontier(executed, executed),
        globalFloor: frontier(floor, floor),
      };
      const { writes } = register(
        view,
        { id: id(column, slot), payload: payload(1), known: progress.executed, progress },
        limits,
      );
      written.push(...writes);
      view.apply(writes);
      all.push(id(column, slot));
    }
  }
  return { view, written, all };
}

describe("the conflict index", () => {
  test("returns everything above any floor, however many pages there are", () => {
    const { view, all } = filled(100, { open: 3, behind: Infinity });
    assert.ok((view.get("index", footprint)?.older?.last ?? 0) > 10);
    for (const known of [
      frontier(),
      frontier(50),
      frontier(0, 50),
      frontier(97, 20),
      frontier(97, 97),
      frontier(100, 100),
    ]) {
      const progress = { executed: frontier(97, 97), globalFloor: [] };
      const { conflicts } = register(
        view,
        { id: id(3, 1), payload: payload(3), known, progress },
        limits,
      );
      const missing = all.filter((each) => !covers(known, each) && !conflicts.includes(each));
      assert.deepEqual(
        missing,
        [],
        `above ${frontierIds(known).map((each) => `${ownerOf(each)}.${slotOf(each)}`)}`,
      );
    }
  });

  for (const [name, open, most] of [
    ["a member is unreachable", 3, 12],
    ["nothing is executed here", Infinity, 4 * 8 + 1],
  ] as const) {
    test(`writes no more for an entry while ${name}`, () => {
      const { written } = filled(200, { open, behind: Infinity });
      assert.ok(
        written.every(
          ({ record }) =>
            record === null || (record as { entries: unknown[] }).entries.length <= most,
        ),
      );
    });
  }

  test("drops pages that the floor has passed, and all of them once it is idle", () => {
    const { view } = filled(200, { open: 3, behind: 30 });
    const { first, last } = view.get("index", footprint)?.older ?? { first: 0, last: 0 };
    assert.ok(first > 20 && last - first < 20, `pages ${first} to ${last}`);
    const floor = frontier(200, 200);
    assert.equal(isIdle(view.get("index", footprint), frontier(200, 199)), false);
    for (
      let index = view.get("index", footprint);
      index !== null;
      index = view.get("index", footprint)
    ) {
      assert.equal(isIdle(index, floor), true);
      view.apply(dropIndex(index, footprint, limits));
    }
    assert.deepEqual(pagesAbove(view, footprint, []), []);
    for (let page = 1; page <= last; page++)
      assert.equal(view.get("index", `o${page}.${footprint}`), null, `page ${page}`);
  });
});
