/**
 * `epoxy import` reads the output of `epoxy export`, also after an editor or shell has saved it.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { gzipSync } from "node:zlib";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { steadyClient } from "../support/clients.ts";
import { type Reply, runCli, type Seen, startStub } from "./api-stub.ts";

const folder = mkdtempSync(join(tmpdir(), "epoxy-import-"));
after(() => rmSync(folder, { recursive: true }));

const lease = "00112233445566778899aabbccddeeff";
const stored = [
  { key: "a", value: 'two\nlines, "größer" \u0000\u0085' },
  { key: { base64: "/wA=" }, value: { base64: "gA==" } },
  { key: "empty", value: "" },
  { key: "held", value: "x", lease },
];
const lines = stored.map((entry) => `${JSON.stringify(entry)}\n`).join("");
const commandsOf = (seen: readonly Seen[]) =>
  seen.flatMap(({ body }) => JSON.parse(body).commands as { key: unknown; newValue?: unknown }[]);
const overwriting = ({ key, value }) => ({
  kind: "checkAndSet",
  key,
  newValue: value,
  expectOneOf: [null],
});
const done = ({ body }: Seen, ok = true): Reply => {
  const results = (JSON.parse(body).commands as unknown[]).map(() =>
    ok ? { ok, version: 1 } : { ok, error: "expectedValueDoesNotMatch" },
  );
  return { status: 200, body: { instance: "1.7", path: "fast", results } };
};

async function importing(
  saved: string | Uint8Array,
  respond: (seen: Seen, number: number) => Reply,
  ...more: string[]
) {
  const file = join(folder, "keys.jsonl");
  writeFileSync(file, saved);
  const stub = await startStub((seen) => respond(seen, stub.seen.length));
  // The destination is empty, so only the writes reach the stub.
  const createClient = (options) => ({
    ...steadyClient(options),
    get: async () => null,
    getMany: async (keys) => keys.map(() => null),
    list: async () => ({ entries: [], cursor: null }),
  });
  const ran = await runCli(["import", file, "--api", stub.url, ...more], { createClient });
  await stub.close();
  return { ...ran, sent: stub.seen };
}

test("export writes a line for each key of every page, without control characters", async (t) => {
  const pages = ({ url }: Seen): Reply => {
    const [entries, cursor] = url.includes("cursor=6161")
      ? [stored.slice(2), null]
      : [stored.slice(0, 2), "6161"];
    return {
      status: 200,
      body: { entries: entries.map((entry) => ({ ...entry, version: 7 })), cursor },
    };
  };
  const stub = await startStub(pages);
  t.after(() => stub.close());
  const { code, stdout, stderr } = await runCli(["export", "--no-snapshot", "--api", stub.url]);
  assert.equal(code, 0);
  assert.match(stderr, /^4 keys\n1 key has a lease that has a holder.*\n$/);
  const written = stdout.trimEnd().split("\n").slice(1, -1);
  assert.deepEqual(
    written.map((line) => JSON.parse(line)),
    stored,
  );
  assert.doesNotMatch(stdout.replaceAll("\n", ""), /\p{Cc}/u);
  const { sent } = await importing(stdout, (seen) => done(seen));
  assert.deepEqual(commandsOf(sent), stored.slice(0, 3).map(overwriting));
});

test("import takes the largest value, also if JSON escapes each of its characters", async () => {
  const value = "\0".repeat(fixedLimits.valueBytesMax);
  const { code, stderr, sent } = await importing(JSON.stringify({ key: "a", value }), (seen) =>
    done(seen),
  );
  assert.equal(code, 0, stderr);
  assert.deepEqual(
    [sent.length, Number(sent[0]?.body.length) <= defaultLimits.requestBytesMax],
    [1, true],
  );
  assert.deepEqual(commandsOf(sent), [
    overwriting({ key: "a", value: { base64: Buffer.from(value).toString("base64") } }),
  ]);
});

const saved: readonly (readonly [string, string | Uint8Array])[] = [
  ["a byte-order mark, and CRLF", `\ufeff${lines.replaceAll("\n", "\r\n")}`],
  ["UTF-16, as a redirection in PowerShell writes it", Buffer.from(`\ufeff${lines}`, "utf16le")],
  ["blank lines and a missing final newline", `\n${lines.replaceAll("\n", "\n \n").trimEnd()}`],
];
for (const [name, bytes] of saved)
  test(`import takes ${name}`, async () => {
    const { code, stdout, stderr, sent } = await importing(bytes, (seen) => done(seen));
    assert.equal(code, 0, stderr);
    assert.equal(stdout, "3 keys written\n");
    assert.match(stderr, /^1 key with a lease left out/m);
    assert.deepEqual(
      commandsOf(sent).map(({ newValue }) => newValue),
      stored.slice(0, 3).map(({ value }) => value),
    );
  });

const wrong: readonly (readonly [string, string | Uint8Array, RegExp])[] = [
  [
    "no JSON",
    '{"key":"z",}',
    /keys\.jsonl: it is not JSON: line 5, column 12: property name expected/,
  ],
  ["an unknown field", '{"key":"z","valu":"1"}', /line 5: .*valu/],
  [
    "no value",
    '{"key":"z"}',
    /line 5: value must be a string \(its UTF-8 bytes\) or \{"base64":"…"\}$/m,
  ],
  [
    "null",
    '{"key":"z","value":null}',
    /line 5: value must be a string \(its UTF-8 bytes\) or \{"base64":"…"\}$/m,
  ],
  ["an empty key", '{"key":"","value":"1"}', /line 5: key must be 1 to 1024 bytes/],
  [
    "a Windows code page",
    Buffer.from('{"key":"café","value":"1"}', "latin1"),
    /line 5, column 12: it is not saved as UTF-8/,
  ],
];
for (const [name, line, says] of wrong)
  test(`import writes nothing of a file whose last line has ${name}`, async () => {
    const { code, stderr, sent } = await importing(
      Buffer.concat([Buffer.from(lines), Buffer.from(line)]),
      (seen) => done(seen),
    );
    assert.deepEqual([code, sent], [2, []]);
    assert.match(stderr, says);
  });

const many = Array.from({ length: 5_000 }, (_, i) =>
  JSON.stringify({ key: `k${i % 4_000}`, value: `${i}` }),
).join("\n");

test("the last line of a key counts, and a request to a busy datacenter is retried", async () => {
  const busy: Reply = {
    status: 429,
    body: { error: { code: "overloaded", message: "busy" } },
    headers: { "retry-after": "1" },
  };
  const state = new Map<string, string>();
  const { code, stderr } = await importing(many, (seen, number) => {
    if (number === 3) return busy;
    for (const { key, newValue } of commandsOf([seen])) state.set(String(key), String(newValue));
    return done(seen);
  });
  assert.equal(code, 0, stderr);
  assert.equal(state.size, 4_000);
  for (let i = 0; i < 4_000; i++) assert.equal(state.get(`k${i}`), `${i < 1_000 ? i + 4_000 : i}`);
});

test("the last line of a key counts also if the request with its previous line is retried", async () => {
  const busy: Reply = { status: 429, body: { error: { code: "overloaded", message: "busy" } } };
  const twice = '{"key":"a","value":"old"}\n{"key":"a","value":"new"}';
  const { code, stderr, sent } = await importing(twice, (seen, number) =>
    number === 1 ? busy : done(seen),
  );
  assert.equal(code, 0, stderr);
  assert.deepEqual(
    commandsOf(sent).map(({ newValue }) => newValue),
    ["old", "old", "new"],
  );
});

test("a failed import reports its progress, and whether a retry can succeed", async () => {
  for (const [status, code, advice] of [
    [403, "forbidden", "The next request was refused: remove the cause"],
    [413, "tooLarge", "The next request was refused: remove the cause"],
    [504, "outcomeUnknown", "The import can be run again"],
  ] as const) {
    const failed: Reply = { status, body: { error: { code, message: "the server's reason" } } };
    const ran = await importing(many, (seen, number) => (number > 5 ? failed : done(seen)));
    assert.notEqual(ran.code, 0);
    assert.match(ran.stderr, new RegExp(`^[1-9]\\d* of 5000 keys were written\\. ${advice}`, "m"));
    assert.match(ran.stderr, /the server's reason/);
  }
});

test("an input without keys and without a trailer fails", async () => {
  for (const saved of ["", "[]", '{"header":{"revision":2}}']) {
    const { code, stdout, stderr } = await importing(saved, (seen) => done(seen));
    assert.deepEqual([code, stdout], [3, ""]);
    assert.match(stderr, /^The input has no keys\. Check that the export succeeded/);
  }
});

test("etcdctl's plain output is refused with the command that exports JSON", async () => {
  for (const saved of ["/app/mode\nopen\n", "mode\nopen\n", "foo\nbar\n"]) {
    const { code, stderr, sent } = await importing(saved, (seen) => done(seen));
    assert.deepEqual([code, sent], [2, []]);
    assert.match(stderr, /it is not JSON: .*`etcdctl get -w json`/);
  }
});

test("--if-absent writes a repeated key once, on the condition that it is absent", async () => {
  let proposals = 0;
  const respond = (seen: Seen) => done(seen, ++proposals > 1);
  const { stdout, stderr, sent } = await importing(many, respond, "--if-absent", "--json");
  const { written, kept, leased } = JSON.parse(stdout) as Record<string, number>;
  assert.deepEqual([Number(written) + Number(kept), leased], [4_000, 0]);
  assert.equal(stderr, "The file repeats a key 1000 times. The last value counts.\n");
  assert.ok(Number(kept) > 0);
  assert.deepEqual(
    commandsOf(sent).filter(({ key }) => key === "k0"),
    [{ kind: "checkAndSet", key: "k0", expectOneOf: [null], newValue: "4000" }],
  );
});

test("import decodes Consul's export, also gzipped, and reports its flags", async () => {
  const exported = JSON.stringify([{ key: "db/port", flags: 42, value: "NTQzMg==" }], null, "\t");
  const { code, stdout, stderr, sent } = await importing(gzipSync(exported), (seen) => done(seen));
  assert.deepEqual(
    [code, stdout, stderr],
    [
      0,
      "1 key written\n",
      "The flags of 1 key are not kept. To keep them, run `consul kv import` through `epoxy consul-gateway`.\n",
    ],
  );
  assert.deepEqual(commandsOf(sent), [overwriting({ key: "db/port", value: "5432" })]);
});

test("a file that is refused only at its end is not written, until an option allows it", async () => {
  const kvs = [{ key: "YQ==", value: "MQ==" }];
  const cases = [
    [{ header: {}, kvs, more: true, count: 2 }, ["--allow-incomplete"]],
    [kvs, ["--format", "etcd"]],
  ] as const;
  for (const [json, option] of cases) {
    const refused = await importing(JSON.stringify(json), (seen) => done(seen));
    assert.deepEqual([refused.code, refused.sent], [2, []]);
    assert.ok(refused.stderr.includes(option.join(" ")), refused.stderr);
    const { sent } = await importing(JSON.stringify(json), (seen) => done(seen), ...option);
    assert.deepEqual(commandsOf(sent), [overwriting({ key: "a", value: "1" })]);
  }
});
