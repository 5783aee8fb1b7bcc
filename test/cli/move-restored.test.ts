/**
 * A lease from before a restore takes no new key (spec/LEASES.md step 15), which must not hold up
 * the other keys of its folder.
 */
import assert from "node:assert/strict";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { withIo } from "../../cli/io.ts";
import { run } from "../../cli/run.ts";
// Loaded first, because virtual time does not wait for an import.
import "../../cli/commands/move.ts";
import { virtualClient } from "../support/clients.ts";
import { restoreInto } from "../support/restore.ts";
import { createMemoryCluster } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";

const ttlMs = 604_800_000;

async function restoredFolder(t) {
  const { urlOf, servers } = await virtualDatacenters(t);
  const before = virtualClient(t, { endpoints: [urlOf(1)] });
  await before.put("from/old", "v", { ttlMs });
  await before.put("sibling", "other", { lease: (await before.get("from/old")).lease });
  const backup = (await servers[0].app.inject("/v1/backup")).rawPayload;
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, { name: "backup", read: () => Readable.from([backup]) });
  await cluster.begin();
  const { url } = await virtualServer(t, {
    replica: cluster.replica(1),
    store: cluster.process(1).store,
  });
  const client = virtualClient(t, { endpoints: [url] });
  await client.put("from/permanent", "v");
  await client.put("from/new", "v", { ttlMs });
  const epoxy = async (words: string) => {
    const output = new PassThrough();
    const io = {
      stdin: Readable.from([]),
      stdout: output,
      stderr: output,
      env: {},
      createClient: (options) => virtualClient(t, options),
    };
    await withIo(io, () => run([...words.split(" "), "--api", url]));
    return `${await text(output.end())}exit ${io.exitCode}`;
  };
  return { client, epoxy };
}

for (const command of ["mv", "cp"])
  test(`${command} and its dry run skip and name a key with a restored TTL, and take the others`, async (t) => {
    const { client, epoxy } = await restoredFolder(t);
    const line = `${command} from/ to/ --prefix`;
    assert.match(
      await epoxy(`${line} --dry-run`),
      /skip:leaseEnded\tfrom\/old.*2 keys would be.*before a restore.*exit 0$/s,
    );
    assert.match(
      await epoxy(line),
      /2 keys (moved|copied)\n1 key skipped: .*a new TTL.\n {2}from\/old\nexit 3$/,
    );
    const names = async () => (await client.list({ prefix: "to/" })).entries.map(({ key }) => key);
    assert.deepEqual(await names(), ["to/new", "to/permanent"]);
    // A key that has the lease already can be rewritten.
    assert.match(
      await epoxy("cp from/old sibling --overwrite"),
      /1 key copied, 1 overwritten\nexit 0$/,
    );
    await client.put("from/old", "v", { ttlMs });
    assert.match(await epoxy(line), /exit 0$/);
    assert.deepEqual(await names(), ["to/new", "to/old", "to/permanent"]);
  });
