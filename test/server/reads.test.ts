/** POST /v1/reads: keys in a body, where no proxy changes them. */
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key, KeyState } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { fakeApp, fakeReplica } from "./fake-replica.ts";

const post = (payload: object, headers: Record<string, string> = {}) =>
  ({ method: "POST", url: "/v1/reads", headers, payload }) as const;
const absent: KeyState = { value: null, version: 0 };

test("entries come in the requested order, and an absent key has its version", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  const stored = { "a//b": "1", "x/../y": "2", "%2F": "3", "\xff": "4" };
  for (const [key, value] of Object.entries(stored))
    replica.state.set(key as Key, { value: Buffer.from(value), version: Number(value) });
  replica.state.set("gone" as Key, { value: null, version: 7 });
  replica.state.set("bytes" as Key, { value: Buffer.from([0xff]), version: 8 });
  const keys = ["%2F", "gone", "x/../y", { base64: "/w==" }, "never", "a//b", "bytes", "a//b"];
  const response = await app.inject(post({ keys }));
  assert.equal(response.statusCode, 200, response.body);
  assert.deepEqual(response.json(), {
    entries: [
      { key: "%2F", value: "3", version: 3 },
      { key: "gone", value: null, version: 7 },
      { key: "x/../y", value: "2", version: 2 },
      { key: { base64: "/w==" }, value: "4", version: 4 },
      { key: "never", value: null, version: 0 },
      { key: "a//b", value: "1", version: 1 },
      { key: "bytes", value: { base64: "/w==" }, version: 8 },
      { key: "a//b", value: "1", version: 1 },
    ],
  });
  assert.equal(response.headers["epoxy-replica"], `${replica.report().self}`);
  assert.deepEqual(replica.proposed, [], "a read logs nothing");
});

test("the maximum number of keys is read a few at a time, each with the read mode and the remaining timeout", async (t) => {
  const requests: string[] = [];
  let inFlight = 0;
  let most = 0;
  const read: Replica["read"] = async (key, mode, timeoutMs) => {
    requests.push(key);
    assert.equal(mode, "optimistic");
    assert.ok(timeoutMs >= 1 && timeoutMs <= 5_000, `${timeoutMs}`);
    most = Math.max(most, ++inFlight);
    await new Promise((resolve) => setImmediate(resolve));
    inFlight--;
    return { value: Buffer.from(key), version: 1 };
  };
  const { app } = fakeApp({ replica: fakeReplica({ read }) });
  t.after(() => app.close());
  const keys = Array.from({ length: fixedLimits.commandsMax }, (_, i) => `k${i}`);
  const response = await app.inject(
    post({ keys, read: "optimistic" }, { "epoxy-timeout-ms": "5000" }),
  );
  assert.deepEqual(response.json(), {
    entries: keys.map((key) => ({ key, value: key, version: 1 })),
  });
  assert.deepEqual(requests, keys);
  assert.equal(most, fixedLimits.readKeysMax);
});

test("one failed read fails the whole request with the error of a GET", async (t) => {
  const read: Replica["read"] = async (key) => {
    if (key === "b") throw new EpoxyError("noQuorum", "too few datacenters");
    return absent;
  };
  const { app } = fakeApp({ replica: fakeReplica({ read }) });
  t.after(() => app.close());
  const one = await app.inject({ url: "/v1/kv/b" });
  const many = await app.inject(post({ keys: ["a", "b", "c"] }));
  assert.deepEqual([many.statusCode, many.body, many.headers["retry-after"]], [503, one.body, "1"]);
});

test("reading stops once the response would be too large", async (t) => {
  let reads = 0;
  const read = async () => {
    reads++;
    return { value: Buffer.alloc(fixedLimits.valueBytesMax), version: 1 };
  };
  const { app } = fakeApp({ replica: fakeReplica({ read }) });
  t.after(() => app.close());
  const send = (count: number) =>
    app.inject(post({ keys: Array.from({ length: count }, (_, i) => `k${i}`) }));
  assert.equal((await send(3)).statusCode, 200);
  reads = 0;
  const refused = await send(fixedLimits.commandsMax);
  assert.deepEqual([refused.statusCode, refused.json().error.code], [413, "tooLarge"]);
  assert.match(refused.json().error.message, /more than 3\.5 MiB: read fewer keys at once/);
  assert.equal(reads, fixedLimits.readKeysMax);
});

describe("refused, and nothing read", () => {
  const many = Array.from({ length: fixedLimits.commandsMax + 1 }, () => "a");
  const cases: {
    name: string;
    body?: object;
    headers?: Record<string, string>;
    query?: string;
    says: RegExp;
  }[] = [
    { name: "no body", says: /^the body must be an object/ },
    { name: "no keys", body: {}, says: /^keys must be a list/ },
    {
      name: "an empty list",
      body: { keys: [] },
      says: /^keys must be a list of 1 to 512 keys; there are 0/,
    },
    { name: "too many", body: { keys: many }, says: /there are 513/ },
    { name: "an empty key", body: { keys: ["a", ""] }, says: /^keys\[1\] must be 1 to 1024 bytes/ },
    { name: "a number", body: { keys: [7] }, says: /^keys\[0\] must be a string/ },
    {
      name: "an unknown mode",
      body: { keys: ["a"], read: "dirty" },
      says: /^read must be one of linearizable, local, optimistic/,
    },
    {
      name: "an unknown field",
      body: { keys: ["a"], raed: "local" },
      says: /^the body has a field that is not known: "raed" \(did you mean read\?\); known: keys, read, maxAgeMs$/,
    },
    {
      name: "the mode in the query",
      body: { keys: ["a"] },
      query: "?read=local",
      says: /known: none/,
    },
    {
      name: "a wrong timeout",
      body: { keys: ["a"] },
      headers: { "epoxy-timeout-ms": "0" },
      says: /Epoxy-Timeout-Ms/,
    },
  ];
  const { app } = fakeApp({
    replica: fakeReplica({ read: () => assert.fail("nothing may be read") }),
  });
  after(() => app.close());
  for (const { name, body, headers = {}, query = "", says } of cases) {
    test(name, async () => {
      const payload = body === undefined ? {} : { payload: body };
      const response = await app.inject({
        method: "POST",
        url: `/v1/reads${query}`,
        headers,
        ...payload,
      });
      assert.equal(response.statusCode, 400, response.body);
      assert.match(response.json().error.message, says);
    });
  }
});

test("a token of scope read is enough, and without tokens a page of another origin is refused", async (t) => {
  const token = "read-token-0123456789";
  const { app: closed } = fakeApp({ tokens: [{ scope: "read", token: new Secret(token) }] });
  const { app: open } = fakeApp();
  t.after(() => Promise.all([closed.close(), open.close()]));
  const status = async (app: typeof open, headers: Record<string, string>) =>
    (await app.inject(post({ keys: ["a"] }, headers))).statusCode;
  assert.deepEqual(
    [await status(closed, {}), await status(closed, { authorization: `Bearer ${token}` })],
    [401, 200],
  );
  const from = (site: string) => status(open, { "sec-fetch-site": site });
  assert.deepEqual([await from("cross-site"), await from("same-origin")], [403, 200]);
});

test("under overload, local reads are served, and other reads are weighted by their keys", async (t) => {
  const waiting: (() => void)[] = [];
  const read: Replica["read"] = (_key, mode) =>
    mode === "local"
      ? Promise.resolve(absent)
      : new Promise((resolve) => waiting.push(() => resolve(absent)));
  let nowMs = 0;
  const clock = { ...steadyClock, monotonicMs: () => nowMs, busyShare: () => 1 };
  const { app } = fakeApp({ replica: fakeReplica({ read }), clock });
  t.after(() => app.close());
  const keys = Array.from({ length: fixedLimits.readKeysMax }, (_, i) => `k${i}`);
  const responses = Array.from({ length: 10 }, () => app.inject(post({ keys })));
  const turn = () => new Promise((resolve) => setTimeout(resolve, 20));
  while (waiting.length < 640) await turn();
  nowMs = 500;
  for (const respond of waiting.splice(0, fixedLimits.readKeysMax)) respond();
  assert.equal((await responses[0])?.statusCode, 200);
  nowMs = 1_000;
  const status = async (mode: string) =>
    (await app.inject(post({ keys: ["a"], read: mode }))).statusCode;
  assert.deepEqual([await status("linearizable"), await status("local")], [429, 200]);
  for (const respond of waiting) respond();
  await Promise.all(responses);
});
