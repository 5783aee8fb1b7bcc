/** Invalid arguments from plain JavaScript, which would be ignored or stored as something else. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createContext, runInContext } from "node:vm";
import {
  createClient,
  fromWire,
  NothingHappened,
  OutcomeUnknown,
  toWire,
} from "../../epoxy-client/src/client.ts";
import { steadyClient } from "../support/clients.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";
import { type FrontOptions, startFront } from "./front.ts";

async function connect(t: TestContext, options: FrontOptions = {}) {
  const front = await startFront(t, options);
  const client = steadyClient({ endpoints: [front.url] });
  t.after(() => client.close());
  return { client, ...front };
}

test("a value or key that is neither text nor bytes is a TypeError, and nothing is sent", async (t) => {
  const { client, seen } = await connect(t);
  const refused = (name: string) => ({
    name: "TypeError",
    message: new RegExp(`^${name} must be text or bytes`),
  });
  for (const wrong of [
    undefined,
    null,
    ["a", "b"],
    7,
    Number.NaN,
    {},
    true,
    new Date(),
  ] as unknown as string[]) {
    for (const key of ["k", "a/b"]) {
      await assert.rejects(() => client.put(key, wrong), refused("a value"));
      await assert.rejects(() => client.reserve(key, wrong), refused("the value to reserve with"));
      if (wrong !== null)
        await assert.rejects(
          () => client.checkAndSet(key, { expectOneOf: ["v"] }, wrong),
          refused("the new value"),
        );
    }
    const calls = [
      () => client.put(wrong, "v"),
      () => client.get(wrong),
      () => client.delete(wrong),
      () => client.add(wrong, 1),
      () => client.checkAndSet(wrong, { expectOneOf: [null] }, "v"),
      () => client.update(wrong, () => "v"),
      () => client.reserve(wrong, "v"),
      () => client.getReservation(wrong),
    ];
    for (const call of calls) await assert.rejects(call, refused("a key"));
    if (wrong === undefined) continue;
    await assert.rejects(() => client.list({ prefix: wrong }), refused("prefix"));
    await assert.rejects(() => client.watch({ prefix: wrong }).next(), refused("prefix"));
  }
  assert.deepEqual(seen, []);
});

test("refuses text with half of a surrogate pair wherever it goes in, and nothing is sent", async (t) => {
  const { client, seen } = await connect(t);
  const half = "Zoë 😀".slice(0, 5);
  const expect = { expectOneOf: [half] };
  const calls = [
    ...["", "a/"].flatMap((folder) => [
      () => client.put(folder + half, "v"),
      () => client.put(`${folder}k`, half),
      () => client.get(folder + half),
      () => client.delete(folder + half),
    ]),
    () => client.put("k", "v", { idempotencyKey: half }),
    () => client.put("k", "v", { lease: half }),
    () => client.put("k", "v", { lease: { id: half } }),
    () => client.add(half, 1),
    () => client.checkAndSet(half, { expectOneOf: [null] }, "v"),
    () => client.checkAndSet("k", expect, "v"),
    () => client.checkAndSet("k", { expectNoneOf: [half] }, "v"),
    () => client.checkAndSet("k", { expectOneOf: [null] }, half),
    () => client.txn({ checks: [{ key: "k", ...expect }], commands: [] }),
    () => client.propose([{ kind: "set", key: half, value: "v" }]),
    () => client.propose([{ kind: "set", key: "k", value: half }]),
    () => client.reserve(half, "v"),
    () => client.reserve("k", half),
    () => client.getReservation(half),
    () => client.update(half, () => "v"),
    () => client.list({ prefix: half }),
    () => client.list({ delimiter: half }),
    () => client.count({ prefix: half }),
    () => client.deletePrefix(half),
    () => client.cache(half),
    () => client.watch({ prefix: half }).next(),
    () => client.watch({ key: half }).next(),
    () => client.renewLease(half),
    () => client.revokeLease(half),
    () => client.lock(half, () => undefined),
    () => client.elect("k", half),
    () => client.leader(half).next(),
    async () => toWire(half),
    async () => fromWire(half),
  ];
  for (const call of calls)
    await assert.rejects(
      call,
      { name: "TypeError", message: /has half of a surrogate pair/ },
      call.toString(),
    );
  assert.deepEqual(seen, []);

  // U+FFFD itself is a character like any other.
  await client.put("\ufffd", "😀\ufffd");
  assert.equal((await client.get("\ufffd"))?.value, "😀\ufffd");
  await client.update("k", () => "v");
  await assert.rejects(() => client.update("k", () => half), TypeError);
  assert.equal((await client.get("k"))?.value, "v");
});

test("rejects NaN, which JSON would send as a delete", async (t) => {
  const { client, seen } = await connect(t);
  const none = Number.NaN as unknown as string;
  await assert.rejects(() => client.propose([{ kind: "set", key: "k", value: none }]), TypeError);
  assert.deepEqual(seen, []);
  await assert.rejects(
    () => client.propose([{ kind: "set", key: "k", value: undefined as unknown as string }]),
    { code: "badRequest" },
  );
});

test("rejects a timeout of NaN in calls, watches and caches", async (t) => {
  const { client, seen } = await connect(t);
  const options = { timeoutMs: Number.NaN };
  for (const start of [
    () => client.get("k", options),
    () => client.cache("k", options),
    () => client.watch(options).next(),
  ])
    await assert.rejects(start, {
      code: "badRequest",
      message: /timeoutMs must be a number of milliseconds, not NaN/,
    });
  assert.deepEqual(seen, []);
});

test("a watch ignores the client's default timeout of NaN", async (t) => {
  const { url, seen } = await startFront(t);
  const client = steadyClient({ endpoints: [url], timeoutMs: Number.NaN });
  t.after(() => client.close());
  const stop = new AbortController();
  const next = client.watch({ signal: stop.signal }).next();
  await Promise.race([
    next,
    until("the watch is requested", () =>
      seen.some((request) => request.url.startsWith("/v1/watch")),
    ),
  ]);
  stop.abort();
  assert.equal((await next).done, true);
});

test("undefined in expectOneOf matches an absent key", async (t) => {
  const { client } = await connect(t);
  const read = async () => (await client.get("k"))?.value as string;
  const written = async (value: string) =>
    (await client.checkAndSet("k", { expectOneOf: [await read()] }, value)).results[0]?.ok;
  assert.deepEqual([await written("one"), await written("two")], [true, true]);
  assert.equal(
    (await client.checkAndSet("k", { expectOneOf: [undefined as unknown as string] }, "three"))
      .results[0]?.ok,
    false,
  );
});

test("treats a null option as omitted", async (t) => {
  const { client } = await connect(t);
  const none = { timeoutMs: null, signal: null } as object;
  await client.put("k", "v", none);
  assert.equal((await client.get("k", none))?.value, "v");
  assert.equal(
    (await client.update("k", (value) => `${value}!`, { ...none, maxAttempts: null } as object))
      .value,
    "v!",
  );
  assert.deepEqual(await client.reserve("free", "me", none), {
    owner: "me",
    isMine: true,
    version: 1,
  });
});

test("get and delete ignore the index that Array.map passes as their options", async (t) => {
  const { client, replica } = await connect(t);
  const keys = ["k", "a/b"];
  for (const key of keys) await client.put(key, "v");
  const found = await Promise.all(
    keys.map(client.get as (key: string) => ReturnType<typeof client.get>),
  );
  assert.deepEqual([found[0]?.value, found[1]?.value], ["v", "v"]);
  await Promise.all(keys.map(client.delete as (key: string) => ReturnType<typeof client.delete>));
  assert.deepEqual(
    [...replica.state.values()].map(({ value }) => value),
    [null, null],
  );
});

test("bytes from another realm are accepted", async (t) => {
  const { client, replica } = await connect(t);
  const foreign = runInContext("new Uint8Array([1, 2])", createContext()) as Uint8Array;
  const given = [
    Buffer.from([1, 2]),
    foreign,
    new Uint8Array([1, 2]).buffer,
    new Uint8Array([0, 1, 2]).subarray(1),
    { base64: "AQI=" },
  ];
  for (const value of given as Uint8Array[]) {
    for (const key of ["k", "a/b"]) {
      await client.put(key, value);
      assert.deepEqual([...fromWire((await client.get(key))?.value ?? "")], [1, 2]);
    }
    await client
      .propose([{ kind: "set", key: "p", value: value as unknown as string }])
      .catch(() => assert.ok(value instanceof ArrayBuffer));
  }
  assert.deepEqual([...(replica.state.get("p" as never)?.value ?? [])], [1, 2]);
});

test("rejects options that are not an object, since a prefix given as a string would match every key", async (t) => {
  const { client, seen, url } = await connect(t);
  const refused = (message: RegExp) => ({ name: "TypeError", message });
  for (const wrong of [
    "doc/",
    ["doc/"],
    Buffer.from("doc/"),
    7,
    null,
    true,
  ] as unknown as object[]) {
    await assert.rejects(
      () => client.list(wrong),
      refused(/^list takes its options as an object, not .*: list\(\{ prefix: "doc\/" \}\)$/),
    );
    assert.throws(
      () => client.watch(wrong),
      refused(/^watch takes its options .*: watch\(\{ prefix: "doc\/" \}\)$/),
    );
    assert.throws(
      () => createClient(wrong as never),
      refused(/^createClient takes .*: createClient\(\{ endpoints: \["http:/),
    );
  }
  const none = createClient as unknown as (options?: object) => void;
  for (const call of [() => none(), () => none({}), () => none({ endpoints: url })])
    assert.throws(call, refused(/createClient\(\{ endpoints: \[/));
  const text = "local" as unknown as object;
  const calls = [
    () => client.get("k", text),
    () => client.put("k", "v", text),
    () => client.delete("k", text),
    () => client.add("k", 1, text),
    () => client.checkAndSet("k", { expectOneOf: [null] }, "v", text),
    () => client.txn({ checks: [], commands: [] }, text),
    () => client.propose([], text),
    () => client.reserve("k", "v", text),
    () => client.getReservation("k", text),
    () => client.update("k", () => "v", text),
    () => client.cluster(text),
    () => client.instance("1.7", text),
    () => client.recover("1.7", text),
    () => client.raw("/readyz", text),
    () => client.removeReplica(3, text),
    () => client.takeover(text),
  ];
  for (const call of calls)
    await assert.rejects(
      call,
      refused(/takes its options as an object, not a value of type string: \{ timeoutMs: … \}/),
    );
  assert.deepEqual(seen, []);
});

test("accepts a token as text or bytes, and strips its newline and byte order mark", async (t) => {
  const { url, seen } = await connect(t);
  for (const token of [
    "secret\n",
    "\ufeffsecret\r\n",
    Buffer.from("secret\n") as unknown as string,
    "secret",
  ]) {
    const client = steadyClient({ endpoints: [url], token });
    t.after(() => client.close());
    await client.put("k", "v");
    assert.equal(seen.at(-1)?.headers.authorization, "Bearer secret");
  }
});

test("reports a 404 for a wrong path with its URL, and not as an absent key", async (t) => {
  const { client, url } = await connect(t, { change: (path) => path.replace("/v1/", "/v2/") });
  const there = {
    code: "notFound",
    endpoint: url,
    message: `${url}: there is nothing at this path; see /docs`,
  };
  await assert.rejects(client.get("k", { mustExist: true }), {
    ...there,
    details: { path: "/v2/kv/k" },
  });
  await assert.rejects(client.put("k", "v"), there);
  await assert.rejects(client.watch({ prefix: "k" }).next(), {
    ...there,
    details: { path: "/v2/watch" },
  });
});

test("an unknown option is a TypeError with a suggestion, and nothing is sent", async (t) => {
  const { client, url, seen } = await connect(t);
  await assert.rejects(client.put("k", "v", { ifversion: 7 }), {
    name: "TypeError",
    message: 'put has no option "ifversion". Did you mean ifVersion?',
  });
  await assert.rejects(client.get("k", { consistency: "strong" }), {
    message:
      'get has no option "consistency". It takes timeoutMs, signal, read, maxAgeMs, mustExist',
  });
  assert.throws(() => createClient({ endpoints: [url], retries: 3 }), /no option "retries"/);
  assert.deepEqual(seen, []);
});

test("a flag that is not a boolean is a TypeError, and nothing is sent", async (t) => {
  const { client, seen } = await connect(t);
  const calls = {
    ifAbsent: (options) => client.put("k", "v", options),
    ifExists: (options) => client.delete("k", options),
    mustExist: (options) => client.get("k", options),
    mustApply: (options) => client.add("k", 1, options),
    ifUnused: (options) => client.revokeLease("1", options),
    keepProcessAlive: (options) => client.lease(options),
    ordered: (options) => client.lock("k", options, () => undefined),
    keysOnly: (options) => client.list(options),
    gapFirst: (options) => client.watch(options).next(),
    permanent: (options) => client.rollback("k", 1, options),
    purgeTombstones: (options) => client.init([], options),
  };
  for (const [name, call] of Object.entries(calls))
    for (const value of [1, "false"])
      await assert.rejects(async () => call({ [name]: value }), {
        name: "TypeError",
        message: new RegExp(`^${name} must be true or false`),
      });
  assert.deepEqual(seen, []);
});

test("ifVersion: undefined is a TypeError, and nothing is sent", async (t) => {
  const { client, seen } = await connect(t);
  const none = { ifVersion: undefined };
  for (const call of [
    () => client.put("k", "v", none),
    () => client.delete("k", none),
    () => client.rollback("k", 1, none),
  ])
    await assert.rejects(call, { name: "TypeError", message: /was given ifVersion: undefined/ });
  assert.deepEqual(seen, []);
});

test("checks: undefined is a TypeError, and nothing is sent", async (t) => {
  const { client, seen } = await connect(t);
  const txn = { checks: undefined, commands: [{ kind: "set", key: "k", value: "v" } as const] };
  for (const call of [() => client.txn(txn), () => client.propose([{ kind: "txn", ...txn }])])
    await assert.rejects(call, { name: "TypeError", message: /was given checks: undefined/ });
  assert.deepEqual(seen, []);
});

test("of two clients that claim an absent key, one gets it", async (t) => {
  const { client } = await connect(t);
  for (const key of ["claim", "claim/1"]) {
    const claim = async (me: string, found: { version: number } | null) =>
      client.put(key, me, { ifVersion: found?.version ?? null });
    const found = await client.get(key);
    const [first, second] = await Promise.allSettled([
      claim("paris", found),
      claim("tokyo", found),
    ]);
    assert.deepEqual([first.status, second.status].sort(), ["fulfilled", "rejected"]);
  }
});

test("ifVersion takes a whole number or its digits, and may be undefined beside another condition", async (t) => {
  const { client } = await connect(t);
  await client.put("claim", "lyon", { ifAbsent: true, ifVersion: undefined });
  for (const ifVersion of [Number.NaN, -1, 1.5, "x"] as number[])
    await assert.rejects(() => client.put("k", "v", { ifVersion }), TypeError);
  await client.put("text/version", "v");
  await client.put("text/version", "w", { ifVersion: "1" as unknown as number });
});

test("an unmet condition is a result, or with mustApply an error like that of put", async (t) => {
  const { client } = await connect(t);
  await client.put("k", "v");
  const calls = [
    (options: object) => client.checkAndSet("k", { expectOneOf: ["w"] }, "x", options),
    (options: object) =>
      client.txn(
        { checks: [{ key: "k", expectVersion: 7 }], commands: [{ kind: "delete", key: "k" }] },
        options,
      ),
  ];
  const held = { current: "v", version: 1 };
  const why = [
    { error: "expectedValueDoesNotMatch", ...held },
    { error: "checkFailed", failed: 0, ...held },
  ];
  for (const [i, call] of calls.entries()) {
    assert.deepEqual((await call({})).results, [{ ok: false, ...why[i] }]);
    await assert.rejects(call({ mustApply: true }), (thrown) => {
      assert.ok(thrown instanceof NothingHappened);
      assert.deepEqual(
        [thrown.code, thrown.status, thrown.details],
        ["preconditionFailed", 412, why[i]],
      );
      assert.deepEqual(thrown.response, {
        ...why[i],
        error: { code: thrown.code, message: thrown.message },
      });
      return true;
    });
  }
  assert.equal(
    (await client.checkAndSet("k", { expectOneOf: ["v"] }, "w", { mustApply: true })).results[0]
      ?.ok,
    true,
  );
});

test("a signal cancels any call: before it is sent, while it waits for a response, and during a backoff", async (t) => {
  const { client, seen } = await connect(t);
  const aborted = AbortSignal.abort(new Error("enough"));
  const calls = (signal: AbortSignal) => [
    () => client.put("k", "v", { signal }),
    () => client.delete("a/b", { signal }),
    () => client.get("k", { signal }),
    () => client.list({ signal }),
    () => client.add("k", 1, { signal }),
    () => client.checkAndSet("k", { expectOneOf: [null] }, "v", { signal }),
    () => client.txn({ checks: [], commands: [] }, { signal }),
    () => client.propose([{ kind: "get", key: "k" }], { signal }),
    () => client.reserve("k", "v", { signal }),
    () => client.getReservation("k", { signal }),
    () => client.update("k", () => "v", { signal }),
    () => client.cluster({ signal }),
    () => client.instance("1.7", { signal }),
    () => client.recover("1.7", { signal }),
    () => client.raw("/readyz", { signal }),
    () => client.removeReplica(3, { signal }),
  ];
  for (const call of calls(aborted)) {
    await assert.rejects(
      call,
      (thrown) =>
        thrown instanceof NothingHappened &&
        thrown.code === "aborted" &&
        thrown.cause === aborted.reason,
    );
  }
  assert.deepEqual(seen, []);

  const hanging = await connect(t, { dropsResponse: () => new Promise(() => undefined) });
  for (const key of ["k", "a/b"]) {
    for (const [send, kind] of [
      [(signal: AbortSignal) => hanging.client.put(key, "v", { signal }), OutcomeUnknown],
      [(signal: AbortSignal) => hanging.client.get(key, { signal }), NothingHappened],
    ] as const) {
      const stop = new AbortController();
      const { length } = hanging.seen;
      const pending = send(stop.signal);
      await until("the request arrives", () => hanging.seen.length > length, hangTimeoutMs, 1);
      stop.abort();
      await assert.rejects(
        pending,
        (thrown) => thrown instanceof kind && thrown.code === "aborted",
      );
    }
  }
});
