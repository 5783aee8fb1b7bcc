import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client } from "../../epoxy-client/src/client.ts";
import { fromWire, percentEncode, text, toWire } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened, OutcomeUnknown } from "../../epoxy-client/src/core/errors.ts";
import { createReservations } from "../../epoxy-client/src/locks/reservations.ts";
import { parseEvents } from "../../epoxy-client/src/watch/events.ts";
import { freeUrl, type Reply, type Seen, startStub } from "../cli/api-stub.ts";
import { steadyClient, virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualStub } from "../support/virtual-servers.ts";

/** The response to any write, and to a request for the cluster. */
const done: Reply = {
  status: 200,
  body: {
    version: 1,
    instance: "1.7",
    path: "fast",
    results: [{ ok: true, version: 1 }],
    replicas: [],
  },
};
const error = (status: number, code: string, details: object = {}): Reply => ({
  status,
  body: { error: { code, message: code, ...details } },
});

type Ending = { after(run: () => unknown): void };

async function connect(
  t: Ending,
  respond: (seen: Seen, count: number) => Reply,
  more: { before?: readonly string[] } = {},
): Promise<{ client: Client; seen: Seen[]; url: string }> {
  let count = 0;
  const stub = await startStub((seen) => respond(seen, count++));
  // Bounded by attempts and not by time, since a busy machine may take any time for them.
  const client = steadyClient({ endpoints: [...(more.before ?? []), stub.url], maxAttempts: 4 });
  t.after(async () => {
    await client.close();
    await stub.close();
  });
  return { client, seen: stub.seen, url: stub.url };
}

test("a refused request is retried under the same idempotency key", async (t) => {
  const { client, seen } = await connect(t, (_, count) =>
    count < 2 ? error(503, "noQuorum") : done,
  );
  await client.propose([{ kind: "set", key: "k", value: "v" }]);
  const [key, ...others] = seen.map((each) => each.headers["idempotency-key"]);
  assert.match(String(key), /^[0-9a-f-]{36}$/);
  assert.deepEqual(others, [key, key]);
});

test("throttles writes to an overloaded server, but not other requests", async (t) => {
  const isWrite = ({ method }: Seen) => method === "POST";
  const { url, seen } = virtualStub(t, (one) => (isWrite(one) ? error(429, "overloaded") : done));
  const client = virtualClient(t, { endpoints: [url], timeoutMs: 2_000, maxAttempts: 4 });
  const results = await Promise.allSettled(Array.from({ length: 100 }, () => client.put("k", "v")));
  const again = await Promise.allSettled(Array.from({ length: 100 }, () => client.put("k", "v")));
  for (const each of [...results, ...again])
    assert.equal(each.status === "rejected" && each.reason.code, "overloaded");
  assert.ok(seen.length < 200, `${seen.length} sent`);
  await Promise.all(Array.from({ length: 20 }, () => client.cluster()));
  assert.equal(seen.filter((one) => !isWrite(one)).length, 20);
});

test("a throttled request is sent once the server has capacity", async (t) => {
  const { url, seen } = virtualStub(t, () => (seen.length === 1 ? error(429, "overloaded") : done));
  const client = virtualClient(t, { endpoints: [url], timeoutMs: 60_000, maxAttempts: 4 });
  await client.put("k", "v");
  await Promise.all(Array.from({ length: 500 }, () => client.put("k", "v")));
});

test("an unknown outcome is retried under its key, and settled by the response", async (t) => {
  const { client, seen } = await connect(t, (_, count) => (count === 0 ? "reset" : done));
  assert.equal((await client.propose([{ kind: "set", key: "k", value: "v" }])).instance, "1.7");
  assert.equal(seen.length, 2);
});

test("an outcome once unknown stays unknown when every later try is refused", async (t) => {
  const { client } = await connect(t, (_, count) =>
    count === 0 ? error(504, "outcomeUnknown", { instance: "1.9" }) : error(503, "noQuorum"),
  );
  await assert.rejects(
    client.put("k", "v"),
    (thrown) => thrown instanceof OutcomeUnknown && thrown.details["instance"] === "1.9",
  );
});

test("an unknown outcome stays unknown when a later call with its key is refused, until one gets a result", async (t) => {
  const responses = [
    error(504, "outcomeUnknown", { instance: "1.9" }),
    error(503, "noQuorum"),
    done,
    error(503, "noQuorum"),
    error(401, "unauthenticated"),
  ];
  let now = 0;
  const { client } = await connect(t, () => responses[now] as Reply);
  const put = () => client.put("k", "v", { idempotencyKey: "order-1" });
  await assert.rejects(put(), OutcomeUnknown);
  now = 1;
  await assert.rejects(
    put(),
    (thrown) => thrown instanceof OutcomeUnknown && thrown.details["instance"] === "1.9",
  );
  await assert.rejects(client.put("k", "v"), NothingHappened);
  now = 4;
  await assert.rejects(
    put(),
    (thrown) =>
      thrown instanceof OutcomeUnknown &&
      /^outcomeUnknown. A later attempt was refused: .*unauthenticated$/.test(thrown.message),
    "not even where the token is not taken any more, and it says so",
  );
  now = 2;
  await put();
  now = 3;
  await assert.rejects(put(), NothingHappened);
  now = 0;
  await assert.rejects(put(), OutcomeUnknown);
  await client.close();
  await assert.rejects(put(), OutcomeUnknown, "not even once the client is closed");
  await assert.rejects(
    client.put("k", "v"),
    (thrown) => thrown instanceof NothingHappened && thrown.code === "closed",
  );
});

test("a request that cannot be sent, or gets no connection, is known not to have happened", async (t) => {
  const { url, seen } = await connect(t, () => done);
  const wrong = [
    { client: steadyClient({ endpoints: [url], token: "sec\nret" }), code: "badRequest" },
    { client: steadyClient({ endpoints: [url.replace("http:", "")] }), code: "badRequest" },
    {
      client: steadyClient({ endpoints: [url], timeoutMs: Number.POSITIVE_INFINITY }),
      code: "badRequest",
    },
    // That port does not speak TLS.
    {
      client: steadyClient({ endpoints: [url.replace("http:", "https:")], maxAttempts: 1 }),
      code: "unreachable",
    },
  ];
  for (const { client, code } of wrong) {
    await assert.rejects(
      client.put("k", "v"),
      (thrown) => thrown instanceof NothingHappened && thrown.code === code,
    );
    await client.close();
    await assert.rejects(client.put("k", "v"), NothingHappened);
  }
  assert.deepEqual(seen, []);
});

test("an unmet condition is a result, and is not retried", async (t) => {
  const { client, seen } = await connect(t, () => error(412, "preconditionFailed"));
  await assert.rejects(
    client.put("k", "v", { ifAbsent: true }),
    (thrown) => thrown instanceof NothingHappened && thrown.status === 412,
  );
  assert.equal(seen.length, 1);
});

test("a bad request is not retried", async (t) => {
  const { client, seen } = await connect(t, () => error(400, "badRequest"));
  await assert.rejects(client.put("k", "v"), NothingHappened);
  assert.equal(seen.length, 1);
});

test("a change of the cluster is never sent twice when its outcome is unknown", async (t) => {
  const { client, seen } = await connect(t, () => "reset");
  await assert.rejects(client.removeReplica(3), OutcomeUnknown);
  assert.equal(seen.length, 1);
});

test("a change is not retried when the coordinator is unreachable: nothing happened", async (t) => {
  const { client, seen } = await connect(t, () => error(503, "coordinatorUnreachable"));
  await assert.rejects(client.removeReplica(3), NothingHappened);
  assert.equal(seen.length, 1);
});

test("the client fails over at once when an endpoint is unreachable", async (t) => {
  const { client } = await connect(t, () => done, { before: [await freeUrl()] });
  assert.equal((await client.add("k", 1)).instance, "1.7");
});

test("no endpoint is reachable: nothing happened, and the call ends", async () => {
  const client = steadyClient({ endpoints: [await freeUrl()], maxAttempts: 4 });
  await assert.rejects(
    client.put("k", "v"),
    (thrown) => thrown instanceof NothingHappened && thrown.code === "unreachable",
  );
  await client.close();
});

test("a 404 that does not refer to the key is an error, not an absent key", async (t) => {
  // Of a proxy, and of another port than the API's.
  for (const respond of [{ status: 404, body: "not here" }, error(404, "notFound")]) {
    const { client } = await connect(t, () => respond);
    await assert.rejects(client.get("k"), NothingHappened);
  }
});

test("fails over when a load balancer without a backend responds with 404 or 503", async (t) => {
  for (const status of [404, 503]) {
    const empty = await startStub(() => ({ status, body: "page not found" }));
    t.after(() => empty.close());
    const { client } = await connect(t, () => done, { before: [empty.url] });
    assert.equal((await client.add("k", 1)).instance, "1.7");
  }
});

test("a proxy's 503 leaves the outcome unknown", async (t) => {
  const bodies = [
    "upstream connect error or disconnect/reset before headers",
    {
      error: { code: 503, message: "The service is currently unavailable.", status: "UNAVAILABLE" },
    },
    { error: { code: "UNAVAILABLE", message: "no healthy upstream" } },
  ];
  for (const body of bodies) {
    const { client, seen } = await connect(t, () => ({ status: 503, body }));
    await assert.rejects(client.put("k", "v"), OutcomeUnknown);
    seen.length = 0;
    await assert.rejects(client.removeReplica(3), OutcomeUnknown);
    assert.equal(seen.length, 1, "and is not sent twice where that matters");
  }
});

test("an absent key is null", async (t) => {
  const { client } = await connect(t, () => error(404, "notFound", { version: 0 }));
  assert.equal(await client.get("k"), null);
});

test("sends bytes that are not UTF-8 as base64, and keeps a byte order mark", () => {
  for (const bytes of [[0xff, 0], [0xef, 0xbb, 0xbf, 0x61], [], [0xe2, 0x82, 0xac]]) {
    assert.deepEqual([...fromWire(toWire(new Uint8Array(bytes)))], bytes);
  }
  assert.deepEqual(toWire(new Uint8Array([0xff])), { base64: "/w==" });
  assert.equal(percentEncode(new Uint8Array([0x2f, 0xff, 0x61]), "a key"), "%2F%FFa");
});

test("events are reassembled from chunks that are split anywhere", async () => {
  const text =
    ': hi\n\nevent: put\nid: 1-0\ndata: {"key":"ä","value":"v","version":1,"instance":"1.1"}\n\nevent: gap\nid: 2-0\ndata: {}\n\n';
  const bytes = Buffer.from(text);
  const chunks = async function* () {
    for (let at = 0; at < bytes.length; at += 5) yield bytes.subarray(at, at + 5);
  };
  const events = [];
  for await (const event of parseEvents(chunks())) events.push(event);
  assert.deepEqual(
    events.map((each) => [each.event, each.id]),
    [
      ["put", "1-0"],
      ["gap", "2-0"],
    ],
  );
  assert.equal(events[0]?.data?.key, "ä");
});

test("a watch refuses an endless line", async () => {
  async function* endless() {
    for (;;) yield Buffer.alloc(2 ** 20, "x");
  }
  await assert.rejects(parseEvents(endless()).next(), /a line of more than 16777216 characters/);
});

test("every write gets its own idempotency key, a given key is kept, and reads have none", async (t) => {
  const { client, seen } = await connect(t, ({ method }) =>
    method === "POST" ? done : { status: 200, body: { version: 1, instance: "1.7" } },
  );
  await client.put("k", "v");
  await client.delete("k");
  await client.checkAndSet("k", { expectOneOf: [null] }, "v");
  await client.add("k", 1);
  await client.txn({ checks: [], commands: [] });
  await client.propose([
    { kind: "get", key: "k" },
    { kind: "delete", key: "k" },
  ]);
  await client.put("k", "v", { idempotencyKey: "mine" });
  await client.propose([{ kind: "get", key: "k" }]);
  await client.propose([
    { kind: "get", key: "k" },
    { kind: "get", key: "l" },
  ]);
  const keys = seen.map((each) => each.headers["idempotency-key"]);
  assert.deepEqual(keys.splice(-3), ["mine", undefined, undefined]);
  assert.equal(new Set(keys).size, 6);
  for (const key of keys) assert.match(String(key), /^[0-9a-f-]{36}$/);
});

test("a prefix may be any bytes", async (t) => {
  const { client, seen } = await connect(t, () => ({
    status: 200,
    body: { entries: [], cursor: null },
  }));
  await client.list({ prefix: new Uint8Array([0xff, 0x26, 0x61]), limit: 5 });
  await client.list({ prefix: "a b+c" });
  assert.deepEqual(
    seen.map(({ url }) => url),
    [
      "/v1/kv?prefix=%FF%26a&limit=5&read=linearizable",
      "/v1/kv?prefix=a%20b%2Bc&read=linearizable",
    ],
  );
});

test("a reservation writes an absent key, names the owner if it loses, and proposes nothing for a held key", async (t) => {
  const absent = error(404, "notFound", { version: 0 });
  const lost: Reply = {
    status: 200,
    body: {
      instance: "1.8",
      path: "slow",
      results: [{ ok: false, error: "expectedValueDoesNotMatch", current: "paris", version: 1 }],
    },
  };
  const held: Reply = { status: 200, body: { key: "k", value: "paris", version: 1 } };
  const reserve = async (...responses: Reply[]) => {
    const { client, seen } = await connect(t, (_, count) => responses[count] as Reply);
    const reported = await client.reserve("k", "tokyo");
    assert.match(
      String(seen[0]?.url),
      /read=local/,
      "a free key costs no round trip more than its write, and waits for no unreachable datacenter",
    );
    return { told: reported, asked: seen.map(({ method }) => method) };
  };
  assert.deepEqual(await reserve(absent, done), {
    told: { owner: "tokyo", isMine: true, version: 1 },
    asked: ["GET", "POST"],
  });
  assert.deepEqual(await reserve(absent, lost), {
    told: { owner: "paris", isMine: false },
    asked: ["GET", "POST"],
  });
  // This datacenter's data may be stale: the client's key may have been released and reserved by
  // another since.
  const his: Reply = { status: 200, body: { key: "k", value: "tokyo", version: 1 } };
  assert.deepEqual(await reserve(his, his, lost), {
    told: { owner: "paris", isMine: false },
    asked: ["GET", "GET", "POST"],
  });
  assert.deepEqual(await reserve(held, held), {
    told: { owner: "paris", isMine: false },
    asked: ["GET", "GET"],
  });
  const { client, seen } = await connect(t, (_, count) => (count === 0 ? held : absent));
  assert.deepEqual(
    [await client.getReservation("k"), await client.getReservation("k")],
    ["paris", null],
  );
  assert.match(String(seen[0]?.url), /read=optimistic/);
});

test("a reservation does not trust a removed datacenter, which reports a stale holder forever", async (t) => {
  const removed = await startStub(({ url }) =>
    url.endsWith("read=local")
      ? { status: 200, body: { key: "k", value: "paris", version: 1 } }
      : error(503, "notReady"),
  );
  t.after(() => removed.close());
  const { client } = await connect(
    t,
    ({ method }) => (method === "GET" ? error(404, "notFound", { version: 2 }) : done),
    {
      before: [removed.url],
    },
  );
  assert.deepEqual(await client.reserve("k", "tokyo"), {
    owner: "tokyo",
    isMine: true,
    version: 1,
  });
});

test("a reservation's outcome stays unknown if the read of its retry fails", async (t) => {
  const first = ({ method }: Seen) =>
    method === "GET" ? error(404, "notFound", { version: 0 }) : error(504, "outcomeUnknown");
  let isRefusing = false;
  const { client } = await connect(t, (seen) =>
    isRefusing ? error(503, "noQuorum") : first(seen),
  );
  const reserve = () => client.reserve("k", "tokyo", { idempotencyKey: "order-1" });
  await assert.rejects(reserve(), OutcomeUnknown);
  isRefusing = true;
  await assert.rejects(reserve(), OutcomeUnknown);
  await assert.rejects(client.reserve("k", "tokyo"), NothingHappened);
});

test("a reservation that is retried under its key is settled by a write, even if another client holds the key by now", async (t) => {
  const held: Reply = { status: 200, body: { key: "k", value: "paris", version: 1 } };
  const { client, seen } = await connect(t, ({ method }) => (method === "GET" ? held : done));
  await client.reserve("k", "tokyo", { idempotencyKey: "order-1" });
  assert.deepEqual(
    seen.filter(({ method }) => method === "POST").map(({ headers }) => headers["idempotency-key"]),
    ["order-1"],
  );
});

test("takeover is rejected on a client with several endpoints, and sends nothing", async (t) => {
  const { client, seen } = await connect(t, () => ({ status: 202, body: { generation: 1 } }), {
    before: [await freeUrl()],
  });
  await assert.rejects(client.takeover(), TypeError);
  assert.equal(seen.length, 0);
});

test("a call that cannot be sent does not mark the nearest datacenter as failed", async (t) => {
  const far = await startStub(() => done);
  t.after(() => far.close());
  const near = await startStub(() => done);
  t.after(() => near.close());
  const client = steadyClient({ endpoints: [near.url, far.url] });
  t.after(() => client.close());
  await assert.rejects(client.put("k", "v", { idempotencyKey: "\u043a\u043b\u044e\u0447" }), {
    code: "badRequest",
  });
  await client.put("k", "v");
  assert.equal(far.seen.length, 0);
});

test("the read and the write of a reservation share one timeout", async (t) => {
  const given: (number | undefined)[] = [];
  const readKey = async (
    _key: unknown,
    { timeoutMs }: { readonly timeoutMs?: number | undefined },
  ) => {
    given.push(timeoutMs);
    await virtualClock.sleep(50);
    return { value: null };
  };
  const checkAndSet = async (
    ...[, , , { timeoutMs }]: [
      unknown,
      unknown,
      unknown,
      { readonly timeoutMs?: number | undefined },
    ]
  ) => {
    given.push(timeoutMs);
    return { instance: "1.7", path: "fast" as const, results: [{ ok: true as const, version: 1 }] };
  };
  const { reserve } = createReservations(
    { readKey, checkAndSet },
    { timeoutDefaultMs: 10_000, endpoints: 1 },
    virtualRuntime(t),
  );
  await reserve("k", "tokyo");
  await reserve("k", "tokyo", { timeoutMs: 2_000 });
  const [readMs = 0, writeMs = 0, secondReadMs = 0, secondWriteMs = 0] = given;
  assert.ok(readMs > 2_000 && secondReadMs > 0 && secondReadMs <= 2_000, String(given));
  assert.deepEqual(
    [writeMs, secondWriteMs],
    [9_950, 1_950],
    "the write gets what the read has left",
  );
});

test("text returns every form of UTF-8 as a string", () => {
  const forms = ["é", new Uint8Array([0xc3, 0xa9]), { base64: "w6k=" }];
  assert.deepEqual(forms.map(text), ["é", "é", "é"]);
});

test("text throws for other bytes, and for an absent value", () => {
  assert.throws(() => text({ base64: "/w==" }), { name: "TypeError", message: /not valid UTF-8/ });
  assert.throws(() => text(null), { name: "TypeError", message: /not null/ });
});
