/** The manifest of `epoxy-client`. package.slow.test.ts runs the packed package. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

test("the client's package has the version of Epoxy, and is built with the same tools", () => {
  const read = (folder: string) =>
    JSON.parse(readFileSync(new URL(`../../${folder}/package.json`, import.meta.url), "utf8"));
  const small = read("epoxy-client");
  const whole = read(".");
  const { version, license, engines } = whole;
  assert.deepEqual(
    { version, license, engines },
    { version: small.version, license: small.license, engines: small.engines },
  );
  const all = { ...whole.dependencies, ...whole.devDependencies };
  for (const [name, wanted] of Object.entries(small.devDependencies))
    assert.equal(wanted, all[name], name);
  assert.deepEqual(small.dependencies, { undici: `^${all.undici}` });
});
