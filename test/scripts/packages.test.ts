import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { describe, test } from "node:test";
import { sameVersions } from "../../scripts/setup/packages.mjs";

test("the lock file has the optional binaries of every platform, without which `npm ci` refuses it", () => {
  const { packages } = JSON.parse(
    readFileSync(new URL("../../package-lock.json", import.meta.url), "utf8"),
  );
  const locked = new Set(Object.keys(packages).map((path) => path.split("node_modules/").at(-1)));
  const optional = Object.values(packages).flatMap((entry) =>
    Object.keys(entry.optionalDependencies ?? {}),
  );
  assert.deepEqual(
    optional.filter((name) => !locked.has(name)),
    [],
  );
});

test("every locked package accepts the oldest supported versions of Node, as `engine-strict` demands", () => {
  const require = createRequire(import.meta.url);
  // Fastify brings the library with which npm compares versions.
  const { satisfies } = createRequire(require.resolve("fastify"))("semver");
  const { packages } = require("../../package-lock.json");
  const refusing = Object.entries(packages).filter(
    ([, { engines, optional }]) =>
      !optional && !["20.19.0", "22.12.0"].every((node) => satisfies(node, engines?.node ?? "*")),
  );
  assert.deepEqual(
    refusing.map(([path]) => path),
    [],
  );
});

describe("npm ci is needed unless the installed packages match the lockfile", () => {
  const root = { version: "0.1.0" };
  const a = { version: "1.0.0" };
  const cases: {
    name: string;
    wanted: Parameters<typeof sameVersions>[0];
    installed: Parameters<typeof sameVersions>[1];
    same: boolean;
  }[] = [
    {
      name: "the same",
      wanted: { "": root, "node_modules/a": a },
      installed: { "node_modules/a": a },
      same: true,
    },
    {
      name: "one is missing",
      wanted: { "": root, "node_modules/a": a },
      installed: {},
      same: false,
    },
    {
      name: "another version",
      wanted: { "node_modules/a": a },
      installed: { "node_modules/a": { version: "1.0.1" } },
      same: false,
    },
    { name: "one too many", wanted: { "": root }, installed: { "node_modules/a": a }, same: false },
    {
      name: "another platform's binary is missing",
      wanted: { "node_modules/a": { ...a, optional: true } },
      installed: {},
      same: true,
    },
    {
      name: "an optional one that only this platform's registry has",
      wanted: { "": root },
      installed: { "node_modules/a": { ...a, optional: true } },
      same: true,
    },
    {
      name: "an optional one of another version",
      wanted: { "node_modules/a": { ...a, optional: true } },
      installed: { "node_modules/a": { version: "2.0.0" } },
      same: false,
    },
  ];
  for (const { name, wanted, installed, same } of cases) {
    test(name, () => assert.equal(sameVersions(wanted, installed), same));
  }
});
