/** `--config` of the commands that work on one datacenter. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import { backupLines, FORMAT } from "../../server/backup/write.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { configFolder } from "../support/certificates.ts";
import { startRedis } from "../support/redis.ts";
import { freeUrl, runCli, startStub } from "./api-stub.ts";

const unset = { EPOXY_STORE: "", EPOXY_REDIS: "", REDIS_URL: "" };
const [readToken, adminToken] = ["a-token-of-scope-read", "a-token-of-scope-admin"];
const tokens = [
  { scope: "read", token: readToken },
  { scope: "admin", token: adminToken },
];

test("restore and doctor take their settings from --config, and never from EPOXY_CONFIG", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const api = await startStub(() => ({ status: 400, body: { error: { code: "badRequest" } } }));
  t.after(() => api.close());
  const temporal = new URL(await freeUrl()).host;
  const { config } = configFolder(t, { store: redis.url, apiUrl: api.url, temporal, tokens });
  const source = openMemoryStore({ disk: createMemoryDisk(), processId: "source" });
  const head = { epoxyBackup: FORMAT, cluster: "old", clusterId: "1".repeat(32), takenAt: "" };
  let input = "";
  for await (const lines of backupLines(source, { ...head, replica: 1, epoch: 1 }, defaultLimits))
    input += lines;
  const env = { ...unset, EPOXY_CONFIG: config };
  const restore = (...flags) => runCli(["restore", "-", ...flags], { input, env });

  assert.match((await restore()).stderr, /the store is missing: .*--config/);
  const restored = await restore("--config", config);
  assert.equal(restored.code, 0, restored.stderr);
  assert.match((await restore("--store", redis.url)).stderr, /is not empty/);

  const { stdout } = await runCli(["doctor", "--config", config], { env });
  assert.match(stdout, /ok\s+Redis\s+keeps what it acknowledges/);
  assert.ok(stdout.includes(`Temporal at ${temporal}`), stdout);
  assert.equal(api.seen[0].headers.authorization, `Bearer ${adminToken}`);
});

test("a variable overrides the file's store, and an invalid file is refused", async (t) => {
  const { config, configure } = configFolder(t, { store: "postgres://epoxy@127.0.0.1:1/epoxy" });
  const run = (env) =>
    runCli(["accept-timeline", "--config", config], { env: { ...unset, ...env } });
  assert.match((await run({ EPOXY_STORE: "redis://127.0.0.1:1" })).stderr, /the store is Redis/);
  configure({ store: "redis://127.0.0.1:1" });
  assert.match((await run({})).stderr, /the store is Redis/);
  configure({ stor: "redis://127.0.0.1:1" });
  const { code, stderr } = await run({});
  assert.equal(code, 2);
  assert.match(stderr, /stor is not a known field; did you mean store/);
});

test("accept-loss goes to the server of --config, even if EPOXY_API names another", async (t) => {
  const respond = ({ method }) => ({
    status: 200,
    body: method === "GET" ? { versions: [], cursor: null } : { status: "notNeeded" },
  });
  const [own, other] = await Promise.all([startStub(respond), startStub(respond)]);
  t.after(() => Promise.all([own.close(), other.close()]));
  const { config } = configFolder(t, { apiListen: new URL(own.url).host, tokens });
  const accept = (env, ...flags) =>
    runCli(["accept-loss", "--yes", "--config", config, ...flags], { env });
  await accept({ EPOXY_API: other.url });
  await accept({ EPOXY_TOKEN: readToken }, "--api", other.url);
  assert.deepEqual(
    [own, other].map(({ seen }) => seen.map(({ headers }) => headers.authorization)),
    [adminToken, readToken].map((token) => [`Bearer ${token}`, `Bearer ${token}`]),
  );
});
