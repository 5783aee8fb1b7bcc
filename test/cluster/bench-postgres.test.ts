/**
 * The benchmarks that use PostgreSQL, at tiny sizes. Their figures depend on the machine, so only
 * the presence of each is checked.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { launcher, packageRoot } from "../../cli/package-root.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { freeBase } from "../support/cluster.ts";
import { startPostgres } from "../support/postgres.ts";
import { hangTimeoutMs } from "../support/wait.ts";

const isLinux = process.platform === "linux";
const spread = String.raw`[\d,.]+ \([\d,.]+ to [\d,.]+\)`;
const brief = ["--rounds", "1", "--seconds", "0.2"];

const program = (name: string) => [
  "--import",
  import.meta.resolve("tsx"),
  join(packageRoot, "bench", `${name}.ts`),
];

function run(t: TestContext, args: readonly string[]): Promise<{ stdout: string; stderr: string }> {
  return promisify(execFile)(process.execPath, args, { signal: t.signal });
}

test("stores pairs each store with Redis, and drops its schemas in an external database", async (t) => {
  const external = await startPostgres();
  t.after(() => external.stop());
  const size = ["--datacenters", "1", "--warmup-seconds", "0.2", ...brief];
  const { stdout, stderr } = await run(t, [
    ...program("stores"),
    "--external",
    external.url,
    ...size,
    "--port",
    `${await freeBase()}`,
  ]);
  assert.match(stdout, new RegExp(`p50 in ms +PostgreSQL +${spread} +${spread}$`, "m"));
  assert.match(stdout, new RegExp(`64 clients +PostgreSQL +${spread} +${spread}$`, "m"));
  assert.match(stdout, new RegExp(`64 clients +external +${spread} +${spread}$`, "m"));
  assert.ok(!`${stdout}${stderr}`.includes(new URL(external.url).password));
  const schemas = await inspectPostgres(external.url, hangTimeoutMs).query(
    "SELECT nspname FROM pg_namespace WHERE nspname LIKE 'epoxy%'",
  );
  assert.deepEqual(schemas, []);
});

test("capacity measures each phase against the baseline, and continues with kept data", async (t) => {
  const data = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  t.after(() => rmSync(data, { recursive: true, force: true }));
  const args = [
    ...program("capacity"),
    "--keys",
    "2000",
    "--warmup-keys",
    "100",
    ...brief,
    "--data",
    data,
    "--port",
    `${await freeBase()}`,
  ];

  const first = (await run(t, [...args, "--baseline-keys", "100", "--phases", "backup"])).stdout;
  assert.deepEqual(readdirSync(data).sort(), ["keys-100", "keys-2000"]);
  assert.match(first, /^2,000 keys\nrestore: .*\ndisk: .* [\d,]+ bytes a key/m);
  if (isLinux)
    assert.match(first, /during the backup: \d+ MiB, [\d.]+ times the baseline's \d+ MiB$/m);

  const second = (await run(t, [...args, "--baseline-keys", "0", "--phases", "join,rates"])).stdout;
  assert.doesNotMatch(second, /^restore:/m);
  assert.match(second, /^join: dc-2 votes after .*^rates: 2 datacenters/ms);
  for (const name of ["linearizable reads", "writes"])
    assert.match(second, new RegExp(`^  ${name} +${spread} +${spread} +${spread}$`, "m"));
  if (isLinux) assert.match(second, /the learner's worker: \d+ MiB/);
});

test("epoxy bench --store postgres reports the size of PostgreSQL in place of that of Redis", async (t) => {
  const size = ["--datacenters", "1", "--clients", "1", "--warm-up", "0", "--seconds", "0.2"];
  const { stdout } = await run(t, [
    launcher,
    "bench",
    "throughput",
    "--store",
    "postgres",
    ...size,
    "--json",
    "--port",
    `${await freeBase()}`,
  ]);
  const [{ redisBytes, postgresBytes }] = JSON.parse(stdout).runs;
  assert.equal(redisBytes, null);
  assert.ok(postgresBytes > 0);
});

test("bad options are refused before anything starts", async (t) => {
  const cases = [
    {
      args: [...program("stores"), "--citus", "redis://:secret@127.0.0.1:1"],
      stderr: "bench: --citus must be a postgres:// URL\n",
    },
    {
      args: [...program("capacity"), "--phases", "rates,jion"],
      stderr: 'bench: --phases takes rates, backup, join, not "jion"\n',
    },
    {
      args: [launcher, "bench", "read", "--store", "postgres", "--api", "http://127.0.0.1:1"],
      stderr: /give only one of them/,
    },
  ];
  for (const { args, stderr } of cases)
    await assert.rejects(run(t, args), { code: 2, stdout: "", stderr });
});
