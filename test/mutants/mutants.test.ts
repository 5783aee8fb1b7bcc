/** Every mutant of `npm run mutants` can still be planted. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { mutants } from "./list.ts";
import { mutate, root } from "./tree.ts";

test("each mistake changes the code as it is now, and has its row in spec/INVARIANTS.md", () => {
  const table = readFileSync(join(root, "spec", "INVARIANTS.md"), "utf8");
  for (const mutant of mutants) {
    for (const [file, text] of mutate(mutant)) assert.notEqual(text, readFileSync(join(root, file), "utf8"), mutant.name);
    assert.ok(table.includes(`\n| ${mutant.name} |`), `no row for "${mutant.name}"`);
  }
  assert.equal(new Set(mutants.map(({ name }) => name)).size, mutants.length);
});

test("each test file that a mutant names exists", () => {
  for (const { name, tests } of mutants) for (const { file } of tests) assert.ok(existsSync(join(root, file)), `"${name}" names ${file}`);
});
