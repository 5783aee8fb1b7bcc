/** The logic of the Keys and Changes screens that needs no browser. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Feed, ROWS_MAX } from "../../console/screens/changes/feed.ts";
import { affects } from "../../console/screens/keys/place.ts";
import type { WatchEvent } from "../../epoxy-client/src/client.ts";

const gap: WatchEvent = { id: "", event: "gap", data: null };
const change = (key: string, value: string | null, previous?: string) =>
  ({
    id: "",
    event: value === null ? "delete" : "put",
    data: {
      key,
      value,
      version: 2,
      instance: "1.1",
      previous: previous && { value: previous, version: 1 },
    },
  }) as WatchEvent;

test("only an event that may change the page causes a request", () => {
  const cursorOf = (key: string) => Buffer.from(key).toString("base64url");
  const place = { prefix: "", search: "", cursor: cursorOf("b") };
  const page = {
    rows: [{ kind: "folder", key: "c/" }] as const,
    scanned: 1,
    cursor: cursorOf("e~~~"),
  };
  const events = [
    gap,
    change("d", "1"),
    change("d/1", "1"),
    change("c/1", null),
    change("c/1", "1"),
    change("b", "1"),
    change("f", null),
  ];
  assert.deepEqual(
    events.map((event) => affects(event, place, page)),
    [true, true, true, true, false, false, false],
  );
});

test("the feed is bounded in rows and bytes, and shows each gap but the first once", () => {
  const feed = new Feed();
  for (const event of [gap, change("a", "1"), gap, gap, change("a", null)]) feed.add(event, 0);
  assert.deepEqual(
    feed.rows().map(({ kind }) => kind),
    ["delete", "gap", "put"],
  );
  const large = "x".repeat(1024 * 1024);
  for (let i = 0; i < 300; i++) feed.add(change("a", large, large), 0);
  assert.equal(feed.rows().length, ROWS_MAX);
  assert.ok(JSON.stringify(feed.rows()).length < 100_000);
  for (let i = 0; i < 20; i++) feed.add(change("a", null, large), 0);
  assert.deepEqual([feed.rows().length, feed.count], [16, 323]);
});
