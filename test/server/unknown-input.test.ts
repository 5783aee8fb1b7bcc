/** No route of /v1 ignores a query parameter or a body, which could be meant as a guard. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const PATH_PARAMETERS = { ":id": "3", ":name": "1.1", "*": "key" };

/** A server with every route of /v1, including the hidden ones, and the handlers that have run. */
async function serve(t) {
  const routes = new Map();
  const handled: string[] = [];
  const { servers } = await virtualDatacenters(t, {}, (app) => {
    app.addHook("onRoute", ({ method, url: pattern, schema }) => {
      const url = pattern.replace(/:\w+|\*/g, (name) => PATH_PARAMETERS[name]);
      if (url.startsWith("/v1/")) routes.set(`${method} ${url}`, { method, url, schema });
    });
    app.addHook("preHandler", async ({ method, url }, reply) => {
      handled.push(`${method} ${url}`);
      return reply.code(204).send();
    });
  });
  assert.ok(routes.has("DELETE /v1/cluster/replicas/3") && routes.size > 40);
  return { app: servers[0].app, routes: [...routes.values()], handled };
}

const takesNoBody = ({ method, schema }) => !["GET", "HEAD"].includes(method) && !schema.body;

test("every route refuses an unknown parameter by its name, before its handler runs", async (t) => {
  const { app, routes, handled } = await serve(t);
  for (const { method, url } of routes) {
    const response = await app.inject({ method, url: `${url}?dryRun=true` });
    assert.equal(response.statusCode, 400, `${method} ${url}`);
    if (method !== "HEAD") assert.match(response.json().error.message, /parameter .*"dryRun"/);
  }
  assert.deepEqual(handled, []);
});

test("every route accepts the parameters of its schema", async (t) => {
  const { app, routes } = await serve(t);
  for (const { method, url, schema } of routes)
    for (const name of Object.keys(schema.querystring?.properties ?? {})) {
      const { statusCode } = await app.inject({ method, url: `${url}?${name}=true` });
      assert.equal(statusCode, 204, `${method} ${url}?${name}`);
    }
});

test("a route that takes no body refuses one, before its handler runs", async (t) => {
  const { app, routes, handled } = await serve(t);
  for (const { method, url } of routes.filter(takesNoBody)) {
    const response = await app.inject({ method, url, payload: { dryRun: true } });
    assert.equal(response.statusCode, 400, `${method} ${url}`);
    assert.match(response.json().error.message, /takes no body/);
  }
  assert.deepEqual(handled, []);
});

test("a route that takes no body accepts an empty object, as Python and Go send it", async (t) => {
  const { app, routes } = await serve(t);
  for (const { method, url } of routes.filter(takesNoBody))
    assert.equal((await app.inject({ method, url, payload: {} })).statusCode, 204, url);
});

test("a multiplexed delete with a parameter or a body deletes nothing", async (t) => {
  const { servers } = await virtualDatacenters(t);
  const [{ app }] = servers;
  await app.inject({ method: "PUT", url: "/v1/kv/k", payload: "kept" });
  const requests = [
    { method: "DELETE", path: "/v1/kv/k?dryRun=true" },
    { method: "DELETE", path: "/v1/kv/k", body: { ifVersion: 7 } },
  ];
  const { body } = await app.inject({ method: "POST", url: "/v1/joined", payload: { requests } });
  assert.equal(body.match(/"status":400/g)?.length, 2);
  assert.equal((await app.inject("/v1/kv/k")).body, "kept");
});

test("probes may add a parameter to bypass caches", async (t) => {
  const { servers } = await virtualDatacenters(t);
  for (const path of ["/healthz", "/readyz", "/metrics"])
    assert.equal((await servers[0].app.inject(`${path}?nocache=1`)).statusCode, 200, path);
});
