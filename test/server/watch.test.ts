/** GET /v1/watch over a real socket: the events, their order, and resumption. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { type TestContext, test } from "node:test";
import type { ReplicaReport } from "../../proposals/api.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import type { Change, Key } from "../../protocol/types.ts";
import type { AppDeps } from "../../server/app.ts";
import { createLimits } from "../../sim/limits.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { until } from "../support/steady-cluster.ts";
import { anInstance, fakeApp, fakeChanges, fakeReplica, fakeReport } from "./fake-replica.ts";

type Event = { readonly id: string; readonly event: string; readonly data: unknown };

const value = (key: string, text: string | null, version: number): Change["writes"][number] => ({
  kind: "value",
  id: key as Key,
  record: { value: text === null ? null : Buffer.from(text), version },
});
const change = (...writes: Change["writes"]): Change => ({ instance: anInstance, writes });

async function serve(t: TestContext, deps: Partial<AppDeps> = {}) {
  const store = fakeChanges();
  const { app } = fakeApp({ store, ...deps });
  t.after(() => app.close());
  await app.listen({ host: "127.0.0.1", port: 0 });
  const { port } = app.server.address() as { port: number };
  const url = `http://127.0.0.1:${port}/v1/watch`;
  return {
    app,
    store,
    url,
    watch: (query: string, headers: Record<string, string> = {}) => open(`${url}${query}`, headers),
  };
}

function parseEvent(block: string): Event {
  const field = (name: string) => new RegExp(`^${name}: (.*)$`, "m").exec(block)?.[1] ?? "";
  return { id: field("id"), event: field("event"), data: JSON.parse(field("data")) as unknown };
}

async function open(url: string, headers: Record<string, string>) {
  const [response] = (await once(get(url, { headers }), "response")) as [IncomingMessage];
  let text = "";
  let rest = "";
  const events: Event[] = [];
  response.setEncoding("utf8").on("data", (chunk: string) => {
    text += chunk;
    rest += chunk;
    // An event of megabytes arrives in many chunks, and is parsed once.
    if (!chunk.includes("\n")) return;
    const blocks = rest.split("\n\n");
    rest = blocks.pop() ?? "";
    events.push(...blocks.filter((block) => block.includes("event:")).map(parseEvent));
  });
  const take = async (count: number): Promise<Event[]> => {
    await until(`${count} events`, () => events.length >= count);
    return [...events];
  };
  return { response, take, text: () => text, close: () => response.destroy() };
}

test("a watch streams new puts and deletes under a prefix, in order", async (t) => {
  const { store, watch } = await serve(t);
  store.push(change(value("a1", "before", 1)));
  const watcher = await watch("?prefix=a");
  assert.equal(watcher.response.headers["content-type"], "text/event-stream");
  await until("it has its position", () => watcher.text().includes("id:"));
  store.push(change(value("a1", "é", 2), value("b", "other", 1)));
  store.push(change(value("", "members", 1)));
  store.push(change(value("a\xff", null, 3)));
  assert.deepEqual(await watcher.take(2), [
    { id: "i:0-1/1", event: "put", data: { key: "a1", value: "é", version: 2, instance: "1.7" } },
    {
      id: "i:0-4",
      event: "delete",
      data: { key: { base64: "Yf8=" }, value: null, version: 3, instance: "1.7" },
    },
  ]);
  watcher.close();
});

test("a watch of one key omits longer keys with that prefix", async (t) => {
  const { store, watch, url } = await serve(t);
  const watcher = await watch("?key=a%2F1&after=i:0-0");
  store.push(change(value("a/1", "1", 1), value("a/12", "2", 1)));
  store.push(change(value("a/1", null, 2)));
  assert.deepEqual(
    (await watcher.take(2)).map(({ id }) => id),
    ["i:0-0/1", "i:0-2"],
  );
  watcher.close();
  for (const query of ["key=a&prefix=a", "key=", "previous=yes"])
    assert.equal((await fetch(`${url}?${query}`)).status, 400, query);
});

test("on request the stream reports its staleness, after the changes before that were sent", async (t) => {
  const replica = fakeReplica();
  const { store, watch } = await serve(t, { replica });
  // Every write that was acknowledged anywhere before the ReadIndex request arrives while the
  // stream is open.
  const onBarrier = t.mock.fn(() => () => {});
  Object.assign(replica, { onBarrier });
  const withProgress = await watch("?progress=true");
  const other = await watch("");
  await until("the voters are queried", () => onBarrier.mock.callCount() === 1);
  store.push(change(value("a", "1", 1)));
  onBarrier.mock.calls[0].arguments[0](0);
  const [first, second] = await withProgress.take(2);
  assert.deepEqual([first?.event, second?.event, second?.id], ["put", "progress", "i:0-1"]);
  const { ageMs } = (second?.data ?? {}) as { ageMs?: number };
  assert.ok(Number.isInteger(ageMs) && Number(ageMs) >= 0);
  assert.deepEqual(
    (await other.take(1)).map(({ event }) => event),
    ["put"],
  );
  for (const watcher of [withProgress, other]) watcher.close();
});

test("previous values are sent only on request, and only if they are known", async (t) => {
  const replica = fakeReplica({ keepPrevious: async () => {} });
  const { store, watch } = await serve(t, { replica });
  store.push(change(value("a", "1", 1)));
  store.push({
    ...change(value("a", "2", 2), value("b", null, 6)),
    previous: [
      { value: Buffer.from("1"), version: 1 },
      { value: null, version: 5 },
    ],
  });
  const with_ = await watch("?previous=true&after=i:0-0");
  const without = await watch("?after=i:0-0");
  const previousOf = async ({ take }: typeof without) =>
    (await take(3)).map(({ data }) => (data as { previous?: object }).previous);
  assert.deepEqual(await previousOf(with_), [
    undefined,
    { value: "1", version: 1 },
    { value: null, version: 5 },
  ]);
  assert.deepEqual(await previousOf(without), [undefined, undefined, undefined]);
  with_.close();
  without.close();
});

test("a watch resumes after any event id, even in the middle of a change", async (t) => {
  const { store, watch } = await serve(t);
  store.push(change(value("a", "1", 1)));
  store.push(change(value("b", "2", 1), value("c", "3", 1), value("d", "4", 1)));
  const all = await watch("?after=i:0-0");
  const events = await all.take(4);
  all.close();
  assert.deepEqual(
    events.map(({ id }) => id),
    ["i:0-1", "i:0-1/1", "i:0-1/2", "i:0-2"],
  );
  for (const [i, { id }] of events.entries()) {
    const again = await watch("", { "last-event-id": id });
    const rest = await again.take(events.length - i - 1);
    again.close();
    assert.deepEqual(rest, events.slice(i + 1), id);
  }
});

test("changes are read once for all watchers, in small pages", async (t) => {
  const { store, watch } = await serve(t);
  const push = (from: number, to: number) => {
    for (let i = from; i <= to; i++) store.push(change(value(`k${i}`, "v", 1)));
  };
  push(1, 60);
  const { changes } = store;
  const read: number[] = [];
  let running = 0;
  const most = { together: 0, entries: 0 };
  store.changes = async (after, limit) => {
    running++;
    most.together = Math.max(most.together, running);
    most.entries = Math.max(most.entries, limit);
    await steadyClock.sleep(5);
    running--;
    const page = await changes(after, limit);
    read.push(...(page?.changes ?? []).map(({ position }) => Number(position.slice(2))));
    return page;
  };
  // Half of them come back from somewhere, the others have all still before them, or want one key
  // alone.
  const queries = Array.from({ length: 24 }, (_, i) =>
    i % 2 === 0 ? `?after=i:0-${i}` : i % 3 === 0 ? "?after=i:0-0" : "?after=i:0-0&prefix=k100",
  );
  const watchers = await Promise.all(queries.map((query) => watch(query)));
  for (let i = 60; i < 100; i += 5) {
    push(i + 1, i + 5);
    await steadyClock.sleep(10);
  }
  for (const [i, watcher] of watchers.entries()) {
    const from = i % 2 === 0 ? i + 1 : i % 3 === 0 ? 1 : 100;
    const events = await watcher.take(101 - from);
    assert.deepEqual(
      events.map(({ id }) => id),
      Array.from({ length: 101 - from }, (_, i) => `i:0-${from + i}`),
    );
    watcher.close();
  }
  assert.ok(most.together <= 4 && most.entries <= 16, JSON.stringify(most));
  assert.ok(read.length < (100 * watchers.length) / 4, `${read.length} changes were read`);
});

test("an expired position gives a gap, and the stream continues from the present", async (t) => {
  const { store, watch } = await serve(t);
  for (const key of ["a", "b", "c"]) store.push(change(value(key, "1", 1)));
  store.trimBefore(3);
  const watcher = await watch("?after=i:0-1");
  assert.deepEqual(await watcher.take(1), [{ id: "i:0-3", event: "gap", data: {} }]);
  store.push(change(value("d", "1", 1)));
  assert.equal((await watcher.take(2))[1]?.id, "i:0-4");
  watcher.close();
});

test("a corrupt change is skipped with a gap: a watcher that resumes before it would otherwise never advance", async (t) => {
  const { store, watch } = await serve(t);
  for (const key of ["a", "b", "c"]) store.push(change(value(key, "1", 1)));
  const { changes } = store;
  store.changes = async (after, limit) => {
    const page = await changes(after, limit);
    return page?.changes.some(({ position }) => position === "0-2") === true ? null : page;
  };
  const watcher = await watch("?after=i:0-1");
  assert.deepEqual(await watcher.take(1), [{ id: "i:0-3", event: "gap", data: {} }]);
  store.push(change(value("d", "1", 1)));
  assert.equal((await watcher.take(2))[1]?.id, "i:0-4");
  watcher.close();
});

test("a position of another datacenter or of lost storage gives a gap", async (t) => {
  const { store, watch } = await serve(t);
  for (const key of ["a", "b", "c"]) store.push(change(value(key, "1", 1)));
  const watcher = await watch("?after=0123456789ab:0-1");
  assert.deepEqual(await watcher.take(1), [{ id: "i:0-3", event: "gap", data: {} }]);
  watcher.close();
});

test("a delete has its own event, an empty value is a put, and deleting an absent key has no event", async (t) => {
  const { store, watch } = await serve(t);
  store.push(change(value("deleted", null, 2), value("empty", "", 1)));
  const watcher = await watch("?after=i:0-0");
  const events = await watcher.take(2);
  assert.deepEqual(
    events.map(({ event, data }) => [
      event,
      (data as { key: string; value: string | null }).key,
      (data as { value: string | null }).value,
    ]),
    [
      ["delete", "deleted", null],
      ["put", "empty", ""],
    ],
  );
  watcher.close();
});

test("a stream sends its position before its first event, so a reconnect misses nothing", async (t) => {
  const { store, watch } = await serve(t);
  for (const key of ["a", "b"]) store.push(change(value(key, "1", 1)));
  const first = await watch("?prefix=z");
  await until("it has its position", () => first.text().includes("id:"));
  const position = /^id: (.*)$/m.exec(first.text())?.[1] ?? "";
  first.close();
  store.push(change(value("z", "1", 1)));
  const again = await watch("", { "last-event-id": position });
  assert.deepEqual(
    (await again.take(1)).map(({ id }) => id),
    ["i:0-3"],
  );
  again.close();
});

test("a watcher that reads nothing is disconnected with an event that says so, and resumes with its id without a loss", async (t) => {
  // The wait for the reader is short; what it has not read yet it may still read.
  let isCut = false;
  const clock = {
    ...steadyClock,
    async sleep(ms: number, signal?: AbortSignal) {
      await steadyClock.sleep(ms === defaultLimits.watchSlowMs ? 100 : ms, signal);
      isCut ||= ms === defaultLimits.watchSlowMs && signal?.aborted !== true;
    },
  };
  const { store, watch } = await serve(t, { clock });
  const large = "x".repeat(500_000);
  for (let i = 0; i < 40; i++) store.push(change(value(`k${i}`, large, 1)));
  const slow = await watch("?after=i:0-0");
  slow.response.pause();
  await until("it is disconnected", () => isCut);
  slow.response.resume();
  await until("the stream ends", () => slow.response.closed);
  const text = slow.text();
  assert.match(text, /event: cut\nid: i:0-\d+\ndata: \{"reason":"slow".*\}\n\n$/);
  const seen = [...text.matchAll(/^data: \{"key":"k(\d+)"/gm)].map((match) => Number(match[1]));
  assert.ok(seen.length < 40, "it was disconnected before the end");
  const last = [...text.matchAll(/^id: (.*)$/gm)].at(-1)?.[1] ?? "";
  const again = await watch("", { "last-event-id": last });
  const [next] = await again.take(1);
  assert.deepEqual(
    [...seen, Number(next?.id.match(/(\d+)$/)?.[1]) - 1],
    Array.from({ length: seen.length + 1 }, (_, i) => i),
  );
  again.close();
});

test("unread data is bounded across watchers: the one that has waited longest is disconnected, and resumes without a loss", async (t) => {
  // More than a socket buffers.
  const large = "x".repeat(20_000_000);
  const { app, store, watch } = await serve(t, {
    limits: createLimits({ watchUnreadBytesMax: 1.5 * large.length }),
  });
  const sockets: Socket[] = [];
  app.server.on("connection", (socket) => sockets.push(socket));
  // The last two wait for the same text: it counts once.
  const slow = [
    await watch("?prefix=a"),
    await watch("?prefix=b"),
    await watch("?prefix=b"),
  ] as const;
  for (const { response } of slow) response.pause();
  store.push(change(value("a", large, 1)));
  await until("the first has much to read", () => slow[0].response.socket.bytesRead > 100_000);
  store.push(change(value("b", large, 1)));
  await until("the first is ended", () => sockets[0]?.destroyed === true);
  assert.deepEqual(
    sockets.map(({ destroyed }) => destroyed),
    [true, false, false],
  );
  for (const { response, take } of slow.slice(1)) {
    response.resume();
    assert.equal((await take(1))[0]?.id, "i:0-2");
  }
  const again = await watch("?prefix=a", {
    "last-event-id": /^id: (.*)$/m.exec(slow[0].text())?.[1] ?? "",
  });
  assert.equal((await again.take(1))[0]?.id, "i:0-1");
});

test("repeated waits for a slow watcher leak nothing", async (t) => {
  // Of each such signal Node keeps a reference for as long as the connection lives.
  const any = t.mock.method(AbortSignal, "any");
  const { store, watch } = await serve(t, { limits: createLimits({ watchPageBytes: 1 }) });
  const watcher = await watch("");
  // Each is more than a socket buffers.
  for (let i = 0; i < 20; i++) store.push(change(value(`k${i}`, "x".repeat(70_000), 1)));
  assert.equal((await watcher.take(20)).length, 20);
  assert.equal(any.mock.callCount(), 0);
  watcher.close();
});

test("a wrong position is 400, and closing the server ends every watch", async (t) => {
  const { app, watch } = await serve(t);
  for (const position of ["yesterday", "i:1-5"])
    assert.equal((await watch(`?after=${position}`)).response.statusCode, 400, position);
  const watcher = await watch("");
  const ended = once(watcher.response, "end");
  await app.close();
  await ended;
});

test("a watch ends when its datacenter no longer votes", async (t) => {
  let status: ReplicaReport["status"] = "active";
  const { watch } = await serve(t, {
    replica: fakeReplica({ report: () => fakeReport({ status }) }),
  });
  const watcher = await watch("");
  const ended = once(watcher.response, "end");
  status = "removed";
  await ended;
});

test("the number of watchers is reported as they come and go, without those that are refused", async (t) => {
  const counts: number[] = [];
  const { watch } = await serve(t, {
    limits: createLimits({ watchersMax: 2 }),
    onWatchers: (count) => counts.push(count),
  });
  const watchers = [await watch(""), await watch("")];
  assert.equal((await watch("")).response.statusCode, 429);
  for (const watcher of watchers) watcher.close();
  await until("both have ended", () => counts.length === 4);
  assert.deepEqual(counts, [1, 2, 1, 0]);
});

test("a watcher that connects while Redis is slow counts, and is dropped when it leaves meanwhile", async (t) => {
  const requested = new AbortController();
  const responded = new AbortController();
  t.after(() => responded.abort());
  const { app, store, watch, url } = await serve(t, { limits: createLimits({ watchersMax: 1 }) });
  const { lastChange } = store;
  store.lastChange = async () => {
    store.lastChange = lastChange;
    requested.abort();
    await once(responded.signal, "abort");
    return lastChange();
  };
  const connected = once(app.server, "connection") as Promise<[Socket]>;
  const client = get(url).on("error", () => {});
  const [socket] = await connected;
  await once(requested.signal, "abort");
  assert.equal((await watch("")).response.statusCode, 429);
  client.destroy();
  await once(socket, "close");
  responded.abort();
  await until("its place is free", async () => {
    const next = await watch("");
    next.close();
    return next.response.statusCode === 200;
  });
});

test("the API description states how many changes are retained", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const { paths } = (await app.inject({ url: "/openapi.json" })).json();
  assert.match(
    paths["/v1/watch"].get.description,
    new RegExp(`last ${fixedLimits.changesKept} changes are kept`),
  );
});

test("an idle stream sends heartbeats at the promised interval", async (t) => {
  let aheadMs = 0;
  const { watch } = await serve(t, {
    clock: { ...steadyClock, monotonicMs: () => steadyClock.monotonicMs() + aheadMs },
  });
  const watcher = await watch("");
  const promisedMs = Number(watcher.response.headers["epoxy-heartbeat-ms"]);
  assert.ok(
    promisedMs > 0 && promisedMs < 5_000,
    "the client checks a stream that is idle for 5 s",
  );
  await until("it is open", () => watcher.text().includes("watching"));
  aheadMs = promisedMs + 1;
  await until("it says that it is there", () => watcher.text().includes("still here"));
  watcher.close();
});
