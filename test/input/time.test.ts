import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDuration, parseTime } from "../../lib/input/time.ts";

test("a duration has fractions, several units and their long names", () => {
  const valid = {
    "500ms": 500,
    "0s": 0,
    "1m": 60_000,
    "1h30m": 5_400_000,
    "1 h 30 min": 5_400_000,
    "1.5 hours": 5_400_000,
    "1.1h": 3_960_000,
    ".5d": 43_200_000,
    " 1w ": 604_800_000,
  };
  for (const [text, ms] of Object.entries(valid)) assert.equal(parseDuration(text), ms, text);
  for (const text of [
    "",
    " ",
    "h",
    "-1h",
    "-1",
    "1M",
    "1y",
    "1h30",
    "1m30m",
    "30m1h",
    "1,5h",
    "1.2.3s",
    ".s",
    "Infinity",
    "1h ago",
  ])
    assert.equal(parseDuration(text, "s"), null, text);
});

test("a number without a unit has the caller's unit, or is refused", () => {
  assert.equal(parseDuration("1.5", "h"), 5_400_000);
  assert.equal(parseDuration("1e3", "s"), 1_000_000);
  assert.equal(parseDuration("2s", "h"), 2_000);
  assert.equal(parseDuration("10"), null);
});

test("a time is a duration before now, a date or a time of day, in its own zone or the local one", (t) => {
  const zone = process.env["TZ"];
  t.after(() =>
    zone === undefined ? delete process.env["TZ"] : Object.assign(process.env, { TZ: zone }),
  );
  process.env["TZ"] = "America/Los_Angeles";
  // The local date is still the 8th, on which daylight saving time began.
  const nowMs = Date.parse("2026-03-09T03:00Z");
  const valid = {
    "1h30m": "2026-03-09T01:30Z",
    "2 days ago": "2026-03-07T03:00Z",
    today: "2026-03-08T08:00Z",
    yesterday: "2026-03-07T08:00Z",
    "yesterday 14:05": "2026-03-07T22:05Z",
    "14:05": "2026-03-08T21:05Z",
    "2:05 UTC": "2026-03-09T02:05Z",
    "20:00-05:00": "2026-03-09T01:00Z",
    "2026-02-28": "2026-02-28T08:00Z",
    "2026-02-28T14:05:00.250999999Z": "2026-02-28T14:05:00.250Z",
    "2026-02-28 14:05+01:00": "2026-02-28T13:05Z",
    "2026-02-28 14:05:00+01": "2026-02-28T13:05Z",
    "2026-02-28 14:05:00 +0530": "2026-02-28T08:35Z",
    "2026-02-28 14:05:00 UTC": "2026-02-28T14:05Z",
  };
  for (const [text, utc] of Object.entries(valid))
    assert.equal(parseTime(text, nowMs), Date.parse(utc), text);
  for (const text of [
    "",
    "10",
    "-1h",
    "2026-02-30",
    "2026-13-01",
    "2026-02-28T25:00",
    "03/01/2026",
    "14:61",
    "14:05 CST",
    "14:05+99:00",
  ])
    assert.equal(parseTime(text, nowMs), null, text);
});
