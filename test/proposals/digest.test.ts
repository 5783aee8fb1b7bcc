import assert from "node:assert/strict";
import { test } from "node:test";
import { digestOfSum } from "../../proposals/core/digest.ts";
import { fc } from "../support/fast-check.ts";

test("the parts of a sum are combined modulo 2^128, with carries and borrows", () => {
  const part = fc.oneof(
    fc.constantFrom(0, -1, 2 ** 32, 2 ** 32 - 1, -(2 ** 32)),
    fc.integer({ min: -(2 ** 52), max: 2 ** 52 }),
  );
  fc.assert(
    fc.property(fc.tuple(part, part, part, part), (sum) => {
      const exact = sum.reduce((total, each) => (total << 32n) + BigInt(each), 0n);
      assert.equal(digestOfSum(sum), BigInt.asUintN(128, exact));
    }),
  );
});
