/** `epoxy-client` as it is packed. `npm run test:install` has npm install it. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { describeClientPackage, installPacked, packageFolder } from "../support/client-package.ts";

describeClientPackage("the packed client", installPacked);

test("the client's package has the version of Epoxy, and is built with the same tools", () => {
  const read = (folder: string) => JSON.parse(readFileSync(join(packageFolder, folder, "package.json"), "utf8"));
  const [small, whole] = [read("."), read("..")];
  const { version, license, engines } = whole;
  assert.deepEqual({ version, license, engines }, { version: small.version, license: small.license, engines: small.engines });
  const all = { ...whole.dependencies, ...whole.devDependencies };
  for (const [name, wanted] of Object.entries(small.devDependencies)) assert.equal(wanted, all[name], name);
  assert.deepEqual(small.dependencies, { undici: `^${all.undici}` });
});
