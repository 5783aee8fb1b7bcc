/** `epoxy list`, and what it shows used in every other command. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { type Reply, runCli, type Seen, startStub } from "./api-stub.ts";

const entry = (key: unknown) => ({ key, value: "x", version: 2 });
const page = (cursor: string | null, ...keys: unknown[]): Reply => ({
  status: 200,
  body: { entries: keys.map(entry), cursor },
});

/** Three pages, one of them empty. */
const pages = ({ url }: Seen) => {
  if (url.includes("cursor=aa")) return page("ab");
  return url.includes("cursor=ab") ? page(null, "b") : page("aa", "a");
};

test("list follows the cursor, even after a short page", async (t) => {
  const stub = await startStub(pages);
  t.after(() => stub.close());
  const list = (...more: string[]) => runCli(["list", ...more], { env: { EPOXY_API: stub.url } });
  const [lines, json, keys, limited] = await Promise.all([
    list(),
    list("--json"),
    list("--json", "--keys-only"),
    list("--json", "--limit", "1"),
  ]);
  assert.equal(lines.stdout, "a\t2\tx\nb\t2\tx\n");
  // One document in the form of a page, whose cursor goes on behind it.
  assert.deepEqual(JSON.parse(json.stdout), { entries: [entry("a"), entry("b")], cursor: null });
  assert.deepEqual(JSON.parse(keys.stdout), JSON.parse(json.stdout));
  assert.equal(limited.stdout, `${JSON.stringify({ entries: [entry("a")], cursor: "aa" })}\n`);
});

test("list --json prints an empty page if no key matches", async (t) => {
  const stub = await startStub(() => page(null));
  t.after(() => stub.close());
  assert.equal(
    (await runCli(["list", "--json", "--api", stub.url])).stdout,
    '{"entries":[],"cursor":null}\n',
  );
});

test("a binary or multiline key that list prints can be passed to other commands", async (t) => {
  const odd = [{ base64: "/wA=" }, "two\nlines", "text"];
  const written = { instance: "1.7", results: [{ ok: true, version: 3 }] };
  const stub = await startStub(({ url }) => {
    if (url === "/v1/proposals") return { status: 200, body: written };
    if (url === "/v1/reads") return { status: 200, body: { entries: [entry("k")] } };
    return url.startsWith("/v1/kv?") ? page(null, ...odd) : { status: 200, body: entry("text") };
  });
  t.after(() => stub.close());
  const run = (...args: string[]) => runCli(args, { env: { EPOXY_API: stub.url } });
  const [plain, inBase64] = await Promise.all([
    run("list", "--keys-only"),
    run("list", "--keys-only", "--base64"),
  ]);
  assert.equal(plain.stdout, "base64:/wA=\ntwo\\x0alines\ntext\n");
  assert.match(plain.stderr, /epoxy list --base64 shows them in the form that every command takes/);
  assert.equal(inBase64.stderr, "");
  const shown = inBase64.stdout.trimEnd().split("\n");
  await Promise.all(shown.map((key) => run("del", "--base64", key)));
  const deleted = stub.seen.flatMap(({ url, body }) =>
    url === "/v1/proposals" ? JSON.parse(body).commands : [],
  );
  for (const key of odd)
    assert.deepEqual(
      deleted.filter((one) => isDeepStrictEqual(one, { kind: "delete", key })).length,
      1,
    );
  assert.equal(deleted.length, odd.length);
});

test("del says that a key was absent", async (t) => {
  let version = 4;
  const stub = await startStub(({ method }) =>
    method === "POST"
      ? { status: 200, body: { instance: "1.7", results: [{ ok: true, version }] } }
      : { status: 404, body: { error: { code: "notFound", message: "no", version: 4 } } },
  );
  t.after(() => stub.close());
  const absent = await runCli(["del", "k", "--api", stub.url]);
  assert.deepEqual([absent.code, absent.stdout], [0, "ok, version 4, instance 1.7\n"]);
  assert.equal(absent.stderr, 'nothing was deleted: "k" is absent\n');
  version = 6;
  assert.equal(
    (await runCli(["del", "k", "--api", stub.url])).stderr,
    "",
    "it was made and deleted meanwhile",
  );
});

test("list supports --delimiter and --count-only through the API", async (t) => {
  const entries = [entry("a/1"), entry("a/c"), entry("a/\uffee")];
  // The last folder is before the last key in UTF-16, and after it in bytes.
  const folders = ["a/\n/", "a/b/", "a/😀/"];
  const stub = await startStub(({ url }) => {
    if (url.includes("countOnly"))
      return {
        status: 200,
        body: {
          count: url.includes("cursor") ? 5 : 1_000,
          cursor: url.includes("cursor") ? null : "aa",
        },
      };
    return { status: 200, body: { entries, folders, cursor: null } };
  });
  t.after(() => stub.close());
  const list = async (...more: string[]) =>
    (await runCli(["list", "a/", "--read", "linearizable", "--api", stub.url, ...more])).stdout;
  assert.equal(
    await list("--delimiter", "/"),
    "a/\\x0a/\t\t\na/1\t2\tx\na/b/\t\t\na/c\t2\tx\na/\uffee\t2\tx\na/😀/\t\t\n",
  );
  assert.equal(
    await list("--delimiter", "/", "--keys-only"),
    "a/\\x0a/\na/1\na/b/\na/c\na/\uffee\na/😀/\n",
  );
  assert.deepEqual(JSON.parse(await list("--delimiter", "/", "--json")), {
    entries,
    folders,
    cursor: null,
  });
  assert.equal(await list("--count-only"), "1005\n");
  assert.equal(await list("--count-only", "--json"), '{"count":1005}\n');
  assert.ok(stub.seen.every(({ url }) => url.includes("read=linearizable")));
});

test("list --count-only stops at --limit", async (t) => {
  const entries = ["a", "b", "c", "d"].map((key) => ({ key, version: 1 }));
  const stub = await startStub(({ url }) => {
    const limit = Number(new URL(url, "http://x").searchParams.get("limit") ?? entries.length);
    return {
      status: 200,
      body: url.includes("countOnly")
        ? { count: 4, cursor: null }
        : { entries: entries.slice(0, limit), cursor: null },
    };
  });
  t.after(() => stub.close());
  const count = async (limit: string) =>
    (await runCli(["list", "--count-only", "--limit", limit, "--api", stub.url])).stdout;
  assert.deepEqual(await Promise.all([count("2"), count("9")]), ["2\n", "4\n"]);
});

test("del --prefix says how many keys it has deleted, even if it fails midway", async (t) => {
  const entries = [entry("old/1"), entry("old/2")];
  const stub = await startStub(({ method, url }) => {
    if (method === "POST") return { status: 200, body: { results: [{ ok: true }, { ok: true }] } };
    return url.includes("cursor")
      ? { status: 400, body: { error: { code: "badRequest", message: "no" } } }
      : { status: 200, body: { entries, cursor: url.includes("old") ? null : "aa" } };
  });
  t.after(() => stub.close());
  const del = (...args: string[]) => runCli(["del", "--prefix", "--api", stub.url, ...args]);
  assert.equal((await del("old/")).stdout, "ok, 2 keys deleted\n");
  assert.equal((await del("old/", "--json")).stdout, '{"deleted":2}\n');
  const broken = await del("new/");
  assert.deepEqual([broken.code, /2 keys were deleted before/.test(broken.stderr)], [1, true]);
  const requests = stub.seen.length;
  for (const args of [[""], ["a", "--if-version", "1"]]) assert.equal((await del(...args)).code, 2);
  assert.equal(stub.seen.length, requests);
});
