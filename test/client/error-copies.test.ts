/** `instanceof` with two copies of the error classes in one process. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { transformSync } from "esbuild";
import * as ours from "../../epoxy-client/src/core/errors.ts";
import { textOf } from "../support/doc-blocks.ts";

/** It is minified, so its classes have other names too. */
function loadCopy(): typeof ours {
  const source = textOf("epoxy-client/src/core/errors.ts");
  const { code } = transformSync(source, { loader: "ts", format: "cjs", minify: true });
  const module = { exports: {} };
  new Function("module", code)(module);
  return module.exports as typeof ours;
}
const theirs = loadCopy();
const failure = { code: "timeout", message: "late", status: null, endpoint: "", details: {} };
const classesOf = (value: unknown, copy: typeof ours) =>
  ["RequestError", "NothingHappened", "OutcomeUnknown"].filter(
    (name) => value instanceof copy[name],
  );

test("an error is an instance of its class and of RequestError in every copy, and of no other", () => {
  assert.notEqual(ours.RequestError, theirs.RequestError);
  for (const name of ["NothingHappened", "OutcomeUnknown"])
    for (const thrower of [ours, theirs])
      for (const catcher of [ours, theirs])
        assert.deepEqual(classesOf(new thrower[name](failure), catcher), ["RequestError", name]);
});

test("a program's subclass matches only its own instances, which match their bases in every copy", () => {
  class Conflict extends ours.NothingHappened {}
  class Stale extends Conflict {}
  class Denied extends ours.NothingHappened {}
  class Other extends ours.RequestError {}
  const errors = [Conflict, Stale, Denied, Other, ours.NothingHappened, theirs.NothingHappened].map(
    (Class) => new Class(failure),
  );
  assert.deepEqual(
    errors.map((error) => error instanceof Conflict),
    [true, true, false, false, false, false],
  );
  assert.deepEqual(classesOf(new Stale(failure), theirs), ["RequestError", "NothingHappened"]);
  assert.deepEqual(classesOf(new Other(failure), theirs), ["RequestError"]);
});

test("a value that only looks like such an error is none", () => {
  const error = new ours.OutcomeUnknown(failure);
  const copied = [{ ...error }, Object.assign(new Error("late"), error), structuredClone(error)];
  const others = [undefined, null, 7, "OutcomeUnknown", Object.create(null), ours.OutcomeUnknown];
  for (const value of [...copied, ...others, ours.RequestError.prototype])
    assert.deepEqual(classesOf(value, ours), []);
});

test("the brands keep their names, which the copies of other releases look for", () => {
  for (const [name, { prototype }] of Object.entries(ours))
    assert.equal(prototype[Symbol.for(`epoxy.${name}`)], true);
});
