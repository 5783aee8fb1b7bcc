/** `epoxy undelete` of a folder whose own writes trim its deletions from the change stream. */
import assert from "node:assert/strict";
import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { deletedFolder } from "../support/deleted-folder.ts";
import { adminToken } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

async function setUp(t) {
  const folder = await deletedFolder(t);
  const home = mkdtempSync(join(tmpdir(), "epoxy-spool-"));
  t.after(() => rmSync(home, { recursive: true }));
  const env = {
    EPOXY_TOKEN: adminToken,
    XDG_STATE_HOME: join(home, "state"),
    TMPDIR: join(home, "tmp"),
  };
  const run = (words = "docs/ --prefix --since 1h") =>
    runCli(["undelete", ...words.split(" "), "--api", folder.apiUrl], { env });
  const files = () =>
    readdirSync(home, { recursive: true })
      .map((name) => join(home, name))
      .filter((path) => path.includes(".json"));
  const interrupt = async () => {
    const heal = folder.failAfterOneProposal();
    assert.match(
      (await run()).stderr,
      /At least \d+ (key was|keys were) restored. Run the command again/,
    );
    heal();
  };
  return { ...folder, env, run, files, interrupt };
}

test("a folder is restored whole although its first writes trim the other deletions, and no value stays on disk", async (t) => {
  const { run, files, stored, values } = await setUp(t);
  const { code, stdout } = await run();
  assert.deepEqual([code, stdout, files()], [0, "1100 keys restored\n", []]);
  assert.deepEqual(await stored(), values);
});

test("a second run restores the trimmed values from private files, and undoes no write or delete in between", async (t) => {
  const { client, run, files, stored, values, interrupt } = await setUp(t);
  await interrupt();
  assert.deepEqual(
    [
      ...new Set(
        files().flatMap((path) => [path, dirname(path)].map((each) => statSync(each).mode & 0o777)),
      ),
    ],
    [0o600, 0o700],
  );
  await client.put("docs/000", "newer");
  await client.put("docs/001", "deleted again");
  await client.delete("docs/001");
  const { code, stdout, stderr } = await run();
  assert.deepEqual([code, stdout, files()], [0, "587 keys restored\n", []], stderr);
  assert.deepEqual(await stored(), { ...values, "docs/000": "newer", "docs/001": "deleted again" });
});

test("a value whose tombstone was purged after the interruption is reported, and stays in the spool", async (t) => {
  const { replica, run, files, interrupt } = await setUp(t);
  await interrupt();
  await replica.propose({
    commands: [{ kind: "forget", key: "docs/000", version: 2 }],
    idempotencyKey: null,
    timeoutMs: 10_000,
  });
  const { code, stdout, stderr } = await run();
  assert.deepEqual([code, stdout, files().length], [3, "587 keys restored\n", 1], stderr);
  assert.match(stderr, /not restored: docs.000 has a purged tombstone/);
  assert.match(readFileSync(files()[0], "utf8"), /was docs.000/);
});

test("a write whose response was lost is no conflict for the second run", async (t) => {
  const { run, stored, values, failAfterOneProposal } = await setUp(t);
  const heal = failAfterOneProposal({ isApplied: true });
  assert.equal((await run()).code, 5);
  heal();
  const { code, stdout } = await run();
  assert.deepEqual([code, stdout, await stored()], [0, "76 keys restored\n", values]);
});

test("kept values are restored only in their cluster and within --since, and the command says how to get the rest", async (t) => {
  const { run, files, stored, values, interrupt, replica } = await setUp(t);
  await interrupt();
  const { header } = replica;
  replica.header = (to) => ({ ...header(to), clusterId: "0".repeat(32) });
  assert.equal((await run()).stdout, "0 keys restored\n");
  replica.header = header;
  const { stdout, stderr } = await run("docs/ --prefix --since 0s");
  assert.equal(stdout, "0 keys restored\n");
  const [, since] = /has 588 more keys.* with (--since \S+),/.exec(stderr);
  assert.equal((await run(`docs/ --prefix ${since}`)).code, 0);
  assert.deepEqual([await stored(), files()], [values, []]);
});

test("without a state folder the temporary one is used, unless other users have access to it", async (t) => {
  const { env, run, files, stored, values, interrupt } = await setUp(t);
  writeFileSync(env.XDG_STATE_HOME, "");
  await interrupt();
  const folder = dirname(files()[0]);
  chmodSync(folder, 0o777);
  const { stdout, stderr } = await run();
  assert.equal(stdout, "0 keys restored\n");
  assert.match(stderr, /other users have access to it/);
  chmodSync(folder, 0o700);
  await run();
  assert.deepEqual(await stored(), values);
});

test("without a writable folder, the command warns and restores from memory; a small selection needs none", async (t) => {
  const { client, env, run, stored, values } = await setUp(t);
  for (const path of [env.XDG_STATE_HOME, env.TMPDIR]) writeFileSync(path, "");
  const { code, stderr } = await run();
  assert.match(stderr, /kept in memory.*set XDG_STATE_HOME/);
  assert.deepEqual([code, await stored()], [0, values]);
  await client.delete("docs/000");
  const small = await run();
  assert.match(small.stdout + small.stderr, /^1 key restored\nThis datacenter's/);
});

test("a corrupt file is named and not quoted", async (t) => {
  const { run, files, interrupt } = await setUp(t);
  await interrupt();
  const [path] = files();
  writeFileSync(path, readFileSync(path, "utf8").replace('"was', "was"));
  const { code, stderr } = await run();
  assert.ok(
    code === 1 && stderr.includes(`${path}: it is corrupt`) && !stderr.includes("was docs"),
    stderr,
  );
  rmSync(path);
  assert.deepEqual([(await run()).code, files()], [3, []]);
});
