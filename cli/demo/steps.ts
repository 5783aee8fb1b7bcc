/** The steps of the demo. Each checks what it prints, and throws DemoFailure if a check fails. */

import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import type { ReadOptions } from "../../epoxy-client/src/client.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import type { ClusterResponse, ProposalResponse } from "../../epoxy-client/src/core/types.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { apiUrl, host, peerUrl } from "../dev/layout.ts";
import { clusterName, namespace } from "../dev/processes.ts";
import { launcher } from "../package-root.ts";
import {
  addClient,
  check,
  DemoFailure,
  ms,
  percentile,
  type Stage,
  say,
  stageClient,
  title,
} from "./stage.ts";
import { startWriters } from "./writers.ts";

const writesEach = 10;
const readsEach = 10;
const maxAgeMs = 1_000;
const contendedKeys = 200;
const raceLanes = 16;
const joinMs = 90_000;
const pollMs = 100;
const lockTtlSeconds = 5;
const lockMs = 60_000;

/** Every datacenter writes, without a leader. */
export async function writeEverywhere(stage: Stage): Promise<void> {
  title("1. Every datacenter takes writes itself: there is no leader to send them to");
  for (const { number, name } of stage.places) {
    const client = stageClient(stage, number);
    const tookMs: number[] = [];
    const paths: Record<ProposalResponse["path"], number> = { fast: 0, slow: 0, recovered: 0 };
    for (let count = 0; count < writesEach; count++) {
      const key = `hello/${name}/${count}`;
      const value = `from ${name}`;
      const startedMs = performance.now();
      const response = await client.propose([{ kind: "set", key, value }]);
      tookMs.push(performance.now() - startedMs);
      paths[response.path]++;
      stage.acknowledged.set(key, value);
    }
    const slow =
      paths.slow + paths.recovered === 0 ? "" : `, ${paths.slow + paths.recovered} in two`;
    say(
      `   ${name}: ${writesEach} writes, half of them within ${ms(percentile(tookMs, 0.5))}, the slowest ${ms(Math.max(...tookMs))}; ${paths.fast} took one round trip${slow}`,
    );
  }
  const key = "hello/dc-1/0";
  for (const { number, name } of stage.places) {
    check(
      (await stageClient(stage, number).get(key))?.value === "from dc-1",
      `${name} does not read what dc-1 wrote`,
    );
  }
  say(`   And a linearizable read of ${key} gives dc-1's value in all ${stage.places.length}.`);
}

/** All datacenters write the same keys by check-and-set. */
export async function raceForKeys(stage: Stage): Promise<void> {
  title(
    `2. ${contendedKeys} keys, and every datacenter wants each of them: write if absent, all at once`,
  );
  const wins = new Map(stage.places.map(({ number }) => [number, 0]));
  const paths: Record<ProposalResponse["path"], number> = { fast: 0, slow: 0, recovered: 0 };
  let next = 0;
  const lane = async (): Promise<void> => {
    for (let index = next++; index < contendedKeys; index = next++) {
      const key = `seat/${index}`;
      const claims = await Promise.all(
        stage.places.map(async ({ number, name }) => ({
          number,
          name,
          response: await stageClient(stage, number).checkAndSet(
            key,
            { expectOneOf: [null] },
            name,
          ),
        })),
      );
      const winners = claims.filter(({ response }) => response.results[0]?.ok === true);
      check(winners.length === 1, `${key} went to ${winners.length} datacenters instead of one`);
      for (const { response } of claims) paths[response.path]++;
      for (const { number, name } of winners) {
        stage.acknowledged.set(key, name);
        wins.set(number, (wins.get(number) ?? 0) + 1);
      }
      for (const { name, response } of claims) {
        const [result] = response.results;
        if (result?.ok !== false || result.error === "notACounter") continue;
        check(
          result.current === winners[0]?.name,
          `${name} was told that ${key} belongs to ${JSON.stringify(result.current)}`,
        );
      }
    }
  };
  await Promise.all(Array.from({ length: raceLanes }, lane));
  const shares = stage.places.map(({ number, name }) => `${name} ${wins.get(number)}`).join(", ");
  say(
    `   Each key has exactly one winner (${shares}), and the other datacenters got the winner's name.`,
  );
  say(
    `   ${quantity(paths.fast, "claim")} took one round trip, ${paths.slow + paths.recovered} had to be put in order with a second.`,
  );
}

/** Looks up owners by linearizable reads, and by reads with a bounded age. */
export async function readNearby(stage: Stage): Promise<void> {
  title(`3. Who owns a key? With maxAgeMs: ${maxAgeMs}, each region reads its own store`);
  // A datacenter starts to track its freshness with its first such read. After the pause, the bound
  // covers every write of the race.
  await Promise.all(
    stage.places.map(({ number }) => stageClient(stage, number).get("seat/0", { maxAgeMs })),
  );
  await sleep(1.1 * maxAgeMs);
  for (const { number, name } of stage.places) {
    const measure = async (options: ReadOptions) => {
      const tookMs: number[] = [];
      let local = 0;
      for (let index = 0; index < readsEach; index++) {
        const startedMs = performance.now();
        const found = await stageClient(stage, number).get(`seat/${index}`, options);
        tookMs.push(performance.now() - startedMs);
        check(
          found?.value === stage.acknowledged.get(`seat/${index}`),
          `${name} reads the wrong owner of seat/${index}`,
        );
        if (found?.read === "local") local++;
      }
      return { median: ms(percentile(tookMs, 0.5)), local };
    };
    const bounded = await measure({ maxAgeMs });
    const linearizable = await measure({});
    say(
      `   ${name}: ${bounded.median} (${bounded.local} of ${readsEach} reads were local), against ${linearizable.median} for a linearizable read`,
    );
  }
  say(
    "   Each result includes every write that was acknowledged, anywhere, more than a second before.",
  );
}

/** Adds a datacenter, only by a signal to the coordinator workflow. */
export async function addDatacenter(stage: Stage): Promise<void> {
  title("4. A datacenter joins while the others continue to write");
  const writers = startWriters(
    stage,
    stage.places.map(({ number }) => number),
    "while-joining",
  );
  const startedMs = performance.now();
  let addedNumber: number;
  try {
    const place = await stage.cluster.startAnother();
    say(`   ${place.name} runs, empty: ${apiUrl(place)} reports that it is \`joining\`.`);
    await signalCoordinator(stage, "addReplica", {
      name: place.name,
      peerUrl: peerUrl(place),
      apiUrl: apiUrl(place),
    });
    say(
      `   Signal addReplica sent to workflow epoxy/${clusterName}/coordinator, as a person could in Temporal's UI.`,
    );
    addClient(stage, place);
    await untilActive(stage, place.name, startedMs + joinMs);
    stage.places.push(place);
    addedNumber = place.number;
  } finally {
    await stopQuietly(writers.stop);
  }
  const seconds = ((performance.now() - startedMs) / 1_000).toFixed(1);
  const written = await writers.stop();
  check(written.acknowledged > 0, "no write was acknowledged while the datacenter joined");
  say(
    `   It votes after ${seconds} s. Meanwhile ${quantity(written.acknowledged, "write was", "writes were")} acknowledged; the longest wait between two was ${ms(written.longestGapMs)}.`,
  );
  const client = stageClient(stage, addedNumber);
  check(
    (await client.get("seat/0", { read: "local" }))?.value === stage.acknowledged.get("seat/0"),
    "the new datacenter lacks what was written before it came",
  );
  const startMs = performance.now();
  await client.put("hello/newcomer", "also from here");
  stage.acknowledged.set("hello/newcomer", "also from here");
  say(
    `   It holds all that was written before it came, and takes writes itself (${ms(performance.now() - startMs)}).`,
  );
}

/**
 * Sends the request to the coordinator as a signal instead of over HTTP. A signal has no response.
 */
async function signalCoordinator(stage: Stage, name: string, argument: object): Promise<void> {
  const { Client, Connection } = await import("@temporalio/client");
  const { channelArgs } = await import("../../server/temporal/connection.ts");
  const connection = await Connection.connect({
    address: `${host}:${stage.cluster.layout.temporalPort}`,
    channelArgs,
  });
  try {
    await new Client({ connection, namespace }).workflow
      .getHandle(`epoxy/${clusterName}/coordinator`)
      .signal(name, argument);
  } finally {
    await connection.close();
  }
}

async function untilActive(stage: Stage, name: string, deadlineMs: number): Promise<void> {
  let said = "";
  for (;;) {
    const cluster = await readCluster(stage);
    const status = cluster?.replicas.find((each) => each.name === name)?.status ?? null;
    const text = status === null ? "" : `${name} is ${status} (epoch ${cluster?.epoch})`;
    if (text !== "" && text !== said) say(`   ${text}`);
    said = text;
    if (status === "active") return;
    if (performance.now() > deadlineMs) {
      const detail = cluster?.reconfiguration?.detail;
      throw new DemoFailure(
        `${name} does not vote after ${joinMs / 1_000} s${detail ? `: ${detail}` : ""}`,
      );
    }
    stage.signal.throwIfAborted();
    await sleep(pollMs);
  }
}

async function readCluster(stage: Stage): Promise<ClusterResponse | null> {
  try {
    return await stageClient(stage, 1).cluster();
  } catch (error) {
    if (error instanceof RequestError) return null;
    throw error;
  }
}

/** Ends a whole datacenter by `kill -9`, including its Redis, and starts it again. */
export async function loseAndHeal(stage: Stage): Promise<void> {
  title("5. A datacenter is lost: kill -9 of its servers, its worker and its Redis");
  const victim = stage.places[1];
  if (victim === undefined) throw new DemoFailure("there is no second datacenter");
  const others = stage.places
    .map(({ number }) => number)
    .filter((number) => number !== victim.number);
  const writers = startWriters(stage, others, "while-lost");
  try {
    await sleep(1_000);
    const before = writers.count();
    await stage.cluster.killDatacenter(victim.number);
    say(`   ${victim.name} is down. The others continue without any action.`);
    await sleep(4_000);
    const since = writers.count() - before;
    check(since > 0, "no write was acknowledged while a minority was down");
    say(`   ${quantity(since, "write was", "writes were")} acknowledged in the 4 s since.`);
    await stage.cluster.reviveDatacenter(victim.number);
    const startedMs = performance.now();
    await untilReady(stage, victim.number);
    say(
      `   ${victim.name} is back, with what its Redis had promised, and ready after ${((performance.now() - startedMs) / 1_000).toFixed(1)} s.`,
    );
  } finally {
    await stopQuietly(writers.stop);
  }
  const written = await writers.stop();
  say(
    `   In all: ${written.acknowledged} acknowledged, ${written.refused} refused, ${written.unknown} of unknown outcome; the longest wait between two was ${ms(written.longestGapMs)}.`,
  );
  const key = `back/${victim.name}`;
  await stageClient(stage, victim.number).put(key, "written by the one that was lost");
  stage.acknowledged.set(key, "written by the one that was lost");
}

async function untilReady(stage: Stage, number: number): Promise<void> {
  const deadlineMs = performance.now() + 60_000;
  for (;;) {
    stage.signal.throwIfAborted();
    try {
      await stageClient(stage, number).raw("/readyz");
      return;
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      if (performance.now() > deadlineMs)
        throw new DemoFailure(`datacenter ${number} is not ready after 60 s: ${error.message}`);
      await sleep(pollMs);
    }
  }
}

/** Ends the holder of a lock by `kill -9`, so that it cannot give the lock back. */
export async function passLock(stage: Stage): Promise<void> {
  title("6. A lock passes to another datacenter when its holder is killed");
  const [here, there] = stage.places;
  if (here === undefined || there === undefined)
    throw new DemoFailure("there is no second datacenter");
  const client = stageClient(stage, there.number);
  const signal = AbortSignal.any([stage.signal, AbortSignal.timeout(lockMs)]);
  const command = [
    "lock",
    "report",
    "--ttl",
    `${lockTtlSeconds}`,
    "--api",
    apiUrl(here),
    "--",
    "cat",
  ];
  const holder = spawn(process.execPath, [launcher, ...command], {
    stdio: ["pipe", "ignore", "ignore"],
  });
  try {
    let isHeld = false;
    for await (const value of client.leader("report", { signal })) {
      isHeld = value !== null;
      if (isHeld) break;
    }
    check(isHeld, `\`epoxy lock\` did not get the lock in ${lockMs / 1_000} s`);
    say(
      `   \`epoxy lock report\` holds it in ${here.name}, with a lease of ${lockTtlSeconds} s that it renews.`,
    );
    holder.kill("SIGKILL");
    const startedMs = performance.now();
    const token = await client.lock("report", { signal }, (held) => held.token);
    const seconds = ((performance.now() - startedMs) / 1_000).toFixed(1);
    say(
      `   kill -9. ${there.name} waits for the lock, and has it after ${seconds} s, with a newer fencing token: ${token}.`,
    );
  } finally {
    holder.kill("SIGKILL");
    // The command under the lock reads until here.
    holder.stdin.end();
  }
}

/** Reads every acknowledged write at every datacenter. */
export async function verifyAll(stage: Stage): Promise<void> {
  title("7. Are all acknowledged writes there?");
  const expected = [...stage.acknowledged];
  for (const { number, name } of stage.places) {
    const client = stageClient(stage, number);
    // These reads are ordered by consensus, so they see every write that was acknowledged before.
    const found = new Map<string, unknown>();
    for (let from = 0; from < expected.length; from += 200) {
      const keys = expected.slice(from, from + 200).map(([key]) => key);
      const response = await client.propose(keys.map((key) => ({ kind: "get" as const, key })));
      response.results.forEach(
        (result, index) => void (result.ok && found.set(keys[index] as string, result.value)),
      );
    }
    const lost = expected.filter(([key, value]) => found.get(key) !== value);
    check(
      lost.length === 0,
      `${name} lacks ${quantity(lost.length, "acknowledged write")}, ${lost[0]?.[0]} among them`,
    );
    say(`   ${name}: all ${expected.length} acknowledged writes are there.`);
  }
}

/** Stops the writers and ignores their errors. If the step failed, they only follow from that. */
async function stopQuietly(stop: () => Promise<unknown>): Promise<void> {
  await stop().catch(() => undefined);
}
