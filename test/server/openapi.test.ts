/**
 * /openapi.json says enough to call the API with, from the page at /docs or from a generated
 * client.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createConfig, lintFromString } from "@redocly/openapi-core";
import { convertSchema, type Schema } from "../../server/routes/openapi/components.ts";
import { nameOf, operationsOf, servedDocument } from "../support/openapi.ts";
import { fakeApp } from "./fake-replica.ts";

// Redocly's telemetry is in its CLI. This library has none.
test("the document passes Redocly's recommended rules without a warning", async () => {
  const config = await createConfig({ extends: ["recommended"] });
  const lint = async (document: object) =>
    (await lintFromString({ source: JSON.stringify(document), config })).map(
      ({ ruleId, message, location }) => `${ruleId} at ${location[0]?.pointer}: ${message}`,
    );
  const document = await servedDocument();
  assert.deepEqual(await lint(document), []);
  assert.match((await lint({ ...document, servers: [] })).join(), /no-empty-servers/);
});

test("every route has an operation id, and named schemas for its JSON bodies", async () => {
  for (const { method, path, operationId = "", requestBody, responses } of operationsOf(
    await servedDocument(),
  )) {
    const route = `${method} ${path}`;
    assert.match(operationId, /^[a-z][A-Za-z]+$/, `${route} needs an operationId`);
    const success = Object.entries(responses).find(([status]) => status.startsWith("2"))?.[1];
    assert.ok(
      success?.content,
      `${route} needs a schema in \`response\` or \`documented.response\``,
    );
    for (const body of [requestBody, ...Object.values(responses)]) {
      const schema = body?.content?.["application/json"]?.schema;
      assert.ok(
        schema === undefined || "$ref" in schema,
        `${route} has a JSON body whose schema has no title`,
      );
    }
  }
});

test("the schemas have only forms that generators translate well", async () => {
  const document = await servedDocument();
  const named = new Set<unknown>(Object.values(document.components.schemas));
  JSON.stringify(document, (key, schema) => {
    const where = `${key}: ${JSON.stringify(schema)?.slice(0, 200)}`;
    assert.notEqual(key, "anyOf", where);
    if (schema?.type === "integer") assert.equal(schema.format, "int64", where);
    if (schema?.properties !== undefined || schema?.oneOf !== undefined)
      assert.ok(named.has(schema), `it needs a title: ${where}`);
    return schema;
  });
  // Go generators name a type's constructor NewType, and an operation's result OperationResponse.
  const titles = Object.keys(document.components.schemas).map((title) => title.toLowerCase());
  const taken = [
    ...titles.map((title) => `new${title}`),
    ...operationsOf(document).map(({ operationId }) => `${operationId}Response`.toLowerCase()),
  ];
  assert.deepEqual(
    titles.filter((title) => taken.includes(title)),
    [],
  );
  // A generated client sends every default, and `read` then conflicts with `maxAgeMs`.
  const defaults = operationsOf(document).flatMap(({ parameters = [] }) =>
    parameters.filter(({ schema }) => "default" in schema),
  );
  assert.deepEqual(
    defaults.map(({ name }) => name),
    ["Accept"],
  );
});

test("no schema has the name of a class that generated Java imports", async () => {
  const imported =
    /^(Json(Adapter|Array|Creator|Element|Name|Node|Nullable|Object|Property|Value)|File|List|Map|Pair|Set)$/;
  const titles = Object.keys((await servedDocument()).components.schemas);
  assert.deepEqual(
    titles.filter((title) => imported.test(title)),
    [],
  );
});

test("an optional list that cannot be empty is nullable, or Java sends it as []", async () => {
  for (const [title, schema] of Object.entries((await servedDocument()).components.schemas))
    for (const [name, field] of Object.entries(schema.properties ?? {}))
      if (field.minItems > 0 && !schema.required?.includes(name))
        assert.equal(field.nullable, true, `${title}.${name}`);
});

test("every condition can require an absent key without a null, which Rust lacks in a list", async () => {
  const conditions = Object.entries((await servedDocument()).components.schemas).filter(
    ([, { properties }]) => properties?.expectOneOf !== undefined,
  );
  assert.deepEqual(
    Object.fromEntries(
      conditions.map(([title, each]) => [title, each.properties.expectAbsent?.type]),
    ),
    { CheckAndSetCommand: "boolean", Check: "boolean", FirstWrite: "boolean" },
  );
});

test("commands are a union that `kind` discriminates", async () => {
  const { schemas } = (await servedDocument()).components;
  const { propertyName, mapping } = (schemas["Command"] as Schema)["discriminator"] as {
    propertyName: string;
    mapping: object;
  };
  assert.deepEqual(Object.keys(mapping), ["set", "checkAndSet", "delete", "add", "get", "txn"]);
  for (const [kind, reference] of Object.entries(mapping))
    assert.deepEqual(schemas[nameOf(reference)]?.properties?.[propertyName]?.enum, [kind]);
});

test("two different schemas cannot share a title", () => {
  const properties = {
    a: { title: "Same", type: "string" },
    b: { title: "Same", type: "boolean" },
  };
  assert.throws(
    () => convertSchema({ type: "object", properties }, {}),
    /two different schemas have the title Same/,
  );
});

test("every route but the probes takes a token, which a server without tokens does not require", async () => {
  for (const { path, security } of operationsOf(await servedDocument()))
    assert.deepEqual(
      security,
      ["/healthz", "/readyz"].includes(path) ? [] : [{ token: [] }, {}],
      path,
    );
});

test("a value can be given as a file or as text", async () => {
  const { paths } = await servedDocument();
  assert.deepEqual(Object.entries(paths["/v1/kv/{key}"]?.["put"]?.requestBody?.content ?? {}), [
    ["application/octet-stream;from=file", { schema: { type: "string", format: "binary" } }],
    ["text/plain", { schema: { type: "string" } }],
  ]);
});

test("every header that a route reads is documented", async () => {
  const { paths } = await servedDocument();
  const headers = (path: string, method: string) =>
    paths[path]?.[method]?.parameters?.flatMap((each) =>
      each.in === "header" && each.required !== true ? [each.name] : [],
    );
  const write = [
    "Epoxy-Timeout-Ms",
    "Epoxy-Cluster",
    "Idempotency-Key",
    "If-Match",
    "If-None-Match",
  ];
  assert.deepEqual(headers("/v1/kv/{key}", "put"), [...write, "Epoxy-Lease"]);
  assert.deepEqual(headers("/v1/kv/{key}", "delete"), write);
  assert.deepEqual(headers("/v1/kv/{key}", "get"), [
    "Epoxy-Timeout-Ms",
    "Epoxy-Cluster",
    "Accept",
    "If-None-Match",
  ]);
  assert.deepEqual(headers("/v1/proposals", "post"), [
    "Epoxy-Timeout-Ms",
    "Epoxy-Cluster",
    "Idempotency-Key",
  ]);
  assert.deepEqual(headers("/v1/reads", "post"), ["Epoxy-Timeout-Ms", "Epoxy-Cluster"]);
  assert.deepEqual(headers("/v1/instances/{name}/recover", "post"), [
    "Epoxy-Timeout-Ms",
    "Epoxy-Cluster",
  ]);
});

test("the document's schemas of bodies and headers refuse no request", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  for (const type of [
    "text/plain",
    "application/json",
    "application/x-www-form-urlencoded",
    "image/png",
    "no type at all",
    undefined,
  ]) {
    const headers = {
      ...(type === undefined ? {} : { "content-type": type }),
      "epoxy-timeout-ms": "500",
      "if-none-match": " * ",
    };
    const response = await app.inject({
      method: "PUT",
      url: `/v1/kv/${replica.state.size}`,
      headers,
      payload: Buffer.from([0xff, 0]),
    });
    assert.equal(response.statusCode, 200, `${type}: ${response.body}`);
  }
  assert.equal((await app.inject({ method: "PUT", url: "/v1/kv/empty" })).statusCode, 200);
  assert.deepEqual(
    [...replica.state.values()].map(({ value }) => value?.length),
    [2, 2, 2, 2, 2, 2, 0],
  );
});
