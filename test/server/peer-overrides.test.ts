import assert from "node:assert/strict";
import { test } from "node:test";
import { overrideWarning } from "../../server/settings/peer-overrides.ts";
import { loadSettings } from "../../server/settings/settings.ts";

const load = (text: string) =>
  loadSettings({ flags: {}, environment: { EPOXY_PEER_OVERRIDES: text } }).peerOverrides;
const MEMBERS = [
  { name: "paris", peerUrl: "http://127.0.0.1:1" },
  { name: "tokyo", peerUrl: "https://[::1]:2/epoxy" },
];

test("peer overrides are a list of NAME=URL, and a wrong entry refuses the settings", () => {
  assert.deepEqual(load("paris=http://127.0.0.1:1, tokyo = https://[::1]:2/epoxy,"), MEMBERS);
  for (const wrong of [
    "paris",
    "paris=127.0.0.1:1",
    "http://a.test",
    "a=http://a.test b=http://b.test",
    "a=http://user:password@a.test",
  ])
    assert.throws(() => load(wrong), /entry 1 of peer-overrides must be NAME=URL/);
  assert.throws(() => load("a=http://a.test,a=http://b.test"), /has a twice/);
});

test("a server says whether an override is misspelt, still needed or obsolete", () => {
  assert.match(
    overrideWarning(load("pairs=http://127.0.0.1:3"), MEMBERS),
    /names pairs, but the members are paris, tokyo/,
  );
  assert.match(overrideWarning(load("paris=http://127.0.0.1:3"), MEMBERS), /of paris: record it/);
  assert.match(overrideWarning(MEMBERS, MEMBERS), /remove the setting, and restart/);
  assert.equal(overrideWarning([], MEMBERS), null);
});
