/**
 * The data API as programs use it. The same cases run on the test server and on a real cluster, so
 * that a program which passes its tests on the one also works on the other.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, test } from "node:test";
import { createClient, fromWire } from "../../epoxy-client/src/client.ts";
import { apiAt, bodyOf, errorCodeOf, longTimeout } from "../support/api.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";

type Target = {
  readonly url: string;
  /** Resolves once a lease with this TTL has expired. */
  expire(ttlMs: number, isGone: () => Promise<boolean>): Promise<void>;
};

const prefix = "contract/";
const long = { ttlMs: 3_600_000 };
const refusal = (code: string) => ({ name: "NothingHappened", code });

export function describeContract(name: string, targetOf: () => Target): void {
  describe(`the contract of the data API, on ${name}`, () => {
    let client: ReturnType<typeof createClient>;
    let other: ReturnType<typeof createClient>;
    const read = async (key: string) => (await client.get(key))?.value ?? null;
    before(() => {
      const options = { endpoints: [targetOf().url], timeoutMs: hangTimeoutMs };
      client = createClient(options);
      other = createClient(options);
    });
    after(async () => {
      await client.deletePrefix(prefix);
      await Promise.all([client.close(), other.close()]);
    });

    test("versions count the writes of a key, and conditions check them", async () => {
      const key = `${prefix}versions`;
      assert.equal((await client.put(key, "a", { ifAbsent: true })).version, 1);
      await assert.rejects(client.put(key, "b", { ifAbsent: true }), refusal("preconditionFailed"));
      await assert.rejects(client.delete(key, { ifVersion: 2 }), refusal("preconditionFailed"));
      assert.equal((await client.delete(key, { ifVersion: 1 })).version, 2);
      assert.equal(await client.get(key), null);
      assert.equal((await client.put(key, "c")).version, 3);
    });

    test("every read mode returns a value of the largest size, byte for byte", async () => {
      const key = `${prefix}bytes`;
      const value = new Uint8Array(1024 * 1024).map((_, i) => i);
      await client.put(key, value);
      const modes = ["linearizable", "local", "optimistic"].map((mode) => ({ read: mode }));
      for (const options of [...modes, { maxAgeMs: 0 }])
        assert.ok(Buffer.from(value).equals(fromWire((await client.get(key, options)).value)));
      await assert.rejects(client.put(key, new Uint8Array(value.length + 1)), refusal("tooLarge"));
    });

    test("a transaction applies all its commands or none", async () => {
      const [from, to] = [`${prefix}txn/from`, `${prefix}txn/to`];
      await client.put(from, "ada");
      const move = async (value: string) => {
        const checks = [{ key: from, expectOneOf: ["ada"] }];
        const commands = [
          { kind: "set", key: to, value },
          { kind: "delete", key: from },
        ];
        return (await client.txn({ checks, commands })).results[0].ok;
      };
      assert.deepEqual([await move("first"), await move("second")], [true, false]);
      assert.deepEqual([await read(from), await read(to)], [null, "first"]);
    });

    test("concurrent updates lose nothing, and adds respect their limit", async () => {
      const [text, counter] = [`${prefix}text`, `${prefix}counter`];
      const racers = [client, other, client, other];
      await Promise.all(racers.map((each) => each.update(text, (value) => `${value ?? ""}x`)));
      const added = await Promise.all(racers.map((each) => each.add(counter, 1, { max: 3 })));
      assert.equal(added.filter(({ results }) => results[0].ok).length, 3);
      assert.deepEqual([await read(text), await read(counter)], ["xxxx", "3"]);
    });

    test("an idempotency key repeats the first result, and refuses another request", async () => {
      const key = `${prefix}once`;
      const options = { idempotencyKey: key };
      const first = await client.put(key, "a", options);
      assert.deepEqual(await other.put(key, "a", options), first);
      await assert.rejects(other.put(key, "b", options), refusal("idempotencyKeyReused"));
    });

    test("lists are paged in byte order, and group folders", async () => {
      const folder = `${prefix}list/`;
      for (const name of ["b", "c/1", "a"]) await client.put(folder + name, name);
      const options = { prefix: folder, read: "linearizable" };
      const first = await client.list({ ...options, limit: 2 });
      const second = await client.list({ ...options, cursor: first.cursor });
      assert.deepEqual(
        [first, second].map(({ entries }) => entries.map(({ value }) => value)),
        [["a", "b"], ["c/1"]],
      );
      const { folders } = await client.list({ ...options, delimiter: "/" });
      assert.deepEqual(folders, [`${folder}c/`]);
      await client.deletePrefix(folder);
      assert.deepEqual((await client.list(options)).entries, []);
    });

    test("a registration has its key until it is closed", async () => {
      const key = `${prefix}registered`;
      const registration = await client.register(key, "paris", long);
      assert.equal(await read(key), "paris");
      await registration.close();
      assert.equal(await read(key), null);
    });

    test("a revoked lease deletes its keys, and takes no more", async () => {
      const key = `${prefix}leased`;
      const lease = await client.lease(long);
      await client.put(key, "v", { lease });
      assert.equal((await client.get(key)).lease, lease.id);
      assert.equal(await other.renewLease(lease.id), true);
      await lease.revoke();
      assert.deepEqual([await read(key), await other.renewLease(lease.id)], [null, false]);
      await assert.rejects(client.put(key, "v", { lease: lease.id }), refusal("leaseNotFound"));
    });

    test("a key with a TTL expires, and a watch sees its deletion", async () => {
      const key = `${prefix}ttl`;
      const { position } = await client.snapshot({ prefix: key });
      await client.put(key, "v", { ttlMs: 2_000 });
      await targetOf().expire(2_000, async () => (await read(key)) === null);
      assert.equal(await read(key), null);
      const seen = [];
      for await (const { event, data } of client.watch({ key, after: position, previous: true }))
        if (seen.push([event, data.version, data.previous.value]) === 2) break;
      assert.deepEqual(seen, [
        ["put", 1, null],
        ["delete", 2, "v"],
      ]);
    });

    test("a lock has one holder at a time, each with a higher token", async () => {
      const tokens: number[] = [];
      let holders = 0;
      const hold = async ({ token }) => {
        assert.equal(++holders, 1);
        tokens.push(token);
        await read(`${prefix}lock`);
        holders--;
      };
      await Promise.all([client, other].map((each) => each.lock(`${prefix}lock`, long, hold)));
      assert.ok(tokens[1] > tokens[0], `${tokens}`);
    });

    test("the server queues the leases that ask for a lock, and hands it over in order", async () => {
      const key = `${prefix}queue`;
      const acquire = async ({ id }, wait = {}) => {
        const response = await apiAt(targetOf().url).request("POST", `/v1/leases/${id}/acquire`, {
          ...longTimeout,
          headers: { ...longTimeout.headers, "content-type": "application/json" },
          body: JSON.stringify({ key, value: id, handOver: true, ...wait }),
        });
        return bodyOf(response, 200);
      };
      const [first, ...waiters] = await Promise.all([1, 2, 3].map(() => client.lease(long)));
      const { token } = await acquire(first);
      for (const lease of waiters) {
        const { ticket: _, ...state } = await acquire(lease, { waitMs: 1 });
        assert.deepEqual(state, { ok: false, current: first.id, version: 1 });
      }
      const [second, third] = waiters;
      // Each version follows the last, so the key was not deleted in between.
      await first.revoke();
      assert.equal(await read(key), second.id);
      assert.deepEqual(await acquire(second), { ok: true, version: 2, token: token + 1 });
      const [acquired] = await Promise.all([acquire(third), second.revoke()]);
      assert.deepEqual(acquired, { ok: true, version: 3, token: token + 2 });
      await third.revoke();
      assert.deepEqual((await client.list({ prefix: key, read: "linearizable" })).entries, []);
    });

    test("a leader is signalled when its lease is revoked, and a candidate takes over", async () => {
      const key = `${prefix}leader`;
      const first = await client.elect(key, "paris", long);
      const lost = once(first.signal, "abort");
      const campaign = other.elect(key, "tokyo", long);
      await other.revokeLease(first.lease.id);
      const second = await campaign;
      await lost;
      assert.deepEqual([first.isValid(), await read(key)], [false, "tokyo"]);
      await second.release();
    });

    test("a cache follows its prefix", async () => {
      const key = `${prefix}cache/color`;
      await client.put(key, "red");
      const cache = await other.cache(`${prefix}cache/`);
      assert.equal(cache.get(key).value, "red");
      await client.put(key, "blue");
      await until("the cache has the write", () => cache.get(key).value === "blue");
      cache.end();
    });

    test("the history has every version, and a rollback restores one", async () => {
      const key = `${prefix}history`;
      for (const value of ["a", "b"]) await client.put(key, value);
      await client.rollback(key, 1);
      const { versions } = await client.history(key);
      assert.deepEqual(
        versions.map(({ version, value, origin }) => [version, value, origin]),
        [
          [3, "a", "dc-1"],
          [2, "b", "dc-1"],
          [1, "a", "dc-1"],
        ],
      );
    });

    test("plain HTTP gets the documented statuses", async () => {
      const api = apiAt(targetOf().url);
      assert.equal((await api.put(`${prefix}http`, "v")).headers.etag, '"1"');
      assert.equal(errorCodeOf(await api.get(`${prefix}absent`), 404), "notFound");
      assert.equal(errorCodeOf(await api.propose([{ kind: "unknown" }]), 400), "badRequest");
    });
  });
}
