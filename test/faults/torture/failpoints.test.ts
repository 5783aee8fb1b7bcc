/**
 * A campaign skips a failpoint that is not reached in time, so it would not notice one that was
 * renamed or removed.
 */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { failpoint } from "../../../server/telemetry/failpoint.ts";
import { textOf } from "../../support/doc-blocks.ts";
import { driverSteps, memberSteps, steps } from "./failpoints/steps.ts";

test("the campaigns use each failpoint of the source, and no other", () => {
  const inSource = ["proposals", "store", "activities"]
    .flatMap((folder) =>
      readdirSync(new URL(`../../../${folder}`, import.meta.url), { recursive: true }).map(
        (file) => `${folder}/${file}`,
      ),
    )
    .filter((file) => file.endsWith(".ts"))
    .flatMap((file) => [...textOf(file).matchAll(/failpoint\?\.\(["`](.*)["`]\)/g)])
    .map(([, name]) => name.replace(/^\S+\}/, "KIND"));
  const used = [...steps, ...driverSteps, ...memberSteps.map(({ at }) => at)].map((name) =>
    inSource.includes(name) ? name : name.replace(/^\w+/, "KIND"),
  );
  assert.deepEqual(inSource.sort(), [...new Set(used)].sort());
});

test("a process without the campaign's hook has no failpoints", () => {
  assert.equal(failpoint, undefined);
});
