/** `epoxy import` opens the exports and backups of earlier builds, as they wrote them. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { brotliDecompressSync } from "node:zlib";
import { importStage } from "../cli/import-stage.ts";
import { builds } from "./builds.ts";

const read = (name: string) => readFileSync(new URL(name, import.meta.url));
const permanent = { "s/binary": { base64: "AP8=" }, "s/empty": "", "s/text": "größer\n\u0085" };

async function imported(t, name: string) {
  const { run, stored, client } = await importStage(t);
  const { code, stderr } = await run("import -", { input: read(name).toString() });
  assert.equal(code, 0, stderr);
  const lease = (await client.get("s/ttl"))?.lease;
  const response = lease && (await client.raw(`/v1/leases/${lease}`));
  return [await stored(), response && JSON.parse(Buffer.from(response.bytes)).ttlMs];
}

// `epoxy export s/` of each release from 0.2.0 to 0.7.0 wrote these same bytes.
test("290e951: an export without a header is imported, except for the key whose TTL it lacks", async (t) => {
  assert.deepEqual(await imported(t, "plain-export-290e951.ndjson"), [permanent, undefined]);
});

// Written by `epoxy export s/ --ttls`.
test("290e951: the TTLs of an export without a header count from the import", async (t) => {
  assert.deepEqual(await imported(t, "plain-ttl-export-290e951.ndjson"), [
    { ...permanent, "s/ttl": "2" },
    86_361_143,
  ]);
});

// Written by `epoxy export s/`.
test("326c2ef: the TTLs of an export with a time count from that time", async (t) => {
  t.mock.method(Date, "now", () => Date.parse("2027-01-08T13:31:54.471Z"));
  assert.deepEqual(await imported(t, "timed-export-326c2ef.ndjson"), [
    { ...permanent, "s/ttl": "2" },
    86_349_683 - 3_600_000,
  ]);
});

test("a prefix is imported from the backup of every stored build", async (t) => {
  const { run, save, stored } = await importStage(t);
  for (const name of Object.values(builds).flat()) {
    const { lengths } = JSON.parse(read(`${name}/stored.json`));
    save({ backup: brotliDecompressSync(read(`${name}/data.br`)).subarray(-lengths.at(-1)) });
    const { code, stderr } = await run(
      `import ./backup --only binary --prefix ${name}/ --allow otherCluster`,
    );
    assert.equal(code, 0, stderr);
    assert.deepEqual(await stored(`${name}/`), { [`${name}/binary`]: { base64: "AP+ACg==" } });
  }
});
