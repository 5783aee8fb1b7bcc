/** An import that overwrites without comparing never takes a key from the holder of its lease. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DAY_MS, importStage } from "./import-stage.ts";

const linesOf = (keys: readonly string[], ttlMs?: number) =>
  keys.map((key) => `${JSON.stringify({ key, value: "imported", ttlMs })}\n`).join("");

for (const ttlMs of [undefined, DAY_MS]) {
  const entry = ttlMs === undefined ? "a permanent entry" : "an entry with a TTL";

  test(`${entry} replaces every key but a leader's, and the import exits with 3`, async (t) => {
    const { run, client, fill, stored } = await importStage(t);
    await client.elect("leader", "paris", { ttlMs: DAY_MS });
    await client.put("ttl", "old", { ttlMs: DAY_MS });
    await fill({ plain: "old" });
    const before = await client.get("leader");
    const input = linesOf(["leader", "ttl", "plain", "new"], ttlMs);
    const { code, stdout, stderr } = await run("import -", { input });
    assert.match(
      stderr,
      /^1 key is not written, because it has a lease with a holder.*\n {2}leader\n$/,
    );
    assert.deepEqual([code, stdout, await client.get("leader")], [3, "3 keys written\n", before]);
    assert.deepEqual(await stored(), {
      leader: "paris",
      ttl: "imported",
      plain: "imported",
      new: "imported",
    });
    assert.equal((await client.get("ttl")).lease === undefined, ttlMs === undefined);
  });

  test(`${entry} does not replace a key that gets a holder after it was read`, async (t) => {
    const { run, client } = await importStage(t);
    await client.put("k", "old", { ttlMs: DAY_MS });
    const lease = await client.lease({ ttlMs: DAY_MS });
    // The first write of a permanent entry comes before the read.
    let writes = ttlMs === undefined ? -1 : 0;
    const around = async (send) => {
      if (writes++ === 0) await client.put("k", "held", { lease });
      return send();
    };
    const input = linesOf(["k"], ttlMs);
    const { code } = await run("import -", { input, aroundPropose: around, aroundPut: around });
    assert.deepEqual([code, (await client.get("k")).lease], [3, lease.id]);
  });
}

test("a key whose TTL is set again before each write is skipped in the end", async (t) => {
  const { run, client } = await importStage(t);
  const { code, stdout } = await run("import - --json", {
    input: linesOf(["k"]),
    aroundPropose: (send) => client.put("k", "theirs", { ttlMs: DAY_MS }).then(send),
  });
  assert.deepEqual([code, JSON.parse(stdout).skipped.keys], [3, ["k"]]);
});

test("a large import into an empty cluster replaces a key that it has written with a TTL", async (t) => {
  const { run, client } = await importStage(t);
  const others = Array.from({ length: 300 }, (_, i) => `other/${i}`);
  const input = linesOf(["k"], DAY_MS) + linesOf([...others, "k"]);
  const { code } = await run("import -", { input });
  assert.deepEqual([code, (await client.get("k")).lease], [0, undefined]);
});

test("a dry run shows that a leader's key would be skipped", async (t) => {
  const { run, client } = await importStage(t);
  await client.elect("leader", "paris", { ttlMs: DAY_MS });
  const { code, stdout } = await run("import - --dry-run", { input: linesOf(["leader"]) });
  assert.deepEqual([code, stdout], [3, "skip leader\n0 keys would be written\n"]);
});
