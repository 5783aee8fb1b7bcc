/** Every mutant of `npm run mutants` can still be planted. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { mutants } from "./list.ts";
import { mutate, root } from "./tree.ts";

test("each mutant changes the code as it is now", () => {
  for (const mutant of mutants) {
    for (const [file, text] of mutate(mutant))
      assert.notEqual(text, readFileSync(join(root, file), "utf8"), mutant.name);
  }
  assert.equal(new Set(mutants.map(({ name }) => name)).size, mutants.length);
});

test("each test file that a mutant names exists", () => {
  for (const { name, tests } of mutants)
    for (const { file } of tests)
      assert.ok(existsSync(join(root, file)), `"${name}" names ${file}`);
});

test("each test name that a mutant gives matches a test in its file", () => {
  const misses = mutants.flatMap(({ name: mutant, tests }) =>
    tests
      .filter(
        ({ file, name }) =>
          name !== null && !testNames(file).some((each) => new RegExp(name).test(each)),
      )
      .map(({ file, name }) => `"${mutant}": ${file} has no test "${name}"`),
  );
  assert.deepEqual(misses, []);
});

/**
 * The names of a file's tests and suites, read from its text. A template is expanded with each
 * string literal of the file.
 */
function testNames(file: string): readonly string[] {
  // A schedule's test is named after its script.
  if (file.startsWith("test/scenarios/"))
    return readdirSync(join(root, dirname(file))).filter((name) => name.endsWith(".txt"));
  const source = readFileSync(join(root, file), "utf8");
  const literals = [
    "",
    ...[...source.matchAll(/"((?:[^"\\\n]|\\.)*)"/g)].map(([, text = ""]) => text),
  ];
  return [
    ...source.matchAll(
      /(?<![.\w])(?:test|testWindows|story|describe)\(\s*(["'`])((?:\\.|(?!\1).)*)\1/g,
    ),
  ].flatMap(([, quote, name = ""]) =>
    quote === "`" ? literals.map((literal) => name.replace(/\$\{[^}]*\}/g, () => literal)) : [name],
  );
}
