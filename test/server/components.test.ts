import assert from "node:assert/strict";
import dns from "node:dns";
import type { AddressInfo } from "node:net";
import { describe, test } from "node:test";
import { fastify } from "fastify";
import { assemble, close } from "../../server/components.ts";
import { listen } from "../../server/http/listen.ts";
import { changedSince, identityMismatch } from "../../server/identity-check.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { refuseUnsetClock } from "../../server/temporal/clock-check.ts";
import { startRedis } from "../support/redis.ts";

test("bootstrap is refused if the clock is unset", () => {
  assert.throws(() => refuseUnsetClock(60_000), {
    message: /clock says 1970-01-01T00:01:00.000Z: set it/,
  });
  refuseUnsetClock(Date.now());
});

describe("settings that contradict the cluster", () => {
  const own = { id: 3, name: "tokyo", peerUrl: "http://t:1", apiUrl: "http://t:2" };
  const parts = (settings: object, mine: readonly object[] = [own]) =>
    ({
      replica: {
        report: () => ({
          self: 3,
          clusterName: "ours",
          members: { members: [...mine, { id: 2, name: "berlin" }, { id: 1, name: "dc-1" }] },
        }),
      },
      settings: {
        cluster: "ours",
        bootstrap: true,
        storeUrl: "redis://a",
        sources: {},
        ...own,
        ...settings,
      },
    }) as never;

  test("another cluster's Redis is refused, and another datacenter's", () => {
    assert.equal(identityMismatch(parts({})), null);
    assert.match(
      identityMismatch(parts({ name: "berlin" })) ?? "",
      /holds replica 3, and "berlin" is replica 2/,
    );
    assert.match(
      identityMismatch(parts({ cluster: "other" })) ?? "",
      /cluster "ours", not of "other"/,
    );
  });

  test("the refusal names the database, and the flag that the user gave", () => {
    const refusal = (storeUrl: string, sources: object) =>
      identityMismatch(parts({ cluster: "other", storeUrl, sources })) ?? "";
    assert.match(refusal("redis://a", {}), /^this Redis holds .* the right --redis or --cluster$/);
    assert.match(
      refusal("redis://a", { store: "EPOXY_STORE" }),
      /^this Redis holds .* the right --store or --cluster$/,
    );
    assert.match(
      refusal("postgres://a/b", { store: "--store" }),
      /^this PostgreSQL schema holds .* the right --store or --cluster$/,
    );
  });

  test("a replacement may have the name of its predecessor, also during its snapshot transfer, when it does not know itself", () => {
    assert.equal(identityMismatch(parts({ name: "berlin" }, [{ ...own, name: "berlin" }])), null);
    assert.equal(identityMismatch(parts({ name: "berlin" }, [])), null);
  });

  test("another name or address does not prevent a start, and is logged", () => {
    for (const name of ["osaka", "dc-1"]) assert.equal(identityMismatch(parts({ name })), null);
    assert.equal(changedSince(parts({})), null);
    // A datacenter without a configured name must not be renamed to that of the first datacenter.
    assert.match(
      changedSince(parts({ name: "dc-1" })) ?? "",
      /datacenter "tokyo"; the settings call it "dc-1": .* --name tokyo\. If/,
    );
    assert.match(
      changedSince(parts({ name: "osaka" })) ?? "",
      /call it "osaka": .* --name tokyo, or rename it .*epoxy members set/,
    );
    assert.match(
      changedSince(parts({ peerUrl: "http://u:1" })) ?? "",
      /at http:\/\/t:1 and .* not at http:\/\/u:1/,
    );
    assert.equal(changedSince(parts({ peerUrl: "http://u:1", bootstrap: false })), null);
  });
});

test("localhost binds only one address, because a second listener would not shut down gracefully", async (t) => {
  const both = [
    { address: "127.0.0.1", family: 4 },
    { address: "127.0.0.2", family: 4 },
  ];
  const { lookup } = dns;
  t.mock.method(
    dns,
    "lookup",
    (host: string, options: { all?: boolean }, done: (...response: unknown[]) => void) =>
      options.all === true ? done(null, both) : lookup(host, options, done),
  );
  const app = fastify();
  t.after(() => app.close());
  await listen(app, { host: "localhost", port: 0 }, "a test");
  assert.deepEqual(
    app.addresses().map((each) => (each as AddressInfo).address),
    ["127.0.0.1"],
  );
});

test("two processes with one pid on machines of one name, as in containers, are distinguished", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const settings = loadSettings({
    flags: {},
    environment: { EPOXY_REDIS: redis.url, EPOXY_LOG_LEVEL: "silent" },
  });
  const names = new Set<string | undefined>();
  for (let i = 0; i < 2; i++) {
    const parts = await assemble(settings, "server");
    names.add(parts.replica.report().processes[0]?.name);
    await close(parts);
  }
  assert.equal(names.size, 2, `${[...names]}`);
});
