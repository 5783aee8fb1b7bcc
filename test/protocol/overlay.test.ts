import assert from "node:assert/strict";
import { test } from "node:test";
import { overlay } from "../../protocol/overlay.ts";
import { fc } from "../support/fast-check.ts";

test("after a rollback, an overlay equals one that got only the writes before the savepoint", () => {
  const below = { get: (kind, id) => `${kind} ${id} below` };
  const kinds = ["value", "idempotency"];
  const ids = ["a", "b", "c"];
  const write = fc.record({
    kind: fc.constantFrom(...kinds),
    id: fc.constantFrom(...ids),
    record: fc.option(fc.nat()),
  });
  const content = (view) => ({
    writes: view.writes,
    records: kinds.flatMap((kind) => ids.map((id) => view.get(kind, id))),
  });
  fc.assert(
    fc.property(fc.array(fc.oneof(write, write, fc.nat(6))), (steps) => {
      const tested = overlay(below);
      let kept = [];
      for (const step of steps) {
        if (typeof step === "number") tested.rollBackTo(step);
        else tested.put(step);
        kept = typeof step === "number" ? kept.slice(0, step) : [...kept, step];
        const expected = overlay(below);
        for (const one of kept) expected.put(one);
        assert.deepEqual(content(tested), content(expected));
      }
    }),
  );
});
