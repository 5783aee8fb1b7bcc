/** Contended locks on real processes. Each waiter has a client of its own. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../epoxy-client/src/client.ts";
import { gaugeAt } from "../faults/torture/scrape.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { spawnEpoxy } from "../support/epoxy-process.ts";
import { createTurns } from "../support/turns.ts";
import { hangTimeoutMs, scaled, until } from "../support/wait.ts";

const DATACENTERS = [1, 2, 3];
/** No lease is renewed during a test, so every log entry belongs to a turn. */
const ttlMs = 3_600_000;
const timeout = scaled(600_000);

let cluster: TestCluster;

function connect(t, count: number) {
  const clients = Array.from({ length: count }, (_, nth) =>
    createClient({ endpoints: [cluster.api(1 + (nth % 3)).url], timeoutMs: hangTimeoutMs }),
  );
  t.after(() => Promise.all(clients.map((client) => client.close())));
  return clients;
}

async function logEntries(): Promise<number> {
  const counts = DATACENTERS.map((each) => gaugeAt(cluster.api(each), "epoxy_batch_entries_sum"));
  return (await Promise.all(counts)).reduce((sum, count) => sum + count);
}

const untilNoKey = (client, prefix: string) =>
  until(`${prefix} leaves no key`, async () => (await client.count({ prefix })) === 0);

describe("on Redis", () => {
  before(async () => {
    cluster = await startCluster({ noRestart: true });
  });
  after(() => cluster?.end());

  for (const ordered of [false, true])
    test(`with a thousand waiters, a turn of ${ordered ? "an ordered" : "a default"} lock takes at most 3 log entries`, {
      timeout,
    }, async (t) => {
      const [WAITERS, MEASURED_TURNS] = [1_000, 200];
      const name = `thousand/${ordered}`;
      const turns = createTurns(name);
      const [first, ...waiters] = connect(t, 1 + WAITERS);
      const take = (client, work) => {
        const hold = turns.request("a waiter");
        return client.lock(name, { ordered, ttlMs }, ({ token }) => hold(token, work));
      };
      const untilQueued = (count: number) =>
        until(
          `${count} waiters have joined`,
          async () => (await first.count({ prefix: `${name}/.lock/queue/` })) >= count,
        );
      // Each of the measured holders joins again, so the queue keeps its length. At both ends of
      // the measurement, a holder waits until the queue is full.
      const samples = [];
      const sample = async () => {
        await untilQueued(WAITERS);
        samples.push({ entries: await logEntries(), atMs: performance.now() });
      };
      const loop = async (client, work = () => {}) => {
        let place = 0;
        await take(client, () => {
          place = turns.served.length - 1;
          return place === MEASURED_TURNS ? sample() : work();
        });
        if (place < MEASURED_TURNS) await take(client, () => {});
      };
      const loops = [];
      await loop(first, async () => {
        for (const client of waiters)
          if (loops.push(loop(client)) % 50 === 0) await untilQueued(loops.length);
        await sample();
      });
      await Promise.all(loops);

      const [from, to] = samples;
      const entries = (to.entries - from.entries) / MEASURED_TURNS;
      const rate = (1_000 * MEASURED_TURNS) / (to.atMs - from.atMs);
      t.diagnostic(`${entries} log entries a turn, ${rate.toFixed(1)} turns a second`);
      // The servers add a few entries of their own, such as the end of an hour.
      assert.ok(entries >= 1 && Number(entries.toFixed(1)) <= 3, `${entries} log entries a turn`);
      assert.equal(turns.served.length, 1 + WAITERS + MEASURED_TURNS);
      await untilNoKey(first, name);
    });

  test("twelve `epoxy lock` commands run one at a time, with rising tokens", {
    timeout,
  }, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "epoxy-contention-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const script = 'echo "$EPOXY_LOCK_TOKEN" >>log; sleep 0.1; echo "$EPOXY_LOCK_TOKEN" >>log';
    const [client] = connect(t, 1);
    const commands = await client.lock("command", { ttlMs }, async () => {
      const started = Array.from({ length: 12 }, (_, nth) => {
        const options = [
          "--api",
          cluster.api(1 + (nth % 3)).url,
          ...(nth % 2 ? ["--ordered"] : []),
        ];
        return spawnEpoxy(["lock", ...options, "command", "--", "sh", "-c", script], {
          cwd: folder,
        });
      });
      await until(
        "all commands wait",
        async () => (await client.lockStatus("command")).waiters.length === started.length,
      );
      return started;
    });
    for (const { exited, output } of commands) assert.equal(await exited, 0, output.stderr);
    const logged = readFileSync(join(folder, "log"), "utf8").trim().split("\n").map(Number);
    const tokens = [...new Set(logged)].sort((a, b) => a - b);
    assert.equal(tokens.length, commands.length);
    assert.deepEqual(
      logged,
      tokens.flatMap((token) => [token, token]),
    );
    await untilNoKey(client, "command");
  });
});

describe("on PostgreSQL", () => {
  before(async () => {
    cluster = await startCluster({ noRestart: true, store: "postgres" });
  });
  after(() => cluster?.end());

  for (const limit of [1, 3])
    test(`thirty default and ordered waiters share a name with the limit ${limit}`, {
      timeout,
    }, async (t) => {
      const TURNS_EACH = 5;
      const name = `shared/${limit}`;
      const turns = createTurns(name);
      const clients = connect(t, 30);
      const [entriesBefore, startMs] = [await logEntries(), performance.now()];
      const loop = async (client, nth: number) => {
        for (let turn = 0; turn < TURNS_EACH; turn++) {
          const hold = turns.request(`client ${nth}`, limit);
          const options = { limit, ordered: nth % 2 === 0, ttlMs };
          await client.lock(name, options, ({ token }) => hold(token, () => sleep(10)));
        }
      };
      await Promise.all(clients.map(loop));
      const { length } = turns.served;
      const rate = (1_000 * length) / (performance.now() - startMs);
      const entries = ((await logEntries()) - entriesBefore) / length;
      t.diagnostic(`${entries.toFixed(2)} log entries a turn, ${rate.toFixed(1)} turns a second`);
      assert.equal(length, TURNS_EACH * clients.length);
      await untilNoKey(clients[0], name);
    });
});
