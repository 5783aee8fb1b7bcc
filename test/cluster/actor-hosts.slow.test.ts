/**
 * The example's services as processes, on three voters and a learner that purge tombstones. The one
 * with 20,000 actors is killed while all of them start and stop other actors.
 * `EPOXY_TEST_ACTORS` sets another number.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../epoxy-client/src/client.ts";
import { addCalls } from "../../examples/reservations/database.ts";
import { startCluster } from "../support/cluster.ts";
import { repository } from "../support/doc-blocks.ts";
import { killAtExit } from "../support/leftovers.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

const actorCount = Number(process.env["EPOXY_TEST_ACTORS"] ?? 20_000);
const victim = 1;
const survivors = [2, 3, 4];
/** Only a hang ends a lease early. The survivors' leases outlast the test. */
const ttlMsOf = (host: number) => (host === victim ? hangTimeoutMs : 86_400_000);
const concurrency = 64;

async function inParallel(keys: readonly string[], work: (key: string, at: number) => unknown) {
  const left = keys.entries();
  const worker = async () => {
    for (const [at, key] of left) await work(key, at);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}

test("each actor of a killed host gets exactly one new owner, with a higher token", async (t) => {
  const cluster = await startCluster({ learners: 1 });
  t.after(() => cluster.end());
  const endpoints = [1, 2, 3].map((number) => cluster.api(number).url);
  const client = createClient({ endpoints, timeoutMs: hangTimeoutMs });
  t.after(() => client.close());
  const reserved = async (prefix: string) =>
    new Map(
      (await client.snapshot({ prefix, read: "linearizable" })).entries.map((entry) => [
        entry.key,
        entry,
      ]),
    );

  // Program 0 is the database.
  const programs = [0, victim, ...survivors].map((number) => {
    const args = ["examples/reservations/main.ts", number, cluster.port, ttlMsOf(number)];
    const child = spawn(process.execPath, ["--import", "tsx", ...args.map(String)], {
      cwd: repository,
      stdio: ["ignore", "ignore", "inherit"],
    });
    killAtExit(child);
    t.after(() => child.kill("SIGKILL"));
    return child;
  });
  const urlOf = (number: number) => `http://127.0.0.1:${cluster.port + 100 + number}`;
  for (const number of programs.keys())
    await eventually(`program ${number} responds`, hangTimeoutMs, () =>
      fetch(urlOf(number)).then(() => true),
    );

  /** Retries while the owner is dead or Epoxy is busy. Returns null once this host is killed. */
  async function send(host: number, method: string, key: string) {
    let reply = null;
    const attempt = async () => {
      if (programs[host].killed) return true;
      const response = await fetch(`${urlOf(host)}/actors/${key}`, { method });
      const body = await response.json();
      assert.ok(response.status < 500, body.error);
      reply = body;
      return true;
    };
    await eventually(`${method} ${key} at ${host}`, ttlMsOf(victim) + hangTimeoutMs, attempt, 500);
    return reply;
  }

  // Each name is new, and is used twice.
  let isChurning = true;
  t.after(() => (isChurning = false));
  const rounds = new Map<number, number>();
  const churn = Promise.all(
    [victim, ...survivors].map(async (host) => {
      for (let round = 1; isChurning && !t.signal.aborted && !programs[host].killed; round++) {
        const key = `churn-${host}-${round}`;
        const first = await send(host, "PUT", key);
        await send(host, "DELETE", key);
        const second = await send(host, "PUT", key);
        if (second !== null) assert.ok(second.token > first.token, key);
        await send(host, "DELETE", key);
        rounds.set(host, round);
        await sleep(100);
      }
    }),
  );
  const untilChurned = (hosts: readonly number[]) => {
    const before = new Map(rounds);
    const hasChurned = () => hosts.every((host) => rounds.get(host) > (before.get(host) ?? 0));
    return Promise.race([churn, eventually("each host has churned", hangTimeoutMs, hasChurned)]);
  };
  await untilChurned([victim, ...survivors]);

  const keys = Array.from({ length: actorCount }, (_, at) => `big-${at}`);
  const oldTokens = new Map<string, number>();
  await inParallel(keys, async (key) => oldTokens.set(key, (await send(victim, "PUT", key)).token));
  const held = [...(await reserved("actor/big-")).values()];
  assert.equal(held.filter(({ value }) => value === `dc-${victim}`).length, actorCount);
  const leases = new Set(held.map(({ lease }) => lease));
  if (actorCount >= 20_000) assert.ok(leases.size > 1, "the host has taken another lease");

  programs[victim].kill("SIGKILL");
  await once(programs[victim], "exit");
  const killedMs = performance.now();
  const heirs = new Map();
  await inParallel(keys, async (key, at) => {
    const racers = survivors.filter((_, index) => index !== at % survivors.length);
    const [heir, other] = await Promise.all(racers.map((host) => send(host, "PUT", key)));
    assert.deepEqual(other, heir, "both reach the same actor");
    assert.ok(heir.token > oldTokens.get(key), `${key}: ${oldTokens.get(key)}, then ${heir.token}`);
    assert.equal(await addCalls(urlOf(0), key, oldTokens.get(key), 1), null, `${key} is fenced`);
    heirs.set(key, heir);
  });
  const takeoverMs = Math.round(performance.now() - killedMs);
  await untilChurned(survivors);
  isChurning = false;
  await churn;

  // A host serves its own actors without asking Epoxy, so a second owner would show here.
  await inParallel(keys, async (key) => {
    for (const host of survivors) assert.deepEqual(await send(host, "GET", key), heirs.get(key));
  });
  const owners = await reserved("actor/big-");
  for (const key of keys)
    assert.equal(owners.get(`actor/${key}`)?.value, heirs.get(key).datacenter);
  await eventually("the killed host has no key left", hangTimeoutMs, async () =>
    [...(await reserved("actor/churn-")).values()].every(({ value }) => value !== `dc-${victim}`),
  );
  const shares = survivors.map(
    (host) => [...heirs.values()].filter(({ datacenter }) => datacenter === `dc-${host}`).length,
  );
  t.diagnostic(
    `${actorCount} actors of ${leases.size} leases had new owners (${shares}) ${takeoverMs} ms after the kill, with a TTL of ${ttlMsOf(victim)} ms; rounds of churn: ${[...rounds.values()]}`,
  );
});
