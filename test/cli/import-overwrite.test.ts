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
      /^1 key is not written, because it is a semaphore, has a lease with a holder.*\n {2}leader\n$/,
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
    let writes = 0;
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

test("an import skips the key of a held semaphore, as its dry run shows", async (t) => {
  const { run, client } = await importStage(t);
  const input = linesOf(["sem", "new"]);
  await client.lock("sem", { limit: 2, ttlMs: DAY_MS }, async () => {
    const before = await client.get("sem");
    assert.match((await run("import - --dry-run", { input })).stdout, /^skip sem$/m);
    const { code, stdout } = await run("import -", { input });
    assert.deepEqual([code, stdout, await client.get("sem")], [3, "1 key written\n", before]);
  });
});

test("an import skips a semaphore that is acquired after its key was read", async (t) => {
  const { run, client } = await importStage(t);
  const { code } = await run("import -", {
    input: linesOf(["sem"]),
    aroundPropose: (send) => client.put("sem", "epoxy-semaphore:2").then(send),
  });
  assert.deepEqual([code, (await client.get("sem")).value], [3, "epoxy-semaphore:2"]);
});

test("a permanent key that keeps changing is overwritten", async (t) => {
  const { run, client, fill } = await importStage(t);
  await fill({ k: "old" });
  const { code } = await run("import -", {
    input: linesOf(["k"]),
    aroundPropose: (send) => client.put("k", "theirs").then(send),
  });
  assert.deepEqual([code, (await client.get("k")).value], [0, "imported"]);
});

test("an import reads many keys in one request, and finds the leader's key among them", async (t) => {
  const { run, client, fill, reads } = await importStage(t);
  const keys = Array.from({ length: 500 }, (_, i) => `k/${i}`);
  await fill(Object.fromEntries(keys.map((key) => [key, "old"])));
  await client.elect("leader", "paris", { ttlMs: DAY_MS });
  const input = linesOf(keys.toSpliced(300, 0, "leader"));
  const { written, skipped } = JSON.parse((await run("import - --json", { input })).stdout);
  assert.deepEqual([written, skipped.keys], [500, ["leader"]]);
  assert.ok(reads.length <= 4, `${reads}`);
});

test("an import reads keys separately if their values exceed one response", async (t) => {
  const { run, client } = await importStage(t);
  const keys = ["a", "b", "c", "d"];
  for (const key of keys) await client.put(key, "x".repeat(1_000_000));
  await client.elect("leader", "paris", { ttlMs: DAY_MS });
  const { stdout } = await run("import - --json", { input: linesOf([...keys, "leader"]) });
  const { written, skipped } = JSON.parse(stdout);
  assert.deepEqual([written, skipped.keys], [4, ["leader"]]);
});

// The last two keys differ within a character.
const unicodeKeys = [...Array.from({ length: 300 }, (_, i) => `shop/é${i}`), "shop/é", "shop/è"];

test("an import reads no key if the prefix that all of its keys share is empty", async (t) => {
  const { run, fill, reads } = await importStage(t);
  await fill({ other: "1", "shop/a": "1" });
  const { stdout } = await run("import -", { input: linesOf(unicodeKeys) });
  assert.deepEqual([stdout, reads], ["302 keys written\n", []]);
});

test("an import skips a leader that is elected after it has found the prefix empty", async (t) => {
  const { run, client } = await importStage(t);
  const { stdout } = await run("import - --json", {
    input: linesOf(unicodeKeys),
    aroundList: (list, query) =>
      list(query).finally(() => client.elect("shop/è", "paris", { ttlMs: DAY_MS })),
  });
  const { written, skipped } = JSON.parse(stdout);
  assert.deepEqual([written, skipped.keys], [301, ["shop/è"]]);
  assert.equal((await client.get("shop/è")).value, "paris");
});
