/**
 * A Temporal that responds but denies some calls. It is a stub, because the dev server authorizes
 * every call.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import { test } from "node:test";
import { checkTemporal } from "../../cli/commands/doctor-services.ts";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { GRPC } from "../../server/temporal/connection.ts";
import { startWorker } from "../../server/temporal/worker.ts";
import { noLog } from "../support/log.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";
import { fakeReplica } from "./fake-replica.ts";

/**
 * Starts a worker on a Temporal that denies the calls for which `isDenied(method, headers)` is
 * true, or a gRPC status code.
 */
async function startOnStub(t, isDenied, reports = [], apiKey = undefined) {
  const errors = [];
  const stop = new AbortController();
  let isPolled = false;
  const temporal = createServer().on("stream", (stream, request) => {
    const method = request[":path"].split("/").at(-1);
    isPolled ||= method === "PollActivityTaskQueue";
    stream.on("error", () => undefined).resume();
    const headers = { ":status": 200, "content-type": "application/grpc" };
    const denial = isDenied(method, request);
    const status = denial === true ? GRPC.permissionDenied : denial;
    if (status)
      return stream.respond(
        { ...headers, "grpc-status": status, "grpc-message": "unauthorized" },
        { endStream: true },
      );
    stream.respond(headers, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    // Keeps the worker's polls from spinning.
    setTimeout(() => stream.destroyed || stream.end(Buffer.alloc(5)), 50);
  });
  temporal.on("session", (session) => session.unref());
  await once(temporal.listen(0, "127.0.0.1").unref(), "listening");
  const address = `127.0.0.1:${temporal.address().port}`;
  const worker = startWorker({
    settings: { cluster: "denied", address, namespace: "default", apiKey },
    replica: fakeReplica(),
    // The SDK's native core warns of the stub's empty responses, without the field `error`.
    log: { ...noLog, warn: ({ error }) => error === undefined || errors.push(error) },
    signal: stop.signal,
    shutdownGraceMs: hangTimeoutMs,
    onTemporal: (isReachable) => reports.push(isReachable),
  });
  t.after(async () => {
    stop.abort();
    await worker.finally(() => temporal.close());
  });
  await Promise.race([worker, until("the worker runs", () => isPolled && reports.at(-1) === true)]);
  return { address, reports, errors };
}

test("the worker starts although its connection for the search attributes fails at first", async (t) => {
  let attempts = 0;
  const isFromNode = (headers) => headers["user-agent"].includes("grpc-node");
  const { address, errors } = await startOnStub(
    t,
    (method, headers) => method === "GetSystemInfo" && isFromNode(headers) && attempts++ === 0,
  );
  assert.equal(attempts, 2);
  assert.deepEqual(errors, [`Temporal at ${address} refuses: unauthorized`]);
});

test("the worker retries the creation of missing search attributes, and is not ready meanwhile", async (t) => {
  const reports = [];
  let probes = 0;
  let creations = 0;
  let reportsBefore = null;
  const statusOf = (method) => {
    if (method === "DescribeNamespace") probes++;
    if (method === "CountWorkflowExecutions") return GRPC.invalidArgument;
    if (method !== "AddSearchAttributes") return false;
    creations++;
    // When the second probe arrives, the first has succeeded.
    if (probes < 2 || creations === 1) return GRPC.deadlineExceeded;
    reportsBefore ??= [...reports];
    return false;
  };
  await startOnStub(t, statusOf, reports);
  assert.deepEqual(new Set(reportsBefore), new Set([false]));
});

test("the worker and doctor report a denial, and the worker recovers when it ends", async (t) => {
  let isDenied = false;
  const { address, reports, errors } = await startOnStub(
    t,
    (method) => isDenied && method !== "GetSystemInfo",
  );

  isDenied = true;
  const denial = `Temporal at ${address} refuses: unauthorized`;
  await until("the denial is logged", () => errors.includes(denial));
  assert.equal(reports.at(-1), false);
  const access = (await checkTemporal(address, "default")).find(
    ({ check }) => check === "Temporal namespace",
  );
  assert.deepEqual([access.ok, access.warning, access.found], [true, true, denial]);

  isDenied = false;
  await until("Temporal counts as reachable again", () => reports.at(-1) === true);
});

test("the worker polls with the previous API key while a reloaded one is invalid, and then with a valid one", async (t) => {
  const before = process.env;
  process.env = { ...before, TEMPORAL_TLS: "false" };
  t.after(() => {
    process.env = before;
  });
  const apiKey = live(new Secret("first"));
  const sent = [];
  const record = (method, { authorization }) =>
    void (method === "PollActivityTaskQueue" && sent.push(authorization));
  const { errors } = await startOnStub(t, record, [], apiKey);

  apiKey.set(new Secret("hidden\u200b\n"));
  await until("the key is named", () =>
    errors.some((error) => /the API key for Temporal has a character/.test(error)),
  );
  const polls = sent.length;
  await until("it polls again", () => sent.length > polls);
  apiKey.set(new Secret("second"));
  await until("it sends the new key", () => sent.includes("Bearer second"));
  assert.deepEqual([...new Set(sent)], ["Bearer first", "Bearer second"]);
  assert.doesNotMatch(errors.join(), /hidden/);
});
