/**
 * `npm run check` type-checks the source alone. The files in this folder's tsconfig.json assert
 * something by their types:
 *
 * - client-cases.ts: what users of the client may and may not write.
 * - program-of-0-7-0.ts: what compiled with the previous release still does.
 * - wire-examples.ts and arbitraries.ts: the wire tests have an example of every message and
 *   record, and generate every field.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const tsc = fileURLToPath(new URL("../../node_modules/typescript/bin/tsc", import.meta.url));
const project = fileURLToPath(new URL("tsconfig.json", import.meta.url));

test("the client's types accept and refuse what they should, and the wire tests cover every message, record and field", () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [tsc, "-p", project], {
    encoding: "utf8",
  });
  assert.equal(status, 0, `${stdout}${stderr}`);
});
