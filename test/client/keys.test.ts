/** The client names a key in the path where that is safe, and otherwise in the body. */

import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { NothingHappened, RequestError } from "../../epoxy-client/src/client.ts";
import { steadyClient } from "../support/clients.ts";
import { type FrontOptions, startFront } from "./front.ts";

async function connect(t: TestContext, options: FrontOptions = {}) {
  const front = await startFront(t, options);
  const client = steadyClient({ endpoints: [front.url] });
  t.after(() => client.close());
  return { client, ...front };
}

const ways: readonly {
  readonly name: string;
  readonly key: string;
}[] = [
  { name: "in the path", key: "user.7" },
  { name: "in the body", key: "user/7" },
  { name: "that is a dot segment", key: ".." },
];

const thrownBy = async (pending: Promise<unknown>): Promise<RequestError> => {
  const error = await pending.then(
    () => null,
    (thrown) => thrown,
  );
  assert.ok(error instanceof RequestError, String(error));
  return error;
};

for (const { name, key } of ways) {
  describe(`a key ${name}`, () => {
    test("is written, read and deleted", async (t) => {
      const { client, replica } = await connect(t);
      assert.equal(await client.get(key), null);
      assert.deepEqual(await client.put(key, "Ada", { ifVersion: null }), {
        version: 1,
        instance: "1.7",
      });
      assert.deepEqual([...replica.state.keys()], [key]);
      assert.deepEqual(await client.get(key), { key, value: "Ada", version: 1 });
      assert.deepEqual(await client.get(key, { read: "local", mustExist: true }), {
        key,
        value: "Ada",
        version: 1,
      });
      assert.equal((await client.put(key, new Uint8Array([0xff, 0]), { ifVersion: 1 })).version, 2);
      assert.deepEqual((await client.get(key))?.value, { base64: "/wA=" });
      assert.equal((await client.delete(key, { ifVersion: 2 })).version, 3);
      assert.equal((await client.put(key, "", { ifAbsent: true })).version, 4);
      assert.equal((await client.get(key))?.value, "");
      assert.equal((await client.put(key, "there", { ifExists: true })).version, 5);
      assert.equal((await client.delete(key, { ifExists: true })).version, 6);
      const absent = await thrownBy(client.put(key, "not there", { ifExists: true }));
      assert.deepEqual(
        [absent.code, absent.details],
        ["preconditionFailed", { current: null, version: 6 }],
      );
      assert.equal(await client.get(key), null);
    });

    test("gets the standard errors for absence, unmet conditions and invalid requests", async (t) => {
      const { client, url } = await connect(t);
      const absent = await thrownBy(client.get(key, { mustExist: true }));
      assert.deepEqual(
        [absent.outcome, absent.code, absent.status, absent.endpoint, absent.details],
        ["nothing", "notFound", 404, url, { version: 0 }],
      );
      assert.deepEqual(absent.response, {
        error: { code: "notFound", message: "there is no such key", version: 0 },
      });
      await client.put(key, "Ada");
      const message = "the key does not meet the condition; nothing was written";
      for (const condition of [{ ifAbsent: true }, { ifVersion: null }, { ifVersion: 7 }]) {
        for (const write of [client.put(key, "Grace", condition), client.delete(key, condition)]) {
          const lost = await thrownBy(write);
          assert.ok(lost instanceof NothingHappened);
          assert.deepEqual(
            [lost.code, lost.status, lost.endpoint, lost.message],
            ["preconditionFailed", 412, url, message],
          );
          assert.deepEqual(lost.details, { current: "Ada", version: 1 });
          assert.deepEqual(lost.response, {
            error: { code: "preconditionFailed", message },
            current: "Ada",
            version: 1,
          });
        }
      }
      for (const both of [
        { ifAbsent: true, ifVersion: 1 },
        { ifExists: true, ifVersion: null },
        { ifExists: true, ifAbsent: true },
      ])
        assert.equal((await thrownBy(client.put(key, "Grace", both))).code, "badRequest");
      assert.equal((await thrownBy(client.put(key, "x".repeat(1024 * 1024 + 1)))).code, "tooLarge");
      assert.equal((await client.get(key))?.value, "Ada");
    });

    test("keeps its idempotency key across retries, and yields the same commands as a PUT or DELETE", async (t) => {
      const { client, seen, replica } = await connect(t, {
        dropsResponse: (nth) => nth % 2 === 0,
      });
      await client.put(key, "Ada");
      await client.put(key, "Ada", { ifVersion: 2, idempotencyKey: "mine" }).catch(() => undefined);
      await client.delete(key);
      const keys = seen.map(({ headers }) => headers["idempotency-key"]);
      assert.deepEqual([keys[1], keys[2], keys[3], keys[5]], [keys[0], "mine", "mine", keys[4]]);
      const asPath = await connect(t);
      const at = `${asPath.url}/v1/kv/k`;
      await fetch(at, { method: "PUT", body: "Ada" });
      await fetch(at, { method: "PUT", body: "Ada", headers: { "if-match": '"2"' } });
      await fetch(at, { method: "DELETE" });
      const commandsOf = ({ proposed }: typeof replica) =>
        proposed.map(({ commands }) => commands.map((one) => ({ ...one, key: "" })));
      assert.deepEqual(
        commandsOf(replica).filter((_, nth) => nth % 2 === 0),
        commandsOf(asPath.replica),
      );
    });
  });
}

test("writes a value of the maximum size, even if JSON escapes every character", async (t) => {
  const { client } = await connect(t);
  for (const character of ["\0", '"', "é", "a"]) {
    const value = character.repeat((1024 * 1024) / Buffer.byteLength(character));
    await client.put("large/one", value);
    assert.ok((await client.get("large/one"))?.value === value, character);
  }
});

const proxies: readonly { readonly name: string; readonly change: (url: string) => string }[] = [
  {
    name: "rejects paths with %2F, as Apache does",
    change: (url) => (/%2f/i.test(url) ? "/v1/nothing-here" : url),
  },
  {
    name: "decodes and normalizes paths, as nginx does",
    change: (url) => new URL(decodeURIComponent(url).replaceAll(/\/+/g, "/"), "http://x").pathname,
  },
];
for (const { name, change } of proxies) {
  test(`keys stay intact behind a proxy that ${name}`, async (t) => {
    const { client, replica } = await connect(t, { change });
    const keys = [
      "plain",
      "user/7",
      "a//b",
      "a/b",
      "x/../plain",
      "100%",
      "a%2Fb",
      "ü",
      "..",
      "~._-",
      "a b?c#d",
    ];
    for (const key of keys) await client.put(key, `of ${key}`);
    for (const key of keys) assert.equal((await client.get(key))?.value, `of ${key}`);
    assert.equal(replica.state.size, keys.length);
    assert.deepEqual(await client.reserve("x/../plain", "me"), {
      owner: "of x/../plain",
      isMine: false,
    });
  });
}
