/** Every entry of `allowedOrigins` matches what docs/configuration.md says, or is reported. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { describe, type TestContext, test } from "node:test";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { type DepsChange, fakeApp } from "./fake-replica.ts";

const load = (allowedOrigins: string) =>
  loadSettings({ flags: { allowedOrigins }, environment: {} });
const subdomains = ["https://app.example.org", "https://a.b.example.org"];
const others = [
  "https://example.org",
  "https://notexample.org",
  "http://app.example.org",
  "https://app.example.org:8443",
  "https://app.example.org.other.example",
  "null",
];

const cases: [string, string[], string[]][] = [
  ["https://*.example.org", subdomains, others],
  [".Example.org", subdomains, others],
  [
    "http://*.localhost:3000",
    ["http://app.localhost:3000"],
    ["http://app.localhost", "http://app.localhost:30000"],
  ],
  [
    "capacitor://localhost",
    ["capacitor://localhost"],
    ["http://localhost", "ionic://localhost", "null"],
  ],
  [
    "chrome-extension://abcdefgh/",
    ["chrome-extension://abcdefgh"],
    ["chrome-extension://abcdefghi"],
  ],
  [
    "safari-web-extension://AB-12",
    ["safari-web-extension://AB-12"],
    ["safari-web-extension://AB-13"],
  ],
];
for (const [entry, allowed, refused] of cases)
  test(`${entry} allows ${allowed.join(" and ")}, and no similar origin`, async (t) => {
    const { allowedOrigins, warnings } = load(entry);
    assert.deepEqual(warnings, []);
    const { app } = fakeApp({ allowedOrigins: live(allowedOrigins) });
    t.after(() => app.close());
    for (const origin of [...allowed, ...refused]) {
      const preflight = await app.inject({
        method: "OPTIONS",
        url: "/v1/kv/a",
        headers: { origin, "access-control-request-method": "PUT" },
      });
      const write = await app.inject({
        method: "PUT",
        url: "/v1/kv/a",
        payload: "1",
        headers: { origin, "sec-fetch-site": "cross-site" },
      });
      const expected = allowed.includes(origin) ? [origin, 200] : [undefined, 403];
      assert.deepEqual(
        [preflight.headers["access-control-allow-origin"], write.statusCode],
        expected,
        origin,
      );
    }
  });

test("a star that can match nothing is a warning, and the process starts", () => {
  for (const entry of [
    "https://app-*.example.org",
    "https://*",
    "https://*.org",
    "https://*.*.example.org",
    "https://app.*.org",
  ]) {
    const { allowedOrigins, warnings } = load(`${entry},https://app.example`);
    assert.deepEqual(allowedOrigins, ["https://app.example"]);
    assert.match(warnings.join(), /matches no origin/, entry);
  }
});

test("an invalid origin is refused", () => {
  for (const entry of [
    "app.example",
    "localhost:3000",
    "https://app.example/page",
    "capacitor://localhost/page",
    "file://host",
    "null",
  ])
    assert.throws(() => load(entry), /allowed-origins must be origins/, entry);
});

describe("the responses", () => {
  const origin = "https://app.example";
  const preflight = {
    origin,
    "access-control-request-method": "PUT",
    "access-control-request-headers": "authorization",
  };
  const corsOf = (headers: object) =>
    Object.fromEntries(
      Object.entries(headers).filter(([name]) => name.startsWith("access-control-")),
    );
  const readable = { "access-control-allow-origin": origin, "access-control-expose-headers": "*" };
  const serve = (t: TestContext, change: DepsChange = {}) => {
    const { app } = fakeApp({ allowedOrigins: live([origin]), ...change });
    t.after(() => app.close());
    return app;
  };

  test("a preflight needs no token, but the request does, and the page can read the 401", async (t) => {
    const app = serve(t, { tokens: [{ scope: "admin", token: new Secret("0123456789abcdef") }] });
    const { statusCode, headers } = await app.inject({
      method: "OPTIONS",
      url: "/v1/kv/a",
      headers: preflight,
    });
    assert.deepEqual([statusCode, headers["cache-control"]], [204, "no-store"]);
    assert.deepEqual(corsOf(headers), {
      ...readable,
      "access-control-allow-methods": "GET, HEAD, POST, PUT, PATCH, DELETE",
      "access-control-allow-headers": "authorization",
      "access-control-max-age": "7200",
    });
    const refused = await app.inject({ url: "/v1/kv/a", headers: { origin } });
    assert.deepEqual([refused.statusCode, corsOf(refused.headers)], [401, readable]);
  });

  test("the plugin's catch-all route changes no 404, 405 or metric label", async (t) => {
    const routes = new Set<string>();
    const app = serve(t, {
      meter: { count: (_name, labels) => void routes.add(labels.route), observe() {} },
    });
    for (const headers of [{}, { origin }]) {
      for (const method of ["GET", "OPTIONS"] as const)
        assert.equal((await app.inject({ method, url: "/nothing", headers })).statusCode, 404);
      const response = await app.inject({ method: "OPTIONS", url: "/v1/proposals", headers });
      assert.deepEqual(
        [response.statusCode, response.headers.allow, response.json().error.code],
        [405, "POST", "methodNotAllowed"],
      );
    }
    await app.inject({ method: "OPTIONS", url: "/v1/proposals", headers: preflight });
    assert.deepEqual([...routes], ["none"]);
  });

  test("a reload applies to the next request", async (t) => {
    const allowedOrigins = live<readonly string[]>([]);
    const app = serve(t, { allowedOrigins });
    for (const [allowed, expected] of [
      [[], {}],
      [[origin], readable],
      [[], {}],
    ] as const) {
      allowedOrigins.set(allowed);
      assert.deepEqual(
        corsOf((await app.inject({ url: "/healthz", headers: { origin } })).headers),
        expected,
      );
    }
  });

  test("a page can read the streams, which write their own headers", async (t) => {
    const url = await serve(t).listen({ host: "127.0.0.1", port: 0 });
    const body = JSON.stringify({ requests: [{ method: "GET", path: "/v1/kv/a" }] });
    for (const [path, init] of [
      ["/v1/watch?prefix=a", {}],
      ["/v1/joined", { method: "POST", body }],
    ] as const) {
      const sent = request(`${url}${path}`, {
        method: init.method,
        agent: false,
        headers: { origin, "content-type": "application/json" },
      });
      const [response] = await once(sent.end(init.body), "response");
      response.destroy();
      assert.deepEqual([response.statusCode, corsOf(response.headers)], [200, readable], path);
    }
  });
});
