/** The rules for comments, which Biome neither formats nor checks. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { parseSync } from "oxc-parser";

const COLUMNS_MAX = 100;
const SKIPPED_FOLDER = /(^|\/)(\.[^/]+|node_modules|dist|generated)$|^test\/stored\/./;
const DOCUMENT =
  /\b(PROPOSAL|LATENCY|RECONFIGURE|KEYS|LEASES|INTEGRITY|TOMBSTONES|TRUNCATION|ERRORS)\b/g;
const REFERENCE = /spec\/[\w/.-]+|\b(steps?|rules?|decisions?) (\d+[a-z]?|[a-l]\d?)\b/gi;
/** What may surround a citation without explaining it: more numbers, a heading and connectives. */
const FILLER = /"[^"]*"|\b([a-z]?\d+[a-z]?|[a-l]|and|to|of|in|as|see|md)\b/gi;

type Source = { readonly path: string; readonly text: string };
type Comment = { readonly line: number; lastLine: number; text: string; readonly type: string };

const root = fileURLToPath(new URL("..", import.meta.url));
const sources = sourcesUnder("");

function sourcesUnder(folder: string): Source[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isDirectory()) return SKIPPED_FOLDER.test(path) ? [] : sourcesUnder(path);
    if (!/\.(m?[jt]s|tsx)$/.test(path)) return [];
    return { path, text: readFileSync(join(root, path), "utf8") };
  });
}

/** Consecutive line comments count as one, since a citation may wrap onto a line of its own. */
function commentsOf({ path, text }: Source): Comment[] {
  const comments: Comment[] = [];
  let offset = 0;
  for (const { type, value, start, end } of parseSync(path, text).comments) {
    const previous = comments.at(-1);
    const gap = text.slice(offset, start);
    const line = (previous?.lastLine ?? 1) + gap.split("\n").length - 1;
    const lastLine = line + value.split("\n").length - 1;
    if (type === "Line" && previous?.type === "Line" && /^\n *$/.test(gap)) {
      previous.text += value;
      previous.lastLine = lastLine;
    } else comments.push({ line, lastLine, text: value, type });
    offset = end;
  }
  return comments;
}

function isBareCitation({ text }: Comment): boolean {
  const [description] = text.split(/@(?:param|returns|throws)\b/);
  const rest = description.replace(REFERENCE, "").replace(DOCUMENT, "");
  return rest !== description && !/\w/.test(rest.replace(FILLER, ""));
}

function bareCitations(source: Source): string[] {
  return commentsOf(source)
    .filter(isBareCitation)
    .map(({ line }) => `${source.path}:${line}`);
}

function longCommentLines(source: Source): string[] {
  const long = source.text
    .split("\n")
    .flatMap((text, i) => (text.length > COLUMNS_MAX ? i + 1 : []));
  if (long.length === 0) return [];
  const comments = commentsOf(source);
  return long
    .filter((at) => comments.some(({ line, lastLine }) => line <= at && at <= lastLine))
    .map((at) => `${source.path}:${at}`);
}

test("no comment in protocol/, proposals/ or store/ is only a citation", () => {
  const checked = sources.filter(({ path }) => /^(protocol|proposals|store)\//.test(path));
  assert.notEqual(checked.length, 0);
  assert.deepEqual(checked.flatMap(bareCitations), []);
});

test("no comment in TypeScript or JavaScript exceeds 100 columns", () => {
  assert.deepEqual(sources.flatMap(longCommentLines), []);
});

test("a citation is bare unless its comment also has a description", () => {
  const find = (text: string) => bareCitations({ path: "a.ts", text });
  for (const bare of [
    "// Steps 32 and 33: rules a and b.",
    "// (PROPOSAL 25b)",
    '/** See spec/KEYS.md, "Closing". */',
    "/** LEASES step 27.\n * @returns the counts */",
  ])
    assert.deepEqual(find(bare), ["a.ts:1"], bare);
  assert.deepEqual(find("// A duplicate gets the first reply\n// (PROPOSAL 13)."), []);
});

test("the limit on columns applies to comments, and not to strings", () => {
  const full = "// ".padEnd(COLUMNS_MAX, "x");
  const text = [`"é${full}";`, full, `${full}x`, "/*", `${full}x`, "*/"].join("\n");
  assert.deepEqual(longCommentLines({ path: "a.ts", text }), ["a.ts:3", "a.ts:5"]);
});
