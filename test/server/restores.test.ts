/**
 * Fencing tokens, leases and versions across restores, through the routes and the backup format:
 * spec/LEASES.md steps 15 to 17.
 */

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { describe, type TestContext, test } from "node:test";
import type { RestoreOptions } from "../../proposals/backup/restore.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import {
  newTokenBase,
  RESTORE_BUMP,
  restoredVersion,
  TOKEN_BASE_MAX,
} from "../../protocol/tokens.ts";
import { checkBackup, type Source } from "../../server/backup/read.ts";
import { backupLines } from "../../server/backup/write.ts";
import { restoreInto } from "../support/restore.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { createMemoryCluster, type Process, until } from "../support/virtual-cluster.ts";
import { fakeApp } from "./fake-replica.ts";

type Grant = { readonly id: string; readonly tokenBase: number };
const sourceOf = (bytes: Buffer): Source => ({
  name: "the backup",
  read: () => Readable.from([bytes]),
});

function serve(t: TestContext, { replica, store }: Pick<Process, "replica" | "store">) {
  const { app } = fakeApp({ replica, store, clock: virtualClock });
  t.after(() => app.close());
  const post = (url: string, payload: object) => app.inject({ method: "POST", url, payload });
  const put = (key: string, headers: Record<string, string> = {}) =>
    app.inject({
      method: "PUT",
      url: `/v1/kv/${key}`,
      headers: { "content-type": "text/plain", ...headers },
      payload: "value",
    });
  const grant = async (): Promise<Grant> => (await post("/v1/leases", { ttlMs: 600_000 })).json();
  return {
    app,
    post,
    put,
    grant,
    backup: async (query = ""): Promise<Source> =>
      sourceOf((await app.inject(`/v1/backup${query}`)).rawPayload),
    /** Takes the lock, releases it, and returns the holder's token. */
    async token(): Promise<number> {
      const { id, tokenBase } = await grant();
      const { version } = (await put("lock", { "epoxy-lease": id, "if-none-match": "*" })).json();
      await app.inject({ method: "DELETE", url: `/v1/leases/${id}` });
      return tokenBase + version;
    },
  };
}

/** Starts a cluster of one datacenter, from a backup if one is given. */
async function start(
  t: TestContext,
  from?: Source,
  { wallMs = virtualClock.wallMs, ...options }: RestoreOptions & { wallMs?: () => number } = {},
) {
  const cluster = await createMemoryCluster({ datacenters: 1, wallMs });
  t.after(() => cluster.stop());
  if (from !== undefined) await restoreInto(cluster, from, options);
  await cluster.begin();
  return { cluster, ...serve(t, cluster.process(1)) };
}

function assertGrowing(tokens: readonly number[]): void {
  const isGrowing = tokens.every(
    (token, i) => Number.isSafeInteger(token) && token > (tokens[i - 1] ?? 0),
  );
  assert.ok(isGrowing, `tokens: ${tokens.join(", ")}`);
}

describe("restores", () => {
  test("tokens grow when one backup is restored twice in a row, and an older backup after a newer one", async (t) => {
    const first = await start(t);
    const tokens = [await first.token()];
    const older = await first.backup();
    const second = await start(t, older);
    tokens.push(await second.token(), await second.token());
    const newer = await second.backup();
    for (const backup of [older, newer, older]) {
      const next = await start(t, backup);
      tokens.push(await next.token(), await next.token());
    }
    assertGrowing(tokens);
  });

  test("tokens grow when a restore takes back the default rise of another", async (t) => {
    const first = await start(t);
    const tokens = [await first.token()];
    const older = await first.backup();
    const options = { bumpVersions: RESTORE_BUMP };
    const second = await start(t, older, options);
    tokens.push(await second.token());
    const newer = await second.backup();
    for (const backup of [newer, older, newer])
      tokens.push(await (await start(t, backup, options)).token());
    assertGrowing(tokens);
  });

  test("tokens grow after an incomplete backup of a datacenter whose members key is corrupt", async (t) => {
    const restored = await start(t, await (await start(t)).backup());
    const before = await restored.grant();
    await restored.cluster.process(1).stop();
    const { records } = restored.cluster.datacenter(1).disk;
    records.set("v:", Uint8Array.from(records.get("v:") as Uint8Array).reverse());
    const backup = await serve(t, await restored.cluster.start(1)).backup("?incomplete=true");
    assert.equal((await checkBackup(backup)).head.tokenBase, undefined);
    assertGrowing([before.tokenBase, (await (await start(t, backup)).grant()).tokenBase]);
  });

  test("tokens grow under a clock that is behind or far ahead, and tokensAbove covers what the backup cannot know", async (t) => {
    const restored = await start(t, await (await start(t)).backup());
    const backup = await restored.backup();
    const tokens = [await restored.token(), await restored.token()];
    const behind = await start(t, backup, { wallMs: () => virtualClock.wallMs() - 60_000 });
    tokens.push(await behind.token());
    assert.match(behind.cluster.process(1).warnings.join(), /--tokens-above/);
    const ahead = await start(t, await behind.backup(), {
      wallMs: () => virtualClock.wallMs() + 300 * 365 * 86_400_000,
    });
    tokens.push(await ahead.token());
    tokens.push(await (await start(t, backup, { tokensAbove: tokens.at(-1) as number })).token());
    assertGrowing(tokens);
  });

  test("a backup of an earlier release names only a count of restores, and tokens grow above it under any clock", async (t) => {
    const { store } = (await start(t)).cluster.process(1);
    const head = {
      epoxyBackup: 1,
      cluster: "old",
      clusterId: "1".repeat(32),
      replica: 1,
      epoch: 1,
      takenAt: "",
    };
    const backupWith = async (restores: number) =>
      sourceOf(
        Buffer.concat(
          await Readable.from(backupLines(store, { ...head, restores }, defaultLimits)).toArray(),
        ),
      );
    const backup = await backupWith(3);
    const in1970 = await start(t, backup, { wallMs: () => (virtualClock.wallMs() % 1e9) + 1e9 });
    assertGrowing([4 * 2 ** 32 - 1, await in1970.token(), await (await start(t, backup)).token()]);
    await assert.rejects(checkBackup(await backupWith(2 ** 21)), /base of fencing tokens/);
    assert.ok(
      newTokenBase(restoredVersion(TOKEN_BASE_MAX), virtualClock.wallMs()).base + 2 ** 47 < 2 ** 53,
    );
  });

  test("a lease of the old cluster keeps its keys and takes no new one", async (t) => {
    const old = await start(t);
    const { id } = await old.grant();
    await old.put("worker", { "epoxy-lease": id });
    const { app, put, post } = await start(t, await old.backup());
    const refused = await put("lock", { "epoxy-lease": id });
    assert.equal(refused.json().error.code, "leaseNotFound");
    const commands = [{ kind: "set", key: "lock", value: "mine", lease: id }];
    assert.match(
      (await post("/v1/proposals", { commands: [{ kind: "txn", checks: [], commands }] })).body,
      /leaseNotFound/,
    );
    assert.equal((await app.inject("/v1/kv/lock")).statusCode, 404);
    assert.deepEqual((await app.inject(`/v1/leases/${id}`)).json().keys, ["worker"]);
  });

  test("step 28: a long lease keeps its TTL in a backup, and the restored cluster counts it from zero", async (t) => {
    const ttlMs = 7 * 24 * 3_600_000;
    const old = await start(t);
    old.cluster.limits.leaseCheckpointMs = 2_000;
    const { id } = (await old.post("/v1/leases", { ttlMs })).json();
    await old.put("trial", { "epoxy-lease": id });
    await virtualClock.sleep(30_000);
    const backup = await old.backup();
    const restoredMs = virtualClock.monotonicMs();
    const { app } = await start(t, backup);
    await virtualClock.sleep(5_000);
    const lease = (await app.inject(`/v1/leases/${id}`)).json();
    assert.deepEqual([lease.ttlMs, lease.keys], [ttlMs, ["trial"]]);
    assert.ok(
      lease.leftMs < ttlMs && lease.leftMs > ttlMs - (virtualClock.monotonicMs() - restoredMs),
      `${lease.leftMs} ms are left`,
    );
  });

  test("step 15a: a key keeps a lease of the old cluster when it is rewritten, and still expires with it", async (t) => {
    const old = await start(t);
    const { id } = (await old.post("/v1/leases", { ttlMs: 10_000 })).json();
    const leased = { "epoxy-lease": id };
    await old.put("worker", leased);
    const { app, put } = await start(t, await old.backup());
    assert.equal((await put("worker", { ...leased, "if-match": '"1"' })).json().version, 2);
    assert.equal((await put("worker", leased)).json().version, 3);
    assert.equal(
      (await put("worker", { ...leased, "if-match": '"1"' })).json().error.code,
      "preconditionFailed",
    );
    assert.deepEqual((await app.inject(`/v1/leases/${id}`)).json().keys, ["worker"]);
    await virtualClock.sleep(15_000);
    assert.equal((await app.inject("/v1/kv/worker")).statusCode, 404);
    assert.equal((await put("worker", leased)).json().error.code, "leaseNotFound");
  });

  test("step 15a: a lease of the old cluster does not take its key back once the key is deleted", async (t) => {
    const old = await start(t);
    const { id: lease } = await old.grant();
    for (const key of ["a", "b"]) await old.put(key, { "epoxy-lease": lease });
    const { app, post } = await start(t, await old.backup());
    // The server's store shows both keys with the lease when it admits these commands.
    const commands = [
      { kind: "delete", key: "a" },
      { kind: "set", key: "a", value: "mine", lease },
      { kind: "delete", key: "b" },
      { kind: "checkAndSet", key: "b", expectOneOf: [null], newValue: "mine", lease },
    ];
    const { results } = (await post("/v1/proposals", { commands })).json();
    assert.deepEqual(
      results.map(({ error }) => error),
      [undefined, "expectedValueDoesNotMatch", undefined, "leaseNotFound"],
    );
    assert.deepEqual((await app.inject(`/v1/leases/${lease}`)).json().keys, []);
  });

  test("with bumpVersions, a version that was read after the backup does not match again", async (t) => {
    const old = await start(t);
    await old.put("doc");
    const backup = await old.backup();
    const { version } = (await old.put("doc")).json();
    const { put } = await start(t, backup, { bumpVersions: 1_000 });
    assert.equal((await put("doc")).json().version, 1_002);
    assert.equal((await put("doc", { "if-match": `"${version}"` })).statusCode, 412);
  });

  test("a server that has not loaded the members yet grants with the cluster's token base", async (t) => {
    const { cluster, grant } = await start(t, await (await start(t)).backup());
    const { tokenBase } = await grant();
    let isStale = true;
    // This server's first reads of the members return nothing, as if another process were still
    // storing a snapshot.
    const late = await cluster.start(1, {
      store: (store) => ({
        ...store,
        read: async (kind, ids) => (isStale && kind === "value" ? [null] : store.read(kind, ids)),
      }),
    });
    await until("it serves", () => late.replica.report().problems.length === 0);
    const server = serve(t, late);
    assert.equal((await server.post("/v1/leases", { ttlMs: 5_000 })).statusCode, 503);
    isStale = false;
    assert.equal((await server.grant()).tokenBase, tokenBase);
  });
});

test("a server that has not joined says so to every lease request", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  const { app, post } = serve(t, cluster.process(1));
  const url = `/v1/leases/${"1".repeat(32)}`;
  const responses = [
    post("/v1/leases", { ttlMs: 5_000 }),
    post(`${url}/renew`, {}),
    app.inject({ method: "DELETE", url }),
  ];
  for (const response of await Promise.all([
    ...responses,
    app.inject(url),
    app.inject("/v1/leases"),
  ])) {
    assert.equal(response.statusCode, 503);
    assert.match(response.json().error.message, /joining/);
  }
});
