/** Legal but unusual HTTP requests, and the messages of refusals. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { type TestContext, test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Epoch, Key } from "../../protocol/types.ts";
import { fakeApp, fakeReplica, fakeReport } from "./fake-replica.ts";

async function serve(t: TestContext) {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  await app.listen({ host: "127.0.0.1", port: 0 });
  const { port } = app.server.address() as { port: number };
  /**
   * Sends one request as raw bytes. Returns everything that the server sends until the connection
   * ends.
   */
  const say = async (...lines: string[]) => {
    const socket = connect(port, "127.0.0.1");
    let text = "";
    socket.on("data", (chunk) => {
      text += chunk.toString("latin1");
    });
    socket.write(lines.join("\r\n"));
    await once(socket, "close");
    return text;
  };
  return { app, replica, say };
}
const end = ["connection: close", "", ""];

test("an absolute-form request target addresses the same key", async (t) => {
  const { replica, say } = await serve(t);
  const written = await say(
    "PUT http://other:1/v1/kv/a%FF HTTP/1.1",
    "host: x",
    "content-length: 1",
    "connection: close",
    "",
    "v",
  );
  assert.match(written, /^HTTP\/1.1 200 /);
  assert.deepEqual([...replica.state.keys()], ["a\xff" as Key]);
  assert.match(
    await say("GET HTTPS://other/v1/kv/a%FF?read=local HTTP/1.1", "host: x", ...end),
    /^HTTP\/1.1 200 .*v$/s,
  );
  assert.match(
    await say("GET http://other/v1/cluster HTTP/1.1", "host: x", ...end),
    /^HTTP\/1.1 200 .*"clusterId":"(c1)+"/s,
  );
});

test("a request has exactly one Host header, but for HTTP/1.0", async (t) => {
  const { say } = await serve(t);
  const refused = /^HTTP\/1.1 400 .*must have one Host header/s;
  assert.match(await say("GET /healthz HTTP/1.1", ...end), refused);
  assert.match(await say("GET /healthz HTTP/1.1", "host: x", "Host: y", ...end), refused);
  assert.match(await say("GET /healthz HTTP/1.0", ...end), /^HTTP\/1.1 200 /);
});

test("an unknown Expect header is ignored", async (t) => {
  const { say } = await serve(t);
  assert.match(
    await say("GET /healthz HTTP/1.1", "host: x", "expect: tea", ...end),
    /^HTTP\/1.1 200 /,
  );
});

test("a Content-Length that is too short does not hide the outcome of the request", async (t) => {
  const { replica, say } = await serve(t);
  const responses = await say(
    "PUT /v1/kv/a HTTP/1.1",
    "host: x",
    "content-length: 4",
    "",
    "Grüße aus Köln",
  );
  assert.match(responses, /^HTTP\/1.1 200 .*connection: close.*"version":1/is);
  assert.equal(responses.split("HTTP/1.1").length, 2, responses);
  assert.equal(replica.proposed.length, 1);
});

test("a body with malformed framing is not proposed", async (t) => {
  const { replica, say } = await serve(t);
  assert.match(
    await say(
      "PUT /v1/kv/a HTTP/1.1",
      "host: x",
      "transfer-encoding: chunked",
      "",
      "2",
      "ab",
      "zz",
      "",
    ),
    /^HTTP\/1.1 400 /,
  );
  assert.equal(replica.proposed.length, 0);
});

test("an unsupported body: the response names the supported ones", async (t) => {
  const { app } = await serve(t);
  const refused = async (
    method: "PUT" | "POST",
    url: string,
    headers: Record<string, string>,
    payload: string | Buffer,
  ) => {
    const response = await app.inject({ method, url, headers, payload });
    return [response.statusCode, response.json().error.code, response.json().error.message];
  };
  const json = { "content-type": "application/json" };
  assert.deepEqual(await refused("PUT", "/v1/kv/a", {}, Buffer.alloc(1024 * 1024 + 1)), [
    413,
    "tooLarge",
    "the body has more bytes than this path takes, which is 1048576",
  ]);
  assert.deepEqual(
    await refused("POST", "/v1/proposals", json, Buffer.alloc(4 * 1024 * 1024 + 1, " ")),
    [413, "tooLarge", "the body has more bytes than this path takes, which is 4194304"],
  );
  const form = { "content-type": "application/x-www-form-urlencoded" };
  assert.deepEqual(await refused("POST", "/v1/proposals", form, "{}"), [
    415,
    "unsupportedMediaType",
    "this path takes application/json",
  ]);
});

test("a partial or compressed body is not stored as the value", async (t) => {
  const { replica, say } = await serve(t);
  const put = (header: string, ...body: string[]) =>
    say("PUT /v1/kv/a HTTP/1.1", "host: x", "connection: close", header, ...body);
  assert.match(
    await put("content-range: bytes 4-6/10", "content-length: 3", "", "XYZ"),
    /^HTTP\/1.1 400 .*without Content-Range/s,
  );
  assert.match(
    await put("content-encoding: gzip", "content-length: 3", "", "XYZ"),
    /^HTTP\/1.1 415 .*accept-encoding: identity.*without Content-Encoding/is,
  );
  const chunks = ["", "3", "XYZ", "0", "", ""];
  assert.match(
    await put("transfer-encoding: gzip, chunked", ...chunks),
    /^HTTP\/1.1 415 .*without Transfer-Encoding/s,
  );
  assert.match(await put("transfer-encoding: gzip", ...chunks), /^HTTP\/1.1 400 /);
  // This is how an interrupted upload queries its progress.
  assert.match(
    await put("content-range: bytes */10", "content-length: 0", "", ""),
    /^HTTP\/1.1 400 /,
  );
  assert.equal(replica.proposed.length, 0);
  assert.match(
    await say("DELETE /v1/kv/a HTTP/1.1", "host: x", "content-encoding: gzip", ...end),
    /^HTTP\/1.1 200 /,
  );
  for (const header of ["identity", "UTF-8", "binary", "none", "8bit", "iso-8859-1"]
    .map((name) => `content-encoding: ${name}`)
    .concat("transfer-encoding: Chunked"))
    assert.match(
      await put(header, ...(/chunked/i.test(header) ? chunks : ["content-length: 3", "", "XYZ"])),
      /^HTTP\/1.1 200 /,
      header,
    );
});

test("trailers and Range are ignored, and 100 Continue is supported", async (t) => {
  const { say } = await serve(t);
  const head = ["PUT /v1/kv/a HTTP/1.1", "host: x", "connection: close"];
  assert.match(
    await say(
      ...head,
      "trailer: digest",
      "transfer-encoding: chunked",
      "",
      "3",
      "abc",
      "0",
      "digest: x",
      "",
      "",
    ),
    /^HTTP\/1.1 200 /,
  );
  assert.match(
    await say("GET /v1/kv/a HTTP/1.1", "host: x", "range: bytes=0-0", ...end),
    /^HTTP\/1.1 200 .*\r\n\r\nabc$/s,
  );
  assert.match(
    await say(...head, "expect: 100-continue", "content-length: 1", "", "d"),
    /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 200 /,
  );
});

test("no response is cacheable", async (t) => {
  const { app, say } = await serve(t);
  const of = async (url: string, method: "GET" | "PUT" | "POST" = "GET") =>
    `${url} ${(await app.inject({ method, url })).headers["cache-control"]}`;
  await app.inject({ method: "PUT", url: "/v1/kv/a", payload: "v" });
  const urls = [
    "/v1/kv/a",
    "/v1/kv/none",
    "/v1/kv/a?read=x",
    "/v1/kv",
    "/v1/cluster",
    "/v1/instances/1.7",
    "/v1/backup",
    "/v1/none",
    "/v1/%FF",
  ];
  for (const url of [...urls, "/healthz", "/readyz", "/metrics"])
    assert.equal(await of(url), `${url} no-store`);
  for (const url of ["/v1/proposals", "/v1/reads", "/v1/kv/a"])
    assert.equal(await of(url, "POST"), `${url} no-store`);
  assert.match(await say("no request at all", "", ""), /^HTTP\/1.1 400 .*cache-control: no-store/s);
  assert.equal(await of("/"), "/ no-cache");
});

test("the desired set may be written as /v1/cluster has it", async (t) => {
  const { app, replica } = await serve(t);
  const entry = { id: 1, name: "dc-1", peerUrl: "http://p:1", apiUrl: "http://a:1" };
  const put = (status: string) =>
    app.inject({
      method: "PUT",
      url: "/v1/cluster/replicas",
      payload: { replicas: [{ ...entry, status }], expectedGeneration: 4 },
    });
  assert.deepEqual(
    [
      (await put("active")).statusCode,
      (await put("learning")).statusCode,
      (await put("asleep")).statusCode,
    ],
    [202, 202, 400],
  );
  assert.deepEqual(replica.asked[1], {
    name: "setReplicas",
    argument: { replicas: [entry], expectedGeneration: 4 },
  });
});

test("the content type of an empty body is ignored, as curl -d '' sends one", async (t) => {
  const { app, replica } = fakeApp({
    replica: fakeReplica({
      recover: () => Promise.reject(new EpoxyError("notFound", "there is none")),
    }),
  });
  t.after(() => app.close());
  const statusOf = async (url: string) => {
    const headers = { "content-type": "application/x-www-form-urlencoded", "content-length": "0" };
    return (await app.inject({ method: "POST", url, headers })).statusCode;
  };
  assert.equal(await statusOf("/v1/cluster/takeover"), 202);
  assert.equal(await statusOf("/v1/instances/1.7/recover"), 404);
  assert.equal(await statusOf("/v1/proposals"), 400);
  assert.deepEqual(replica.proposed, []);
});

test("a missing static file gets the standard 404 response", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const response = await app.inject({ url: "/docs/static/none" });
  assert.deepEqual([response.statusCode, response.json().error.code], [404, "notFound"]);
});

test("a route that the status of the replica forbids responds with its reason", async (t) => {
  const report = {
    ...fakeReport({ status: "learning" }),
    problems: ["this replica is learning: it does not vote yet"],
  };
  const { app } = fakeApp({ replica: fakeReplica({ report: () => report }) });
  t.after(() => app.close());
  for (const url of ["/v1/watch", "/v1/backup", "/v1/instances/1.7"]) {
    const response = await app.inject({ url });
    assert.deepEqual(
      [response.statusCode, response.json().error.message],
      [503, report.problems[0]],
      url,
    );
  }
});

test("a replica without a log does not say that an instance is not in it", async (t) => {
  const { app } = fakeApp({
    replica: fakeReplica({
      report: () => fakeReport({ status: "joining", self: null, epoch: 0 as Epoch }),
    }),
  });
  t.after(() => app.close());
  const response = await app.inject({ url: "/v1/instances/1.7" });
  assert.deepEqual(
    [response.statusCode, response.json().error.code],
    [503, "notReady"],
    response.body,
  );
  assert.match(response.json().error.message, /^this replica is joining/);
  assert.equal((await app.inject({ url: "/v1/instances/nonsense" })).statusCode, 400);
});
