/** docs/operating/audit.md, "Requests without a valid token". */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { openAuditLog } from "../../server/telemetry/audit-log.ts";
import { createLogger } from "../../server/telemetry/log.ts";
import { configFolder } from "../support/certificates.ts";
import { fakeApp } from "./fake-replica.ts";

const token = "a-token-of-scope-read";

function audited(t, aggregates: boolean) {
  const path = join(configFolder(t, {}).folder, "audit.log");
  const timers = [];
  const clock = { monotonicMs: () => 0, after: (ms, run) => timers.push({ ms, run }) };
  const auditLog = openAuditLog(path, createLogger({ level: "silent" }), clock, aggregates);
  const { app } = fakeApp({ auditLog, tokens: [{ scope: "read", token: new Secret(token) }] });
  t.after(() => app.close());
  const put = async (remoteAddress: string, headers = {}) =>
    (await app.inject({ method: "PUT", url: "/v1/kv/k", remoteAddress, headers })).statusCode;
  const lines = () => readFileSync(path, "utf8").trim().split("\n").map(JSON.parse);
  return { put, lines, timers };
}

test("strangers get ten lines a minute and a count, and a known token always gets its line", async (t) => {
  const { put, lines, timers } = audited(t, true);
  for (let n = 0; n < 15; n++) assert.equal(await put("192.0.2.1"), 401);
  for (let n = 0; n < 110; n++) await put(`198.51.100.${n}`, { authorization: "Bearer guess" });
  assert.equal(await put("192.0.2.2", { authorization: `Bearer ${token}` }), 403);
  assert.deepEqual(
    lines().map(({ status }) => status),
    [...Array(10).fill(401), 403],
  );
  assert.deepEqual([timers.length, timers[0].ms], [1, 60_000]);
  timers[0].run();
  await put("192.0.2.3");
  const [{ operation, leftOut, addresses }, next] = lines().slice(11);
  assert.deepEqual(
    [operation, leftOut, addresses["192.0.2.1"], Object.keys(addresses).length, next.address],
    ["aggregate", 115, 5, 100, "192.0.2.3"],
  );
  timers[1].run();
  await put("192.0.2.3");
  assert.equal(lines().length, 14, "a minute within the bound has no count");
});

test("by default every denial has its line", async (t) => {
  const { put, lines } = audited(t, false);
  for (let n = 0; n < 15; n++) await put("192.0.2.1");
  assert.equal(lines().length, 15);
});
