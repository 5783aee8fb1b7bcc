/** .dockerignore is an allow list, so a new source folder must be added to it. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { repository, textOf } from "../../support/doc-blocks.ts";

const allowed = [...textOf(".dockerignore").matchAll(/^!(.*)$/gm)].map(([, path = ""]) => path);

test("the image's build context has every folder and script that the build reads", () => {
  const folders = (JSON.parse(textOf("tsconfig.build.json")).include as string[]).map((pattern) =>
    pattern.replace("/**/*.ts", ""),
  );
  const files = [
    ...textOf("scripts/build.mjs").matchAll(/"((?:scripts|epoxy-client)\/[\w.-]+)"/g),
  ].map(([, path = ""]) => path);
  assert.ok(files.includes("scripts/bundle-workflows.mjs"));
  assert.deepEqual(
    [...folders, ...files].filter((path) => !allowed.includes(path)),
    [],
  );
});

test("everything that .dockerignore allows exists", () => {
  assert.deepEqual(
    allowed.filter((path) => !existsSync(join(repository, path))),
    [],
  );
});
