/** A server without tokens, reached by pages of other sites in a browser on its machine. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { pino } from "pino";
import { live } from "../../server/access/live.ts";
import { buildPeerApp } from "../../server/peers/port.ts";
import { fakeApp, fakePeerDeps } from "./fake-replica.ts";

const put = { method: "PUT", url: "/v1/kv/a", payload: "x" } as const;
const hosts = { names: ["epoxy.example", ".inside.example"], takesOthers: false };

describe("a server without tokens", () => {
  for (const [host, status] of [
    ["localhost:7110", 200],
    ["LOCALHOST.:7110", 200],
    ["paris.localhost", 200],
    ["127.0.0.1:7110", 200],
    ["[::1]:7110", 200],
    ["192.168.0.7", 200],
    ["upstream", 200],
    ["host.docker.internal:7110", 200],
    ["epoxy.default.svc.cluster.local", 200],
    ["epoxy.example", 200],
    ["a.inside.example:80", 200],
    ["evil.example:7110", 403],
    ["epoxy.example.evil.example", 403],
    ["inside.example", 403],
  ] as const) {
    test(`requested as ${host}: ${status}`, async () => {
      const { app } = fakeApp({ hosts });
      // The headers that a browser sends after DNS rebinding.
      const headers = { host, "sec-fetch-site": "same-origin", "content-type": "text/plain" };
      assert.equal((await app.inject({ ...put, headers })).statusCode, status);
      assert.equal(
        (await app.inject({ method: "GET", url: "/docs/", headers: { host } })).statusCode === 403,
        status === 403,
      );
    });
  }

  test("takes no write from a page of another origin, also of another port of this machine", async () => {
    const { app } = fakeApp({ hosts });
    // The browser says so itself, and a proxy has changed Host.
    const proxied = {
      host: "127.0.0.1:7110",
      origin: "https://db.example.org",
      "sec-fetch-site": "same-origin",
    };
    assert.equal((await app.inject({ ...put, headers: proxied })).statusCode, 200);
    const from = async (origin: string, host = "127.0.0.1:7110") =>
      (await app.inject({ ...put, headers: { host, origin } })).statusCode;
    assert.equal(await from("http://127.0.0.1:7110"), 200);
    assert.equal(await from("https://epoxy.example"), 200); // a proxy before it, which changes Host
    assert.equal(await from("http://epoxy.lan:8080", "epoxy.example"), 403);
    // A proxy that passes Host on without its port.
    assert.equal(await from("http://epoxy.example:8080", "epoxy.example"), 200);
    assert.equal(await from("http://127.0.0.1:3000"), 403);
    assert.equal(await from("http://evil.example"), 403);
    assert.equal(await from("null"), 403);
  });

  test("serves other names where the operator said --insecure, and says once which setting names them", async () => {
    const warnings: string[] = [];
    const log = pino(
      { level: "warn" },
      { write: (line: string) => void warnings.push(JSON.parse(line).msg) },
    );
    const { app } = fakeApp({ hosts: { names: [], takesOthers: true }, log });
    for (let i = 0; i < 2; i++)
      assert.equal((await app.inject({ ...put, headers: { host: "db.lan" } })).statusCode, 200);
    assert.match(
      warnings.join(),
      /^a request is for the host "db.lan", .* add it to allowedHosts$/,
    );
  });

  test("with tokens any name is served: no page knows a token", async () => {
    const { app } = fakeApp({
      hosts,
      tokens: [{ scope: "admin", token: { reveal: () => "0123456789abcdef" } as never }],
    });
    const headers = { host: "other.example", authorization: "Bearer 0123456789abcdef" };
    assert.equal((await app.inject({ ...put, headers })).statusCode, 200);
  });
});

describe("CORS", () => {
  const origin = "https://app.example";
  const preflight = {
    "access-control-request-method": "PUT",
    "access-control-request-headers": "authorization,if-match",
  };
  const options = async (allowed: readonly string[], from: string) => {
    const { app } = fakeApp({ hosts, allowedOrigins: live(allowed) });
    const { statusCode, headers } = await app.inject({
      method: "OPTIONS",
      url: "/v1/kv/a",
      headers: { origin: from, ...preflight },
    });
    return {
      statusCode,
      origin: headers["access-control-allow-origin"],
      headers: headers["access-control-allow-headers"],
    };
  };

  test("a CORS preflight says what the page may do", async () => {
    const yes = { statusCode: 204, origin, headers: "authorization,if-match" };
    assert.deepEqual(await options(["https://other.example", origin], origin), yes);
    assert.deepEqual(await options(["*"], origin), yes);
    const no = { statusCode: 405, origin: undefined, headers: undefined };
    for (const allowed of [[], ["https://other.example"]])
      assert.deepEqual(await options(allowed, origin), no);
    assert.deepEqual(await options([origin], "https://app.example.evil.example"), no);
  });

  test("a page of an allowed origin can write, and can read an error response", async () => {
    const { app } = fakeApp({ hosts, allowedOrigins: live([origin]) });
    const headers = { origin, "sec-fetch-site": "cross-site" };
    assert.equal((await app.inject({ ...put, headers })).statusCode, 200);
    assert.equal(
      (await app.inject({ ...put, headers: { ...headers, origin: "https://other.example" } }))
        .statusCode,
      403,
    );
    const refused = await app.inject({ ...put, headers: { ...headers, "epoxy-timeout-ms": "x" } });
    assert.deepEqual(
      [refused.statusCode, refused.headers["access-control-allow-origin"]],
      [400, origin],
    );
  });
});

test("the peer port rejects requests from pages of other sites", async () => {
  const app = buildPeerApp(fakePeerDeps(async () => assert.fail("it was handled")));
  const message = { method: "POST", url: "/v2/epoxy/message", payload: "x" } as const;
  assert.equal(
    (
      await app.inject({
        ...message,
        headers: { host: "evil.example", origin: "http://evil.example" },
      })
    ).statusCode,
    403,
  );
  assert.equal(
    (
      await app.inject({
        ...message,
        headers: { host: "127.0.0.1:7111", origin: "http://127.0.0.1:3000" },
      })
    ).statusCode,
    403,
  );
  assert.equal(
    (await app.inject({ ...message, headers: { host: "peers.example" } })).statusCode,
    400,
  ); // a peer, by any name
});
