/**
 * `store`, `redis` and `failover`: which URL a process gets, and which combinations are refused. No
 * test here needs PostgreSQL.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { awaitingRestart } from "../../server/settings/changes.ts";
import { type ConfigError, loadSettings, type Settings } from "../../server/settings/settings.ts";
import type { Environment, Flags } from "../../server/settings/sources.ts";
import { parsePostgresUrl } from "../../store/postgres/url.ts";
import { freeUrl, runCli } from "../cli/api-stub.ts";
import { startRedis } from "../support/redis.ts";

type Given = { readonly flags?: Flags; readonly env?: Environment; readonly file?: object };

const redis = "redis://epoxy:canary@127.0.0.1:1";
const otherRedis = "redis://127.0.0.1:2";
const postgres = "postgres://epoxy:canary@127.0.0.1:1/epoxy";
const unset = {
  EPOXY_STORE: "",
  EPOXY_REDIS: "",
  REDIS_URL: "",
  EPOXY_FAILOVER: "",
  EPOXY_TEMPORAL: "",
  TEMPORAL_ADDRESS: "",
};

function load({ flags = {}, env = {}, file = {} }: Given): Settings {
  return loadSettings({
    flags: { ...flags, config: "c.json" },
    environment: env,
    readFile: () => Buffer.from(JSON.stringify(file)),
  });
}

test("store takes every scheme, as a flag, a variable and a field", () => {
  for (const store of [
    redis,
    "rediss://redis.example:6379/2",
    "unix:/run/redis/redis.sock",
    postgres,
    "postgresql:///epoxy?host=/run/postgresql&schema=paris",
  ])
    for (const given of [
      { flags: { store } },
      { env: { EPOXY_STORE: store } },
      { file: { store } },
    ])
      assert.equal(load(given).storeUrl, store);
});

describe("precedence", () => {
  const cases: readonly (readonly [Given, url: string, sources: object, warning?: string])[] = [
    [
      { flags: { store: postgres }, env: { EPOXY_REDIS: redis }, file: { redis } },
      postgres,
      { store: "--store" },
    ],
    [{ env: { EPOXY_STORE: postgres }, file: { redis } }, postgres, { store: "EPOXY_STORE" }],
    [
      { flags: { redis }, env: { EPOXY_STORE: postgres } },
      redis,
      { redis: "--redis" },
      "--redis overrules EPOXY_STORE",
    ],
    [
      { env: { EPOXY_REDIS: redis }, file: { store: postgres } },
      redis,
      { redis: "EPOXY_REDIS" },
      "EPOXY_REDIS overrules store of the config file",
    ],
    [{ flags: { store: redis, redis } }, redis, { store: "--store" }],
    [
      { flags: { store: postgres }, file: { store: redis, redis: otherRedis } },
      postgres,
      { store: "--store" },
    ],
    [{ env: { EPOXY_STORE: postgres, REDIS_URL: redis } }, postgres, { store: "EPOXY_STORE" }],
    [{ env: { EPOXY_STORE: "", REDIS_URL: redis } }, redis, { redis: "REDIS_URL" }],
    [
      { env: { REDIS_URL: redis }, file: { store: postgres } },
      postgres,
      { store: "the config file" },
      "REDIS_URL is ignored, because the config file has store",
    ],
  ];
  for (const [given, url, sources, warning] of cases)
    test(JSON.stringify(given), () => {
      const settings = load(given);
      assert.deepEqual(
        [settings.storeUrl, settings.sources, settings.warnings],
        [url, sources, warning === undefined ? [] : [warning]],
      );
    });
});

describe("refusals, which never show the password", () => {
  const cases: readonly (readonly [Given, RegExp])[] = [
    [
      { flags: { store: postgres, redis } },
      /^--store and --redis have different URLs: give only one of them$/,
    ],
    [
      { env: { EPOXY_STORE: otherRedis, EPOXY_REDIS: redis } },
      /^EPOXY_STORE and EPOXY_REDIS have different URLs/,
    ],
    [
      { file: { store: postgres, redis } },
      /^store of the config file and redis of the config file have different URLs/,
    ],
    [
      { flags: { redis: postgres } },
      /^redis takes only a Redis URL: give a PostgreSQL URL as --store, /,
    ],
    [{ env: { REDIS_URL: postgres } }, /^redis takes only a Redis URL/],
    [
      { flags: { store: "mysql://epoxy:canary@127.0.0.1/epoxy" } },
      /^store must be a URL like redis:.* or postgres:/,
    ],
    [{ flags: { store: "" } }, /^store must be a URL like/],
    [{ flags: { store: `${redis}/first` } }, /^store names the database "first"/],
    [{ flags: { store: `${postgres}?sslmode=sometimes` } }, /^store .*sslmode/],
    [{ flags: { store: "postgres://epoxy:12/canary@127.0.0.1/epoxy" } }, /^store /],
    [
      { flags: { store: postgres, failover: "always" } },
      /^failover must be synchronous or storage: "always"$/,
    ],
    [{ flags: { store: redis, failover: "storage" } }, /^failover is only for PostgreSQL/],
    [{ env: { EPOXY_FAILOVER: "synchronous" } }, /^failover is only for PostgreSQL/],
    [
      { flags: { store: `${postgres}?failover=storage` }, file: { failover: "synchronous" } },
      /^failover is synchronous, but the URL of the store has failover=storage/,
    ],
  ];
  for (const [given, says] of cases)
    test(JSON.stringify(given), () =>
      assert.throws(
        () => load(given),
        ({ problems, message }: ConfigError) => {
          assert.equal(problems.length, 1, message);
          assert.match(message, says);
          assert.doesNotMatch(message, /canary/);
          return true;
        },
      ),
    );
});

test("failover becomes a parameter of the URL, which keeps its other parts", () => {
  const failover = "synchronous";
  for (const store of [
    postgres,
    `${postgres}?schema=paris`,
    `${postgres}?`,
    `${postgres}?failover=${failover}&schema=paris`,
  ])
    for (const given of [
      { flags: { failover } },
      { env: { EPOXY_FAILOVER: failover } },
      { file: { failover } },
    ] as Given[]) {
      const settings = load({ ...given, flags: { ...given.flags, store } });
      assert.equal(settings.failover, failover);
      assert.deepEqual(parsePostgresUrl(settings.storeUrl), {
        ...parsePostgresUrl(store),
        failover,
      });
    }
  assert.equal(load({ flags: { store: `${postgres}?failover=storage` } }).failover, "storage");
  assert.equal(load({ flags: { store: postgres } }).failover, null);
});

test("a change waits for a restart, under the name that the config file uses", () => {
  const changed = (before: object, after: object) =>
    awaitingRestart(load({ file: before }), load({ file: after }));
  assert.deepEqual(changed({ redis }, { redis: otherRedis }), ["redis"]);
  assert.deepEqual(changed({ redis }, { store: postgres }), ["store"]);
  assert.deepEqual(changed({ redis }, { store: redis }), []);
  assert.deepEqual(changed({ store: postgres }, { store: postgres, failover: "storage" }), [
    "failover",
  ]);
});

test("config check shows the store without its password, and a Redis also as redisUrl", async () => {
  const shown = async (...flags: string[]) => {
    const { stdout, stderr } = await runCli(["config", "check", "--json", ...flags], {
      env: unset,
    });
    assert.doesNotMatch(stdout + stderr, /canary/);
    const { store, storeUrl, redisUrl, failover, sources } = JSON.parse(stdout);
    return [store, storeUrl, redisUrl, failover, sources];
  };
  assert.deepEqual(await shown("--redis", redis), [
    "Redis",
    "redis://127.0.0.1:1",
    "redis://127.0.0.1:1",
    null,
    { redis: "--redis" },
  ]);
  assert.deepEqual(
    await shown(
      "--store",
      `${postgres}?application_name=canary&schema=paris`,
      "--failover",
      "storage",
    ),
    [
      "PostgreSQL",
      "postgres://127.0.0.1:1/epoxy?schema=paris",
      null,
      "storage",
      { store: "--store", failover: "--failover" },
    ],
  );
  assert.equal(
    (await shown("--store", "postgres://epoxy:canary@/epoxy?host=/run/postgresql"))[1],
    "postgres:///epoxy?host=/run/postgresql",
  );
});

test("doctor and restore refuse what a server refuses", async () => {
  const api = await freeUrl();
  for (const [flags, says] of [
    [["--redis", postgres], /redis takes only a Redis URL/],
    [["--store", postgres, "--redis", redis], /--store and --redis have different URLs/],
    [["--store", redis, "--failover", "storage"], /failover is only for PostgreSQL/],
  ] as const)
    for (const command of [
      ["doctor", "--api", api],
      ["restore", "-"],
    ]) {
      const { code, stdout, stderr } = await runCli([...command, ...flags], { env: unset });
      assert.equal(code, 1);
      assert.match(stdout + stderr, says);
      assert.doesNotMatch(stdout + stderr, /canary/);
    }
});

test("the PostgreSQL driver is loaded only for a PostgreSQL URL", async (t) => {
  const { url, stop } = await startRedis();
  t.after(() => stop());
  const script = `
    import { createRequire } from "node:module";
    const hasDriver = () => Object.keys(createRequire(import.meta.url).cache).some((path) => /node_modules.pg[-/\\\\]/.test(path));
    const load = (file) => import(\`./\${file}.ts\`);
    for (const file of ["server/run-server", "server/run-worker", "cli/commands/config", "cli/commands/doctor", "cli/commands/restore"])
      await load(file);
    const { inspectStore, openStore } = await load("server/store/open");
    const log = { debug() {}, info() {}, warn() {}, error() {} };
    await (await openStore({ url: "${url}", processId: "test", log, connectMs: 600_000 })).close();
    await (await inspectStore("${url}")).diagnose();
    const withRedis = hasDriver();
    await inspectStore("${postgres}");
    console.log(withRedis, hasDriver());`;
  const cwd = new URL("../..", import.meta.url);
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ["--import", "tsx", "--input-type=module", "-e", script],
    { cwd },
  );
  assert.equal(stdout, "false true\n");
});
