/** `epoxy cas` on keys with a TTL. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualCli } from "./virtual-cli.ts";

const ttl = { ttlMs: 600_000 };

test("cas warns if, and only if, it makes a key permanent", async (t) => {
  const { rival, run } = await virtualCli(t);
  await rival.put("k", "a", ttl);
  assert.doesNotMatch((await run("cas k --expect other --value b")).stderr, /permanent/);
  const write = () => run("cas k --expect a --value b --idempotency-key once");
  const { code, stderr } = await write();
  assert.match(stderr, /^"k" had a TTL .* now permanent.*--keep-ttl\n$/);
  assert.deepEqual([code, await rival.get("k")], [0, { key: "k", value: "b", version: 2 }]);
  assert.equal((await run("cas k --version 2 --value c")).stderr, "");
  await rival.put("k", "a", ttl);
  assert.equal((await write()).stderr, "", "a retry writes nothing");
  assert.equal((await run("cas k --expect a --delete")).stderr, "");
});

test("--keep-ttl keeps the lease, and has the results of a plain cas", async (t) => {
  const { client, run } = await virtualCli(t);
  const outcomeOf = async (words: string) => {
    const { code, stdout } = await run(`cas ${words} --json`);
    return [code, JSON.parse(stdout).results];
  };
  await client.put("k", "a", ttl);
  await client.put("plain", "a");
  const { lease } = await client.get("k");
  for (const words of [
    "--expect a --value b",
    "--expect a --value c",
    "--absent --value c",
    "--version 2 --value d",
  ])
    assert.deepEqual(
      await outcomeOf(`k ${words} --keep-ttl`),
      await outcomeOf(`plain ${words}`),
      words,
    );
  assert.deepEqual(await client.get("k"), { key: "k", value: "d", version: 3, lease });
  assert.deepEqual(await outcomeOf("new --absent --value v --keep-ttl"), [
    0,
    [{ ok: true, version: 1 }],
  ]);
  for (const words of ["--delete", "--value e --idempotency-key x"])
    assert.equal((await run(`cas k --expect d --keep-ttl ${words}`)).code, 2);
});

test("--keep-ttl keeps the TTL that another client sets or removes between its read and its write", async (t) => {
  const { client, rival, run, afterNextRead } = await virtualCli(t);
  const cases = {
    replaced: [ttl, ttl],
    removed: [ttl, {}],
    added: [{}, ttl],
    created: [null, ttl],
    revoked: [ttl, {}],
  };
  for (const [key, [first, second]] of Object.entries(cases)) {
    if (first !== null) await client.put(key, "a", first);
    let theirs: string | undefined;
    afterNextRead(async () => {
      if (key === "revoked") await rival.revokeLease((await rival.get(key)).lease);
      await rival.put(key, "a", second);
      theirs = (await rival.get(key)).lease;
    });
    assert.equal((await run(`cas ${key} --expect a --value b --keep-ttl`)).code, 0, key);
    const { value, lease } = await client.get(key);
    assert.deepEqual([value, lease], ["b", theirs], key);
  }
});

test("--keep-ttl writes nothing if the lease is revoked after its read, or if the key keeps changing", async (t) => {
  const { rival, run, afterNextRead } = await virtualCli(t);
  const write = async () => [
    (await run("cas k --expect a --value b --keep-ttl")).code,
    (await rival.get("k"))?.value,
  ];
  await rival.put("k", "a", ttl);
  afterNextRead(async () => rival.revokeLease((await rival.get("k")).lease));
  assert.deepEqual(await write(), [3, undefined]);
  for (let i = 0; i < 100; i++) afterNextRead(() => rival.put("k", "a"));
  assert.deepEqual(await write(), [3, "a"]);
});
