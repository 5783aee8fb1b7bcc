/**
 * What a server finds out about its Redis while that runs, and what it then says: in /readyz, in
 * its metrics and in its log.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";
import { storeProblems } from "../../server/components.ts";
import { openStore } from "../../server/store/open.ts";
import { createSafetyCheck, keepChecking } from "../../server/store/safety-check.ts";
import { startWire } from "../proposals/store-redis-wire.ts";
import { startRedis } from "../support/redis.ts";
import { until } from "../support/wait.ts";

const EVERY_MS = 5;

test("a server whose Redis is at maxmemory is not ready and logs that once, until the limit is raised", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const lines: string[] = [];
  const logLine = (_: object, line: string) => void lines.push(line);
  const log = { debug() {}, info: logLine, warn: logLine, error: logLine };
  const store = await openStore({ url: redis.url, processId: "test", log });
  const stop = new AbortController();
  const operator = new Redis(redis.url);
  t.after(async () => {
    stop.abort();
    operator.disconnect();
    await store.close();
  });
  const bars: (string | null)[] = [];
  const safetyCheck = createSafetyCheck(log as never, "Redis", (why) => void bars.push(why));
  const problems = () =>
    storeProblems({ store, safetyCheck, replica: { report: () => ({ problems: [] }) } } as never);
  const said = () => problems().map(({ message }) => message);
  void keepChecking(safetyCheck, store, stop.signal, EVERY_MS);
  await until("it was looked at", () => bars.length > 0);
  assert.deepEqual(said(), []);

  const used = Number(/^used_memory:(\d+)/m.exec(await operator.info("memory"))?.[1]);
  await operator.config("SET", "maxmemory", `${Math.round(used / 2)}`);
  await until("it is said", () => said().length > 0);
  assert.match(
    said().join(),
    /^Redis is at its maxmemory \(\d+ bytes\) and refuses new writes: raise it with 'CONFIG SET maxmemory /,
  );
  assert.equal(problems()[0]?.code, "storeFull");
  const looked = bars.length;
  await until("it was looked at again", () => bars.length > looked + 3);
  assert.deepEqual(
    new Set(bars),
    new Set([null]),
    "it votes and reads all the same: nothing acknowledged is in danger",
  );
  assert.deepEqual(
    lines.filter((line) => line.includes("maxmemory")),
    [`this datacenter takes no writes: ${said()[0]}`],
  );

  await operator.config("SET", "maxmemory", `${used * 4}`);
  await until("it is over", () => said().length === 0);
  assert.equal(lines.at(-1), "Redis takes writes again");
});

test("a check that cannot run is a warning while Redis is reachable, and the other check goes on", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const operator = new Redis(redis.url);
  const wire = await startWire(redis.port);
  const stop = new AbortController();
  // Without ACL DRYRUN, the durability check opens a second connection.
  await operator.call("ACL", "SETUSER", "epoxy", "on", ">secret", "~*", "+@all", "-acl");
  const lines: string[] = [];
  const log = {
    debug() {},
    info() {},
    warn: (_: object, line: string) => void lines.push(line),
    error() {},
  };
  const store = await openStore({
    url: wire.url.replace("//", "//epoxy:secret@"),
    processId: "test",
    log,
  });
  t.after(async () => {
    stop.abort();
    operator.disconnect();
    await store.close().then(wire.close);
  });
  const safetyCheck = createSafetyCheck(log as never, "Redis", () => undefined);
  wire.refuses = true;
  void keepChecking(safetyCheck, store, stop.signal, EVERY_MS);
  await until("it warns", () => safetyCheck.warnings().length > 0);
  assert.match(
    safetyCheck.warnings().join(),
    /^This process cannot check the durability of its store: Redis /,
  );
  await operator.config("SET", "maxmemory", "1");
  await until("it finds Redis full", () => safetyCheck.full() !== null);
  await operator.config("SET", "maxmemory", "0");
  assert.equal(lines.filter((line) => line.includes("cannot check")).length, 1);

  wire.cut();
  await until(
    "only the outage is reported",
    () => !store.reachable() && safetyCheck.warnings().length === 0,
  );
});
