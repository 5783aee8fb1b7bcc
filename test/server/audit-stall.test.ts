/**
 * docs/operating/audit.md, "A stalled destination". The destination is a named pipe that nobody
 * reads yet.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { constants, openSync } from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { openAuditLog } from "../../server/telemetry/audit-log.ts";
import { createLogger } from "../../server/telemetry/log.ts";
import { configFolder } from "../support/certificates.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

function unreadPipe(t) {
  const path = join(configFolder(t, {}, {}).folder, "audit.pipe");
  execFileSync("mkfifo", [path]);
  const diverted = [];
  const log = createLogger(
    { level: "silent" },
    { write: (line) => diverted.push(JSON.parse(line).audit) },
  );
  async function read(count: number) {
    // A reader that is also a writer gets no end of file between two batches.
    const input = new Socket({ fd: openSync(path, constants.O_RDWR) });
    t.after(() => input.destroy());
    const lines = [];
    for await (const line of createInterface({ input }))
      if (lines.push(JSON.parse(line)) === count) break;
    return lines;
  }
  return { auditLog: openAuditLog(path, log, virtualClock), diverted, read };
}

test("a server with a stalled audit log votes and serves reads, but acknowledges no write before its line", async (t) => {
  const { auditLog, read } = unreadPipe(t);
  const { cluster, servers } = await virtualDatacenters(t, { auditLog });
  const { app } = servers[0];
  const alone = async (method, key) =>
    (await app.inject({ method, url: `/v1/kv/${key}`, payload: "v" })).statusCode;
  const multiplexed = async (method, key) => {
    const payload = { requests: [{ method, path: `/v1/kv/${key}`, body: "v" }] };
    return (await app.inject({ method: "POST", url: "/v1/joined", payload })).json().status;
  };
  const held = [alone("PUT", "a"), multiplexed("PUT", "b")];
  assert.equal(await Promise.race([...held, virtualClock.sleep(3_000).then(() => "held")]), "held");
  cluster.isolate(3);
  await cluster.propose(2, set("voted", "v"), 1_000);
  for (const send of [alone, multiplexed])
    assert.deepEqual([await send("PUT", "c"), await send("GET", "voted")], [503, 200]);
  assert.equal(await cluster.read(2, "c"), null);
  // Virtual time would race ahead during the real I/O.
  await cluster.stop();
  const lines = await read(4);
  assert.deepEqual(lines.map(({ outcome, keys }) => `${outcome} ${keys[0].key}`).sort(), [
    "ok a",
    "ok b",
    "refused c",
    "refused c",
  ]);
  assert.deepEqual(await Promise.all(held), [200, 200]);
});

test("denials cannot grow the queue beyond its bound, and do not displace the line of a write", async (t) => {
  const { auditLog, diverted, read } = unreadPipe(t);
  for (let n = 0; n < 17; n++) void auditLog({ n, padding: "x".repeat(2 ** 20) }, true);
  const written = auditLog({ n: "write" });
  assert.equal(auditLog.isStalled(), true);
  const numbersOf = (lines) => lines.map(({ n }) => n);
  assert.deepEqual(
    [numbersOf(await read(17)), numbersOf(diverted)],
    [[...Array(16).keys(), "write"], [16]],
  );
  await written;
  assert.equal(auditLog.isStalled(), false);
});
