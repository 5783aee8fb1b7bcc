/**
 * Import files from bytes to entries: compression, encodings, layouts of JSON, and the formats of
 * Epoxy, Consul and etcd.
 */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { type DecodeOptions, EntryDecoder } from "../../admin/formats/entries.ts";
import { jsonValuesOf } from "../../admin/formats/json-values.ts";
import { numberedKey } from "../../epoxy-client/src/locks/lock-keys.ts";
import { type EntryBytes, isBase64 } from "../../lib/input/entry-formats.ts";
import { uncompressed } from "../../lib/input/uncompressed.ts";
import { fixedLimits } from "../../protocol/limits.ts";

type Options = Partial<DecodeOptions> & { readonly chunkBytes?: number };

const latin1 = (bytes: EntryBytes) =>
  (typeof bytes === "string" ? Buffer.from(bytes) : Buffer.from(bytes.base64, "base64")).toString(
    "latin1",
  );

/** The keys and values that would be written, with one character for each byte. */
async function read(file: string | Buffer, { chunkBytes = 65_536, ...options }: Options = {}) {
  const bytes = Buffer.from(file);
  async function* chunks() {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
  }
  const decoder = new EntryDecoder({ limits: fixedLimits, ...options });
  const written: Record<string, string> = {};
  for await (const values of jsonValuesOf(uncompressed(chunks())))
    for (const { key, value, isLeased } of values.flatMap((each) => decoder.decode(each)))
      if (!isLeased) written[latin1(key)] = latin1(value);
  return { written, warnings: decoder.finish().join("\n") };
}

const compact = (...values: unknown[]) =>
  values.map((value) => `${JSON.stringify(value)}\n`).join("");
const pretty = (...values: unknown[]) =>
  values.map((value) => `${JSON.stringify(value, null, "\t")}\n`).join("");
const header = { cluster_id: 1, member_id: 2, revision: 9, raft_term: 2 };
const kv = (key: string, value = "") => ({
  key: btoa(key),
  create_revision: 2,
  mod_revision: 3,
  version: 2,
  ...(value === "" ? {} : { value: btoa(value) }),
});

const data = {
  "a/port": "5432",
  'a/"}]\\': "caf\xc3\xa9 {[",
  "a/binary": "\xff\x00",
  "a/empty": "",
};
const pairs = Object.entries(data);
const own = pairs.map(([key, value]) => ({
  key,
  value: key === "a/binary" ? { base64: btoa(value) } : Buffer.from(value, "latin1").toString(),
}));
const consul = pairs.map(([key, value]) => ({ key, flags: 0, value: btoa(value) }));
const kvs = pairs.map(([key, value]) => kv(key, value));
const files: Readonly<Record<string, readonly unknown[]>> = {
  "Epoxy's entries": own,
  "an array of Epoxy's entries": [own],
  "consul kv export": [consul],
  "Consul's entries": consul,
  "Consul's HTTP API": [
    consul.map(({ key, value }) => ({
      LockIndex: 0,
      Key: key,
      Flags: 0,
      Value: value || null,
      ModifyIndex: 7,
    })),
  ],
  "etcdctl get": [{ header, kvs, count: 4 }],
  "etcd's HTTP gateway": [
    { header, kvs: kvs.map((each) => ({ ...each, mod_revision: "3", lease: "0" })), count: "4" },
  ],
  "etcd's entries": kvs,
  "pages of etcdctl get": [
    { header },
    { header, kvs: kvs.slice(0, 2), more: true, count: 4 },
    { header, kvs: kvs.slice(2), count: 2 },
  ],
};
const encodings: readonly ((text: string) => Buffer)[] = [
  (text) => Buffer.from(text),
  (text) => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`),
  (text) => Buffer.from(text.replaceAll("\n", "\r")),
  (text) => Buffer.from(text.replaceAll("\n", "")),
  (text) => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n\r\n")}`, "utf16le"),
  (text) => Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
];

for (const [name, values] of Object.entries(files))
  test(`${name}: every layout, encoding and compression gives the same keys`, async () => {
    for (const saved of [compact(...values), pretty(...values)].flatMap((text) =>
      encodings.map((encode) => encode(text)),
    ))
      for (const file of [
        saved,
        gzipSync(saved),
        Buffer.concat([gzipSync(saved.subarray(0, 9)), gzipSync(saved.subarray(9))]),
      ])
        for (const chunkBytes of [7, 65_536])
          assert.deepEqual((await read(file, { chunkBytes })).written, data);
  });

test("empty exports have no keys and no warnings", async () => {
  for (const file of ["", "[]\n", compact({ header }), gzipSync("")])
    assert.deepEqual(await read(file), { written: {}, warnings: "" });
});

test("what cannot be kept is reported, and keys of a lease or session are left out", async () => {
  const folder = { key: "a/", flags: 0, value: "" };
  const exported = await read(
    pretty([folder, { key: "a/b", flags: 2 ** 63, value: "MQ==", namespace: "team" }]),
  );
  assert.deepEqual(exported.written, { "a/": "", "a/b": "1" });
  assert.match(
    exported.warnings,
    /^The flags of 1 key .*\nThe namespaces and partitions of 1 key .*\n1 folder entry [^\n]*$/,
  );
  const held = await read(compact([{ Key: "lock", Flags: 0, Value: null, Session: "adf4238a" }]));
  assert.deepEqual(held.written, {});
  assert.match(held.warnings, /^1 key with a session left out/);
  const leased = await read(
    compact({ header, kvs: [kv("\xff", "1"), { ...kv("b", "2"), lease: 2 ** 62 }], count: 2 }),
  );
  assert.deepEqual(leased.written, { "\xff": "1" });
  assert.match(leased.warnings, /^1 key with a lease left out.*\netcd's revisions/);
});

test("values that may be base64 need a format, except in JSON lines", async () => {
  const entry = { key: "cG9ydA==", value: "NTQzMg==" };
  for (const file of [compact([entry]), pretty(entry)]) {
    await assert.rejects(read(file), /ambiguous.*--format consul/);
    assert.deepEqual((await read(file, { format: "epoxy" })).written, { "cG9ydA==": "NTQzMg==" });
    assert.deepEqual((await read(file, { format: "consul" })).written, { "cG9ydA==": "5432" });
    assert.deepEqual((await read(file, { format: "etcd" })).written, { port: "5432" });
  }
  await assert.rejects(read(pretty({ key: "a", value: btoa("caf\xc3\xa9!") })), /ambiguous/);
  const lines = await read(compact(entry));
  assert.deepEqual(lines.written, { "cG9ydA==": "NTQzMg==" });
  assert.match(lines.warnings, /looks like base64/);
  assert.deepEqual(await read(pretty({ key: "color", value: "blue" })), {
    written: { color: "blue" },
    warnings: "",
  });
  assert.deepEqual(
    (await read(compact([{ Key: "a", Value: "MQ==" }]), { format: "consul" })).written,
    { a: "1" },
  );
});

const truncated = { header, kvs: [kv("a", "1")], more: true, count: 5 };
const keysOnly = { header, kvs: [kv("a"), kv("b")], count: 2 };

test("incomplete output of etcd is imported only on request, with a warning", async () => {
  assert.match((await read(compact(truncated), { allowIncomplete: true })).warnings, /4 more keys/);
  assert.deepEqual((await read(compact(keysOnly), { allowIncomplete: true })).written, {
    a: "",
    b: "",
  });
});

const lacksOne = { header, kvs: [kv("m", "1")], more: true, count: 2 };

test("pages of etcd may overlap by one key, and are joined with a warning, since they do not name their range", async () => {
  for (const kvs of [[kv("n", "2")], [kv("m", "1"), kv("n", "2")]]) {
    const { written, warnings } = await read(compact(lacksOne, { header, kvs, count: kvs.length }));
    assert.deepEqual(written, { m: "1", n: "2" });
    assert.match(warnings, /1 truncated response is followed by what looks like the next page/);
  }
});

test("a hand-made Consul file may wrap its base64 and omit values", async () => {
  const value = "port: 8080\n".repeat(10);
  for (const lineBreak of ["\n", "\r\n"]) {
    const entry = { key: "a", value: btoa(value).replace(/.{1,76}/g, `$&${lineBreak}`) };
    assert.deepEqual(await read(pretty([{ ...entry, flags: 0 }])), {
      written: { a: value },
      warnings: "",
    });
    const asText = await read(pretty([entry]));
    assert.deepEqual(asText.written, { a: entry.value });
    assert.match(asText.warnings, /looks like base64/);
  }
  const { written, warnings } = await read(
    compact(["a/", "a/b"].map((key) => ({ key, flags: 0 }))),
  );
  assert.deepEqual(written, { "a/": "", "a/b": "" });
  assert.match(warnings, /^1 folder entry .*\n1 key has no value in the export/);
});

test("the keys of Consul's locks and semaphores are left out", async () => {
  const entry = (key: string, flags: string) => `{"key":"${key}","flags":${flags},"value":""}`;
  const file = `[${entry("lock/.lock", "3304740253564472344")},${entry("semaphore/.lock", "16210313421097356768")},${entry("a", "0")}]`;
  const { written, warnings } = await read(file);
  assert.deepEqual(written, { a: "" });
  assert.match(warnings, /^2 keys of Consul's locks and semaphores left out[^\n]*$/);
});

test("a slot or a queue entry without a lease is imported with a warning", async () => {
  const keys = [
    numberedKey("job", "slot", 1),
    numberedKey("job", "queue", 1),
    "job/.lock/slot/notes",
  ];
  const { written, warnings } = await read(compact(...keys.map((key) => ({ key, value: "{}" }))));
  assert.deepEqual(Object.keys(written), keys);
  assert.match(warnings, /^2 keys are slots or queue entries of locks, but have no lease/);
});

const gzipped = gzipSync(compact(...own));

test("zero padding may end a gzip file, but data after it is refused", async () => {
  const large = gzipSync(compact(...own).repeat(500));
  for (const member of [gzipped, large])
    for (const chunkBytes of [7, member.length, member.length + 512, 65_536]) {
      const padded = Buffer.concat([member, Buffer.alloc(512)]);
      assert.deepEqual((await read(padded, { chunkBytes })).written, data);
      await assert.rejects(
        read(Buffer.concat([padded, gzipped]), { chunkBytes }),
        /continues after zero padding/,
      );
    }
});

test("nesting and the number of objects are checked before a value is parsed", async (t) => {
  const parse = t.mock.method(JSON, "parse");
  const shapes = [
    ["[".repeat(50_000) + "]".repeat(50_000), /line 1: .*nested more than 100 levels/],
    ['{"a":\n'.repeat(50_000), /line 1: .*nested more than 100 levels/],
    [`[${"{},".repeat(300_000)}{}]`, /line 1: .*more than 69905 objects and arrays/],
  ] as const;
  for (const [text, cause] of shapes)
    await assert.rejects(jsonValuesOf(Readable.from([Buffer.from(text)]), 2 ** 20).next(), cause);
  assert.equal(parse.mock.calls.filter((call) => call.arguments[0].length > 1_000).length, 0);
});

const inNamespace = (namespace: string) => ({ key: "a", flags: 0, value: "", namespace });
const refused: readonly (readonly [string | Buffer, RegExp, Options?])[] = [
  [compact(truncated), /truncated: etcd reports 4 more keys/],
  [
    compact(truncated, { header, kvs: [kv("z", "1")], count: 1 }),
    /truncated: etcd reports 4 more keys/,
  ],
  // Other ranges, whose counts happen to fit.
  [
    compact(lacksOne, { header, kvs: [kv("a", "1")], count: 1 }),
    /truncated: etcd reports 1 more key/,
  ],
  [
    compact(lacksOne, { header, kvs: [kv("y", "1"), kv("z", "1")], count: 2 }),
    /truncated: etcd reports 1 more key/,
  ],
  [
    compact({ header, kvs, count: 4 }, keysOnly),
    /2 keys have no value.*--keys-only/,
    { format: "etcd" },
  ],
  [compact(...keysOnly.kvs), /2 keys have no value/],
  [compact({ header, count: 4 }), /only the number of keys/],
  [compact({ header, deleted: 1, prev_kvs: kvs }), /not the response to a read/],
  [
    compact({ header, kvs }),
    /format "etcd", but --format gives the format "consul"/,
    { format: "consul" },
  ],
  [compact({ header, kvs, count: { toString: 1 } }), /line 1: count must be a number/],
  [
    compact({ header, kvs: [{ ...kv("a"), lease: { toString: 1 } }] }),
    /entry 1: lease must be a number/,
  ],
  [compact({ action: "get", node: {} }), /v2 API/],
  [compact({ epoxyBackup: 1 }), /epoxy restore/],
  [compact([{ Key: "a", Value: "text" }]), /line 1: entry 1: .*--format consul/],
  [compact([consul[0], { key: "b", value: "MQ==" }]), /entry 2: it is in the format "epoxy"/],
  [compact([{ key: "a", flags: 0, value: "not base64" }]), /value must be base64, as Consul/],
  [
    compact([{ key: "a", flags: 0, value: "MQ" }]),
    /value must be base64.*with padding.* If it is plain text, encode it$/,
  ],
  [
    compact([inNamespace("one")], [inNamespace("two")]),
    /line 2: entry 1: its key is also in another namespace/,
  ],
  [
    compact({ header, kvs: [kv("k".repeat(1_025), "1")] }),
    /entry 1: key must be 1 to 1024 bytes, it has 1025/,
  ],
  [compact({ header, kvs: [kv("a", "v".repeat(2 ** 20 + 1))] }), /value has 1048577 bytes/],
  [compact({ key: "ä".repeat(513), value: "" }), /it has 1026/],
  [compact({ key: "a", value: "\ud800" }), /UTF-8 form/],
  [compact(["a/", "b/"]), /entry 1: it must be an object/],
  ['\n[\n\n  {"key": "a" "value": "1"}\n]', /line 4, column 15: comma expected/],
  [pretty(consul).slice(0, -4), /not JSON: line \d+, column \d+: close brace expected/],
  ["/a/port\n5432\n", /not JSON: line 1, column 1/],
  [gzipped.subarray(0, -3), /gzip data is truncated/],
  [Buffer.concat([gzipped, Buffer.from(compact(...own))]), /gzip data is corrupt/],
  [gzipSync(gzipped), /not saved as UTF-8 text/],
  [
    gzipSync(Buffer.from(pretty({ key: "é", value: "1" }), "latin1")),
    /line 2, column 10: it is not saved as UTF-8/,
  ],
  [gzipSync(`${"meta.json".padEnd(257, "\0")}ustar\0`), /not saved as UTF-8 text/],
  [Buffer.from("fffe00005b0000005d000000", "hex"), /not saved as UTF-8 text/],
  [Buffer.from(compact(...own), "utf16le"), /line 1, column 2: it is not saved as UTF-8/],
  [Buffer.from(`\ufeff${compact(...own)}`, "utf16le").subarray(0, -1), /UTF-16 and is corrupt/],
  [Buffer.from("28b52ffd00", "hex"), /not saved as UTF-8 text/],
];
for (const [index, [file, cause, options]] of refused.entries())
  test(`rejects invalid file ${index + 1}: ${cause.source}`, () =>
    assert.rejects(read(file, options), cause));

test("an endless value is refused with the limit, and a truncated line with its place", async () => {
  async function drain(first: string, repeated: string) {
    async function* endless() {
      yield Buffer.from(first);
      for (;;) yield Buffer.from(repeated.repeat(1_000));
    }
    for await (const values of jsonValuesOf(endless(), 2 ** 20)) assert.deepEqual(values, []);
  }
  const entry = JSON.stringify(consul[0]);
  await assert.rejects(drain("\n[", `${entry},`), /line 2: .*limit of 1 MiB.*jq -c/);
  await assert.rejects(drain("\n[", `${entry},\n`), /line 2: .*limit of 1 MiB/);
  await assert.rejects(drain('{"key":"a\n', `${entry}\n`), /not JSON: line 1, column 8/);
  await assert.rejects(drain('{"key":"a"\n', `${entry}\n`), /not JSON: line 2, column 1/);
});

test("gzipped JSON lines are decoded as they arrive", async () => {
  const member = gzipSync(compact(...own).repeat(100));
  async function* endless() {
    for (;;) yield member;
  }
  let count = 0;
  for await (const values of jsonValuesOf(uncompressed(endless()), 1_024)) {
    count += values.length;
    if (count > 10_000) break;
  }
  assert.ok(count > 10_000);
});

test("base64 is accepted exactly if it is canonical", () => {
  const chars = [..."AQBE8/=_ "];
  const groups = chars.flatMap((a) =>
    chars.flatMap((b) => chars.flatMap((c) => chars.map((d) => a + b + c + d))),
  );
  for (const text of groups.flatMap((group) => [
    group,
    `${group}AAAA`,
    `AAAA${group}`,
    group.slice(1),
  ]))
    assert.equal(isBase64(text), Buffer.from(text, "base64").toString("base64") === text, text);
});

test("the decoder needs nothing from Node", async () => {
  const entryPoints = [fileURLToPath(new URL("../../admin/formats/entries.ts", import.meta.url))];
  const { outputFiles } = await build({
    entryPoints,
    bundle: true,
    platform: "browser",
    write: false,
    minify: true,
  });
  assert.doesNotMatch(outputFiles[0]?.text ?? "Buffer", /\b(Buffer|process)\b/);
});
