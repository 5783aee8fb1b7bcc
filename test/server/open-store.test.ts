/** The error for an unusable Redis: which one, without its password, and why. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { openStore } from "../../server/store/open.ts";
import { explain } from "../../store/redis/errors.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { noLog as log } from "../support/log.ts";
import { freePort } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { until } from "../support/steady-cluster.ts";

/** The connect timeout is real time, so it is doubled until Redis has had time to respond. */
async function open(url: string, connectMs = 300): Promise<unknown> {
  try {
    return await openStore({ url, processId: "test", log, connectMs });
  } catch (error) {
    const isTimeout = /cannot be reached(?! \(connect ECONNREFUSED)/.test((error as Error).message);
    if (!isTimeout || connectMs > 30_000) throw error;
    return open(url, 2 * connectMs);
  }
}

const cases: readonly {
  readonly name: string;
  readonly args?: readonly string[];
  readonly path?: string;
  readonly says: RegExp;
}[] = [
  {
    name: "a wrong password",
    args: ["--requirepass", "x"],
    says: /refuses the user or password \(WRONGPASS .*\): correct them in its URL, or in EPOXY_STORE_PASSWORD or its file$/,
  },
  {
    name: "a database that it has not",
    path: "/16",
    says: /has no database of that number \(ERR DB index is out of range\): give another/,
  },
  {
    name: "a cluster",
    args: ["--cluster-enabled", "yes"],
    says: /is a cluster, .* \(CLUSTERDOWN .*\): start it with 'cluster-enabled no'$/,
  },
];
for (const { name, args = [], path = "", says } of cases)
  test(name, async (t) => {
    const redis = await startRedis({ args });
    t.after(() => redis.stop());
    const user = args.includes("--requirepass") ? "default:canary@" : "";
    await assert.rejects(open(`${redis.url.replace("//", `//${user}`)}${path}`), (error: Error) => {
      assert.ok(error.message.startsWith(`Redis at ${redis.url}${path} `), error.message);
      assert.match(error.message, says);
      assert.doesNotMatch(error.message, /canary/);
      return true;
    });
  });

test("an unreachable Redis is reported with its address and a remedy", async () => {
  const url = `redis://127.0.0.1:${await freePort()}`;
  await assert.rejects(open(url), {
    message: new RegExp(
      `^Redis at ${url} cannot be reached \\(connect ECONNREFUSED .*\\): start it, or`,
    ),
  });
});

test("a MOVED reply is explained as Redis Cluster", () => {
  assert.match(explain(new Error("MOVED 3443 127.0.0.1:7001")).what, /^is a cluster/);
});

test("an untrusted certificate is reported", async (t) => {
  const port = await freePort();
  const redis = await startRedis({
    configuration(folder) {
      const [key, certificate] = ["key.pem", "certificate.pem"].map((name) =>
        join(folder, name),
      ) as [string, string];
      const request = [
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:prime256v1",
        "-nodes",
        "-subj",
        "/CN=localhost",
      ];
      execFileSync("openssl", [...request, "-keyout", key, "-out", certificate], {
        stdio: "ignore",
      });
      const conf = join(folder, "redis.conf");
      const tls = [
        `tls-port ${port}`,
        `tls-cert-file ${certificate}`,
        `tls-key-file ${key}`,
        "tls-auth-clients no",
      ];
      writeFileSync(conf, [...tls, `dir ${folder}`, 'save ""'].join("\n"));
      return conf;
    },
  });
  t.after(() => redis.stop());
  await assert.rejects(
    open(`REDISS://127.0.0.1:${port}`),
    /certificate that is not trusted here \(.*\): set NODE_EXTRA_CA_CERTS to the file/,
  );
});

test("a Redis that is loading its data is waited for, and that is logged once", async (t) => {
  const redis = await startRedis({
    args: ["--rdbcompression", "no", "--loading-process-events-interval-bytes", "1024"],
  });
  t.after(() => redis.stop());
  const client = new Redis(redis.url);
  // It loads the snapshot in its log slowly, and responds in between.
  await Promise.all(
    Array.from({ length: 1_500 }, (_, i) => client.set(`${i}`, Buffer.alloc(1_000))),
  );
  await client.bgrewriteaof();
  while (!/aof_rewrite_in_progress:0/.test(await client.info("persistence"))) await sleep(10);
  client.disconnect();
  await redis.kill();
  const warned: string[] = [];
  const warn = (_: object, text: string) => void warned.push(text);
  // Loading would take over a minute. The test removes the delay when it has seen enough.
  const restarted = redis.restart(["--key-load-delay", "50000"]);
  const loading = async () =>
    /LOADING/.test(`${await queryRedis(redis.url, [["PING"]]).catch(String)}`);
  while (!(await loading())) await sleep(10);
  const connectMs = 2_000;
  const opening = openStore({
    url: redis.url,
    processId: "test",
    log: { ...log, warn },
    connectMs,
  });
  await Promise.race([opening, until("it says that it waits", () => warned.length > 0)]);
  await sleep(connectMs + 100);
  await queryRedis(redis.url, [["CONFIG", "SET", "key-load-delay", "0"]], 60_000);
  const store = await opening;
  t.after(() => store.close());
  await restarted;
  assert.deepEqual(warned, [
    "Redis is still reading its data from disk: this process waits for it",
  ]);
});
