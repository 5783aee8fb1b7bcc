/** The limit on watchers, the cap of a token, and the metric that shows who holds them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { tokenOf } from "../../cli/client-credentials.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { live } from "../../server/access/live.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { configFolder } from "../support/certificates.ts";
import { virtualClient } from "../support/clients.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const [SHOP, BILLING] = ["shop", "billing"].map((name) => `secret-of-the-${name}`);

function load(text, config = {}, environment = {}) {
  return loadSettings({
    flags: { config: "config" },
    environment: { EPOXY_READ_TOKEN_FILE: "tokens", ...environment },
    readFile: (path) => Buffer.from(path === "config" ? JSON.stringify(config) : text),
  });
}

test("a token at its cap is refused while others still watch, and each is counted", async (t) => {
  const tokensWith = (cap) =>
    load(`${SHOP} name=shop watchers=${cap}`, {
      tokens: [{ scope: "write", prefix: "billing/", token: BILLING }],
    }).tokens;
  const tokens = live(tokensWith(2));
  let counts = {};
  const { urlOf } = await virtualDatacenters(t, {
    tokens,
    limits: { ...defaultLimits, watchersMax: 3 },
    onWatchers(_count, byToken) {
      counts = Object.fromEntries(byToken);
    },
  });
  async function watch(token) {
    const client = virtualClient(t, { endpoints: [urlOf(1)], token, maxAttempts: 1 });
    const events = client.watch({ prefix: "billing/", gapFirst: true });
    await events.next();
    return events;
  }
  const [first] = [await watch(SHOP), await watch(SHOP)];
  await assert.rejects(watch(SHOP), { code: "overloaded", message: /its cap of 2 watchers/ });
  await watch(BILLING);
  await assert.rejects(watch(BILLING), { code: "overloaded", message: /setting watchersMax/ });
  assert.deepEqual(counts, { shop: 2, "write token for billing/": 1 });

  await first.return();
  await virtualClock.sleep(500);
  await watch(SHOP);

  tokens.set(tokensWith(1));
  await virtualClock.sleep(500);
  assert.deepEqual(counts, {});
  await watch(SHOP);
  await assert.rejects(watch(SHOP), /its cap of 1 watcher on/);
});

test("the cap of SECURITY.md works for servers and commands, and applies to all entries", (t) => {
  const { text } = blocksOf("SECURITY.md").find(({ text }) => text.includes("watchers="));
  const entries = [
    { scope: "write", prefix: "a/", token: SHOP, watchers: 5 },
    { scope: "write", prefix: "b/", token: SHOP },
    { scope: "write", token: BILLING },
  ];
  assert.deepEqual(
    load(text, { tokens: entries }).tokens.map(({ watchers }) => watchers),
    [200, 5, 5, undefined],
  );
  const { folder } = configFolder(t, {}, { text });
  assert.equal(tokenOf({ tokenFile: `${folder}/text` }), "a-secret-of-the-web-shop");
});

test("a wrong cap is refused without quoting it", () => {
  for (const cap of ["", "0", "-1", "1.5", "1e3", "100001", BILLING])
    assert.throws(
      () => load(`${SHOP} watchers=${cap}`),
      ({ message }) => /from 1 to 100000/.test(message) && !message.includes("secret-"),
      cap,
    );
  assert.throws(() => load(`${SHOP} watchers=1\n${SHOP} watchers=2`), /differs between/);
  assert.throws(
    () => load(SHOP, { tokens: [{ scope: "read", token: SHOP, watchers: 0 }] }),
    /1 to/,
  );
});

test("a cap on a line of its own is no token", () => {
  const secretsOf = ({ tokens }) => tokens.map(({ token }) => token.reveal());
  for (const line of [
    " watchers=100",
    "watchers=100 name=shop",
    '"watchers=100000"',
    "watchers=unlimited",
    "watchersMax=1000",
  ]) {
    const settings = load(`${SHOP}\n${line}\n`);
    assert.deepEqual(secretsOf(settings), [SHOP], line);
    assert.match(settings.warnings.join(), /grants nothing/);
  }
  const long = "watchers=0123456789abcdef";
  assert.deepEqual(secretsOf(load(long)), [long], "it is long enough to be a secret");
});

test("the setting watchersMax is a whole number, by default the documented limit", () => {
  const given = (text) => load(SHOP, {}, { EPOXY_WATCHERS_MAX: text }).watchersMax;
  assert.equal(load(SHOP).watchersMax, defaultLimits.watchersMax);
  assert.equal(load(SHOP, { watchersMax: 20 }).watchersMax, 20);
  assert.equal(given("5000"), 5_000);
  for (const text of ["0", "-1", "1.5", "many", "100001"])
    assert.throws(() => given(text), /watchers-max must be a whole number from 1 to 100000/);
});
