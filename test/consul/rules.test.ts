/** Consul's rules as tables. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseSession } from "../../consul/rules/bodies.ts";
import { keyIndex, prefixIndex, summaryOf } from "../../consul/rules/indexes.ts";
import { planRelease } from "../../consul/rules/plans.ts";
import { applyVerb, NO_ARGUMENTS } from "../../consul/rules/verbs.ts";
import { decodeConsulValue, encodeConsulValue } from "../../lib/input/consul-value.ts";
import { TOKEN_BASE_MAX } from "../../protocol/tokens.ts";
import { fc } from "../support/fast-check.ts";

const settings = { behavior: "release", delayMs: 5_000 };
const item = { value: Buffer.from("old"), flags: 0n, lockIndex: 0, session: null };
const states = {
  absent: { item: null, index: 7, lock: null },
  free: { item, index: 7, lock: null },
  held: {
    item: { ...item, lockIndex: 1, session: "a" },
    index: 7,
    lock: { ...settings, session: "a" },
  },
  delayed: { item, index: 7, lock: { ...settings, session: null } },
};

// A text is the next state: its value, lock index, index and lock record.
for (const [state, verb, given, expected] of [
  ["absent", "set", {}, "new 0 null none"],
  ["free", "set", { value: item.value }, "old 0 7 none"],
  ["free", "set", { value: item.value, flags: 1n }, "old 0 null none"],
  ["held", "set", {}, "new 0 null a"],
  ["absent", "cas", { index: 0n }, "new 0 null none"],
  ["absent", "cas", { index: 7n }, /index is stale/],
  ["free", "cas", { index: 0n }, /index is stale/],
  ["free", "cas", { index: 7n }, "new 0 null none"],
  ["held", "delete", {}, "absent null none"],
  ["delayed", "delete", {}, "absent null delay"],
  ["absent", "delete-cas", { index: 3n }, "absent 7 none"],
  ["free", "delete-cas", { index: 3n }, /index is stale/],
  ["free", "lock", { session: "a" }, "new 1 null a"],
  ["held", "lock", { session: "a", value: item.value }, "old 1 7 a"],
  ["held", "lock", { session: "b" }, /already held/],
  ["delayed", "lock", { session: "b" }, /lock delay/],
  ["free", "lock", { session: "ended" }, /^invalid session/],
  ["free", "lock", {}, /^missing session/],
  ["held", "unlock", { session: "a" }, "new 1 null none"],
  ["held", "unlock", { session: "b" }, /another session/],
  ["absent", "get", {}, /doesn't exist/],
  ["absent", "get-or-empty", {}, "absent 7 none"],
  ["free", "check-not-exists", {}, /exists/],
  ["free", "check-index", { index: 7n }, "old 0 7 none"],
  ["free", "check-index", { index: 8n }, /index check/],
  ["held", "check-session", { session: "a" }, "old 1 7 a"],
  ["held", "check-session", { session: "b" }, /session check/],
]) {
  test(`${verb} ${Object.values(given)} of a key that is ${state}: ${expected}`, () => {
    const operation = { ...NO_ARGUMENTS, verb, key: "k", value: Buffer.from("new"), ...given };
    const next = applyVerb(operation, states[state], given.session === "ended" ? null : settings);
    if (expected instanceof RegExp) return assert.match(next.message, expected);
    const value = next.item === null ? "absent" : `${next.item.value} ${next.item.lockIndex}`;
    assert.equal(
      `${value} ${next.index} ${next.lock === null ? "none" : (next.lock.session ?? "delay")}`,
      expected,
    );
  });
}

test("CONSUL 12: a reaper leaves the lock of a live session, and of another holder", () => {
  const records = { ".consul/locks/k": JSON.stringify(states.held.lock) };
  const writesOf = (values, session) =>
    planRelease((key) => ({ key, value: values[key] ?? null, version: 1 }), "k", session).writes
      .length;
  assert.deepEqual(
    [
      writesOf(records, "a"),
      writesOf(records, "b"),
      writesOf({ ...records, ".consul/sessions/a": "{}" }, "a"),
    ],
    [1, 0, 0],
  );
});

for (const [body, leaseMs, delayMs] of [
  [{ ttl: "15.0s", checks: [], lockdelay: "0.001s" }, 30_000, 1],
  [{ TTL: "1m30s", NodeChecks: ["serfHealth"], ServiceChecks: null }, 180_000, 15_000],
  [{ TTL: "1h", LockDelay: 3 }, 3_600_000, 3_000],
  [{ TTL: "24h", LockDelay: 3 }, 48 * 3_600_000, 3_000],
  [{ Checks: [], LockDelay: 9e12 }, null, 60_000],
]) {
  test(`the session ${JSON.stringify(body)} is parsed`, () => {
    const parsed = parseSession(Buffer.from(JSON.stringify(body)), { node: "n", prefixes: [""] });
    assert.deepEqual([parsed.leaseMs, parsed.session.delayMs], [leaseMs, delayMs]);
  });
}

test("CONSUL 1: every value round-trips, even one that is a header itself", () => {
  const items = fc.record({
    value: fc.uint8Array(),
    flags: fc.bigInt(1n, 2n ** 64n - 1n),
    lockIndex: fc.integer({ min: 0, max: 1e15 - 1 }),
    session: fc.option(fc.uuid()),
  });
  fc.assert(
    fc.property(items, (given) => {
      for (const each of [{ ...given }, { ...item, value: encodeConsulValue(given) }])
        assert.deepEqual(decodeConsulValue(encodeConsulValue(each)), each);
    }),
  );
});

test("CONSUL 6: the hash tells equal sums apart, as after a purge or a restore", () => {
  const indexOf = (base, prefix, key) =>
    prefixIndex(base, prefix, summaryOf([{ key, version: 2 }]));
  assert.equal(
    new Set([
      indexOf(0, "a", "aa"),
      indexOf(0, "a", "ab"),
      indexOf(0, "", "aa"),
      indexOf(2 ** 32, "a", "aa"),
    ]).size,
    4,
  );
});

test("CONSUL 6: every prefix index is below every key index, and both are safe integers", () => {
  for (const version of [1, 1e9 - 2, 1e9, 2 ** 47])
    assert.ok(prefixIndex(0, "", summaryOf([{ key: "k", version }])) < keyIndex(0, 0));
  assert.ok(Number.isSafeInteger(keyIndex(TOKEN_BASE_MAX, 2 ** 47)));
});
