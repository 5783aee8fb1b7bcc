/** /v1/kv: keys are bytes, bodies are bytes, conditions are headers. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { fakeApp, fakeReplica } from "./fake-replica.ts";

const keys: { url: string; bytes: string }[] = [
  { url: "a", bytes: "a" },
  { url: "a/b/c", bytes: "a/b/c" },
  { url: "a%2Fb", bytes: "a/b" },
  { url: "%FF", bytes: "\xff" },
  { url: "%ff%00%25", bytes: "\xff\x00%" },
  { url: "%C3%A9", bytes: "\xc3\xa9" },
  { url: "a+b", bytes: "a+b" },
  { url: "%3F%23", bytes: "?#" },
  { url: "/", bytes: "/" },
  { url: ":id/*", bytes: ":id/*" },
  { url: `${"k".repeat(1024)}`, bytes: "k".repeat(1024) },
  { url: `${"%41".repeat(1024)}`, bytes: "A".repeat(1024) },
];

describe("the key is all that follows /v1/kv/", () => {
  for (const { url, bytes } of keys) {
    test(`${url.slice(0, 20)} (${bytes.length} bytes)`, async (t) => {
      const { app, replica } = fakeApp();
      t.after(() => app.close());
      const put = await app.inject({ method: "PUT", url: `/v1/kv/${url}`, payload: "v" });
      assert.equal(put.statusCode, 200, put.body);
      assert.deepEqual(put.json(), { version: 1, instance: "1.7" });
      assert.deepEqual([...replica.state.keys()], [bytes]);
      const get = await app.inject({ url: `/v1/kv/${url}?read=local` });
      assert.equal(get.body, "v");
      assert.equal((await app.inject({ method: "DELETE", url: `/v1/kv/${url}` })).statusCode, 200);
      assert.equal((await app.inject({ url: `/v1/kv/${url}` })).statusCode, 404);
    });
  }
});

describe("the value is the body, of any content type", () => {
  const bodies: { name: string; headers: Record<string, string>; payload: Buffer | string }[] = [
    { name: "JSON", headers: { "content-type": "application/json" }, payload: '{"a": 1}' },
    { name: "broken JSON", headers: { "content-type": "application/json" }, payload: "{" },
    { name: "text", headers: { "content-type": "text/plain; charset=latin1" }, payload: "é" },
    {
      name: "a form",
      headers: { "content-type": "application/x-www-form-urlencoded" },
      payload: "a=1&b",
    },
    { name: "none", headers: {}, payload: Buffer.from([0, 255, 1]) },
    { name: "nonsense", headers: { "content-type": "nonsense" }, payload: "v" },
    { name: "nothing at all", headers: {}, payload: "" },
    { name: "nothing, called JSON", headers: { "content-type": "application/json" }, payload: "" },
    { name: "the largest", headers: {}, payload: Buffer.alloc(fixedLimits.valueBytesMax, 7) },
  ];
  for (const { name, headers, payload } of bodies) {
    test(name, async (t) => {
      const { app } = fakeApp();
      t.after(() => app.close());
      assert.equal(
        (await app.inject({ method: "PUT", url: "/v1/kv/a", headers, payload })).statusCode,
        200,
      );
      const get = await app.inject({ url: "/v1/kv/a" });
      assert.deepEqual(get.rawPayload, Buffer.from(payload));
      assert.equal(get.headers["content-type"], "application/octet-stream");
      assert.equal(get.headers.etag, '"1"');
    });
  }
});

test("a GET is JSON if the client accepts JSON", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  replica.state.set("\xff" as Key, { value: Buffer.from("é"), version: 4 });
  const json = await app.inject({ url: "/v1/kv/%FF", headers: { accept: "application/json" } });
  assert.deepEqual(json.json(), { key: { base64: "/w==" }, value: "é", version: 4 });
  assert.equal(json.headers.etag, '"4"');
  for (const accept of [
    "*/*",
    "application/octet-stream",
    "application/json;q=0.5, application/octet-stream",
    "application/json;q=0",
  ]) {
    assert.equal(
      (await app.inject({ url: "/v1/kv/%FF", headers: { accept } })).headers["content-type"],
      "application/octet-stream",
      accept,
    );
  }
  const head = await app.inject({ method: "HEAD", url: "/v1/kv/%FF" });
  assert.equal(head.statusCode, 200);
  assert.equal(head.headers.etag, '"4"');
  assert.equal(head.body, "");
});

test("the read mode and the timeout reach the replica", async (t) => {
  const requests: unknown[] = [];
  const read: Replica["read"] = async (key, mode, timeoutMs) => {
    requests.push([key, mode, timeoutMs]);
    return { value: null, version: 0 };
  };
  const { app } = fakeApp({ replica: fakeReplica({ read }) });
  t.after(() => app.close());
  await app.inject({ url: "/v1/kv/a" });
  await app.inject({ url: "/v1/kv/a?read=optimistic", headers: { "epoxy-timeout-ms": "5" } });
  assert.deepEqual(requests, [
    ["a", "linearizable", 10_000],
    ["a", "optimistic", 5],
  ]);
});

describe("conditions", () => {
  const cases: {
    name: string;
    method: "PUT" | "DELETE";
    headers: Record<string, string>;
    key: string;
    status: number;
    body: object;
  }[] = [
    {
      name: "only where absent, and it is",
      method: "PUT",
      headers: { "if-none-match": "*" },
      key: "new",
      status: 200,
      body: { version: 1, instance: "1.7" },
    },
    {
      name: "only that version, and it is",
      method: "PUT",
      headers: { "if-match": '"3"' },
      key: "old",
      status: 200,
      body: { version: 4, instance: "1.7" },
    },
    {
      name: "delete only that version",
      method: "DELETE",
      headers: { "if-match": '"3"' },
      key: "old",
      status: 200,
      body: { version: 4, instance: "1.7" },
    },
    {
      name: "only where absent, and it is not",
      method: "PUT",
      headers: { "if-none-match": "*" },
      key: "old",
      status: 412,
      body: { current: "v", version: 3 },
    },
    {
      name: "another version",
      method: "PUT",
      headers: { "if-match": '"2"' },
      key: "old",
      status: 412,
      body: { current: "v", version: 3 },
    },
    {
      name: "delete another version",
      method: "DELETE",
      headers: { "if-match": '"2"' },
      key: "old",
      status: 412,
      body: { current: "v", version: 3 },
    },
    {
      name: "a version of nothing",
      method: "PUT",
      headers: { "if-match": '"2"' },
      key: "new",
      status: 412,
      body: { current: null, version: 0 },
    },
  ];
  const met = { status: 200, body: { version: 4, instance: "1.7" } };
  const notMet = { status: 412, body: { current: "v", version: 3 } };
  const tags: readonly (readonly [name: string, headers: Record<string, string>, met: boolean])[] =
    [
      ["only where it exists, and it does", { "if-match": "*" }, true],
      ["one of several versions", { "if-match": '"7", "3" ,, "2"' }, true],
      ["none of several versions", { "if-match": '"7","2"' }, false],
      ["a weak tag never matches", { "if-match": 'W/"3"' }, false],
      ["a weak tag beside the right one", { "if-match": 'W/"2", "3"' }, true],
      ["a tag of another server", { "if-match": '"a,b"' }, false],
      ["only where it has another version, and it has", { "if-none-match": '"2", W/"4"' }, true],
      ["only where it has another version, and it has not", { "if-none-match": '"2", "3"' }, false],
      ["and here a weak tag is the same", { "if-none-match": 'W/"3"' }, false],
      ["any version but that of another server", { "if-none-match": '"abc"' }, true],
    ];
  for (const [name, headers, isMet] of tags)
    for (const method of ["PUT", "DELETE"] as const)
      cases.push({
        name: `${name}: ${method}`,
        method,
        headers,
        key: "old",
        ...(isMet ? met : notMet),
      });
  cases.push({
    name: "only where it exists, and it does not",
    method: "PUT",
    headers: { "if-match": "*" },
    key: "new",
    status: 412,
    body: { current: null, version: 0 },
  });
  for (const { name, method, headers, key, status, body } of cases) {
    test(name, async (t) => {
      const { app, replica } = fakeApp();
      t.after(() => app.close());
      replica.state.set("old" as Key, { value: Buffer.from("v"), version: 3 });
      const response = await app.inject({
        method,
        url: `/v1/kv/${key}`,
        headers,
        ...(method === "PUT" ? { payload: "w" } : {}),
      });
      assert.equal(response.statusCode, status, response.body);
      const { error, ...rest } = response.json() as { error?: { code: string } };
      assert.deepEqual(rest, body);
      assert.equal(error?.code, status === 412 ? "preconditionFailed" : undefined);
    });
  }
});

test("a weak tag in If-Match: the response says what to send", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const response = await app.inject({
    method: "PUT",
    url: "/v1/kv/a",
    headers: { "if-match": ' W/"12"' },
    payload: "v",
  });
  assert.equal(response.statusCode, 412);
  assert.match(
    response.json().error.message,
    /never matches a weak tag.*: send "12" without the W\/$/,
  );
});

describe("a GET with a condition", () => {
  const cases: readonly (readonly [
    name: string,
    headers: Record<string, string>,
    status: number,
  ])[] = [
    ["this version", { "if-none-match": '"3"' }, 304],
    ["a weak tag of this version", { "if-none-match": '"1", W/"3"' }, 304],
    ["any version", { "if-none-match": "*" }, 304],
    ["another version", { "if-none-match": '"2"' }, 200],
    ["no list of tags", { "if-none-match": "3" }, 200],
    ["If-Match: this version", { "if-match": '"3"' }, 200],
    ["If-Match: any version", { "if-match": "*" }, 200],
    ["If-Match: another version", { "if-match": '"2"' }, 412],
    ["If-Match: a weak tag", { "if-match": 'W/"3"' }, 412],
    ["If-Match comes first", { "if-match": '"2"', "if-none-match": '"3"' }, 412],
  ];
  for (const [name, headers, status] of cases) {
    test(`${name}: ${status}`, async (t) => {
      const { app, replica } = fakeApp();
      t.after(() => app.close());
      replica.state.set("a" as Key, { value: Buffer.from("v"), version: 3 });
      for (const method of ["GET", "HEAD"] as const) {
        const response = await app.inject({ method, url: "/v1/kv/a", headers });
        assert.equal(response.statusCode, status, response.body);
        if (status !== 412)
          assert.deepEqual([response.headers.etag, response.headers.vary], ['"3"', "accept"]);
        if (status === 304) assert.equal(response.body, "");
      }
      const payload = { requests: [{ method: "GET", path: "/v1/kv/a", headers }] };
      const line = (await app.inject({ method: "POST", url: "/v1/joined", payload })).json() as {
        status: number;
        body: unknown;
      };
      assert.equal(line.status, status, "also multiplexed with others");
      assert.equal(
        (await app.inject({ url: "/v1/kv/absent", headers })).statusCode,
        404,
        "an absent key takes precedence",
      );
    });
  }
});

test("a failed condition guarantees that nothing was written only with an Idempotency-Key", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  replica.state.set("lock" as Key, { value: Buffer.from("worker-1"), version: 1 });
  const says = async (headers: Record<string, string>) => {
    const response = await app.inject({
      method: "PUT",
      url: "/v1/kv/lock",
      headers: { "if-none-match": "*", ...headers },
      payload: "worker-1",
    });
    assert.equal(response.statusCode, 412);
    return response.json().error.message;
  };
  assert.match(
    await says({}),
    /this request wrote nothing\. If it was sent twice, .* the first attempt may have written: with an Idempotency-Key/,
  );
  assert.match(await says({ "idempotency-key": "k" }), /; nothing was written$/);
});

describe("refused, and nothing proposed", () => {
  const cases: {
    name: string;
    method?: "GET" | "PUT" | "DELETE";
    url: string;
    headers?: Record<string, string>;
    payload?: string | Buffer;
    status?: number;
    says: RegExp;
  }[] = [
    {
      name: "no key",
      method: "PUT",
      url: "/v1/kv/",
      payload: "v",
      says: /the key must be 1 to 1024 bytes/,
    },
    { name: "no key, a query", url: "/v1/kv/?read=local", says: /the key must be 1 to 1024 bytes/ },
    { name: "a long key", url: `/v1/kv/${"k".repeat(1025)}`, says: /it has 1025/ },
    { name: "a broken escape", url: "/v1/kv/a%2", says: /two hex digits/ },
    { name: "a broken escape of letters", url: "/v1/kv/%zz", says: /two hex digits/ },
    {
      name: "an unknown read",
      url: "/v1/kv/a?read=dirty",
      says: /query\.read must be one of linearizable, local, optimistic/,
    },
    { name: "read twice", url: "/v1/kv/a?read=local&read=local", says: /given once/ },
    {
      name: "an unknown parameter",
      url: "/v1/kv/a?raed=local",
      says: /not known here: "raed" \(did you mean read\?\); known: read, maxAgeMs$/,
    },
    {
      name: "a parameter on PUT",
      method: "PUT",
      url: "/v1/kv/a?cas=1",
      payload: "v",
      says: /known: none/,
    },
    {
      name: "a large value",
      method: "PUT",
      url: "/v1/kv/a",
      payload: Buffer.alloc(fixedLimits.valueBytesMax + 1),
      status: 413,
      says: /./,
    },
    {
      name: "If-Match without quotes",
      method: "PUT",
      url: "/v1/kv/a",
      headers: { "if-match": "3" },
      payload: "v",
      says: /If-Match must be \*, or versions in quotes/,
    },
    {
      name: "If-None-Match: no list",
      method: "PUT",
      url: "/v1/kv/a",
      headers: { "if-none-match": '"3" "4"' },
      payload: "v",
      says: /If-None-Match/,
    },
    {
      name: "both",
      method: "DELETE",
      url: "/v1/kv/a",
      headers: { "if-none-match": "*", "if-match": '"3"' },
      says: /together/,
    },
    {
      name: "a wrong timeout",
      method: "DELETE",
      url: "/v1/kv/a",
      headers: { "epoxy-timeout-ms": "-1" },
      says: /Epoxy-Timeout-Ms/,
    },
    { name: "a limit of 0", url: "/v1/kv?limit=0", says: /query\.limit must be an integer from 1/ },
    { name: "a limit in words", url: "/v1/kv?limit=ten", says: /query\.limit/ },
    { name: "a cursor of one's own", url: "/v1/kv?cursor=!!", says: /query\.cursor/ },
  ];
  for (const { name, method = "GET", url, headers = {}, payload, status = 400, says } of cases) {
    test(name, async (t) => {
      const { app, replica } = fakeApp();
      t.after(() => app.close());
      const response = await app.inject({
        method,
        url,
        headers,
        ...(payload === undefined ? {} : { payload }),
      });
      assert.equal(response.statusCode, status, response.body);
      assert.match((response.json() as { error: { message: string } }).error.message, says);
      assert.equal(replica.proposed.length, 0);
    });
  }
});

test("an absent key gets 404 with an error and its version", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  replica.state.set("gone" as Key, { value: null, version: 9 });
  const response = await app.inject({ url: "/v1/kv/gone" });
  assert.equal(response.statusCode, 404);
  assert.deepEqual(response.json(), {
    error: { code: "notFound", message: "there is no such key", version: 9 },
  });
});

test("the list is in byte order, page by page, for any bytes", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  for (const key of ["b", "a\xff", "a", "a/2", "a b"])
    replica.state.set(key as Key, { value: Buffer.from("v"), version: 1 });
  const seen: unknown[] = [];
  let cursor: string | null = "";
  while (cursor !== null) {
    const response: { statusCode: number; body: string; json(): unknown } = await app.inject({
      url: `/v1/kv?prefix=a&limit=2&cursor=${cursor}`,
    });
    assert.equal(response.statusCode, 200, response.body);
    const page = response.json() as { entries: { key: unknown }[]; cursor: string | null };
    seen.push(...page.entries.map(({ key }) => key));
    cursor = page.cursor;
  }
  assert.deepEqual(seen, ["a", "a b", "a/2", { base64: "Yf8=" }]);
  assert.equal((await app.inject({ url: "/v1/kv?prefix=a%FF" })).json().entries.length, 1);
  // A limit above the page size is no error, since there is a cursor.
  assert.equal(
    (await app.inject({ url: "/v1/kv?prefix=a&limit=1000000" })).json().entries.length,
    4,
  );
  assert.equal((await app.inject({ url: "/v1/kv?prefix=a+b" })).json().entries.length, 1);
});
