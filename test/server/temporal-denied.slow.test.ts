/** A Temporal that responds but denies the namespace. It is a stub, because the dev server authorizes every call. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import { test } from "node:test";
import { checkTemporal } from "../../cli/commands/doctor-services.ts";
import { GRPC } from "../../server/temporal/connection.ts";
import { startWorker } from "../../server/temporal/worker.ts";
import { noLog } from "../support/log.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";
import { fakeReplica } from "./fake-replica.ts";

test("the worker and doctor report a denial, and the worker recovers when it ends", async (t) => {
  let [isDenied, isPolled] = [false, false];
  const temporal = createServer().on("stream", (stream, { ":path": path }) => {
    isPolled ||= path.endsWith("/PollActivityTaskQueue");
    stream.on("error", () => undefined).resume();
    const headers = { ":status": 200, "content-type": "application/grpc" };
    if (isDenied && !path.endsWith("/GetSystemInfo"))
      return stream.respond({ ...headers, "grpc-status": GRPC.permissionDenied, "grpc-message": "unauthorized" }, { endStream: true });
    stream.respond(headers, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    // Keeps the worker's polls from spinning.
    setTimeout(() => stream.destroyed || stream.end(Buffer.alloc(5)), 50);
  });
  temporal.on("session", (session) => session.unref());
  await once(temporal.listen(0, "127.0.0.1").unref(), "listening");
  const address = `127.0.0.1:${temporal.address().port}`;
  const [reports, errors, stop] = [[], [], new AbortController()];
  const worker = startWorker({
    settings: { cluster: "denied", address, namespace: "default" },
    replica: fakeReplica(),
    log: { ...noLog, warn: ({ error }) => errors.push(error) },
    signal: stop.signal,
    shutdownGraceMs: hangTimeoutMs,
    onTemporal: (isReachable) => reports.push(isReachable),
  });
  t.after(async () => {
    stop.abort();
    await worker;
    temporal.close();
  });
  await until("the worker runs", () => isPolled && reports.at(-1) === true);

  isDenied = true;
  const denial = `Temporal at ${address} refuses: unauthorized`;
  await until("the denial is logged", () => errors.includes(denial));
  assert.equal(reports.at(-1), false);
  const access = (await checkTemporal(address, "default")).find(({ check }) => check === "Temporal namespace");
  assert.deepEqual([access.ok, access.warning, access.found], [true, true, denial]);

  isDenied = false;
  await until("Temporal counts as reachable again", () => reports.at(-1) === true);
});
