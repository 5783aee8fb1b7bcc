/**
 * `npm run faults -- fuzz`: fuzzed peer messages and bad requests against a real cluster, with
 * valid traffic beside them.
 *   --count N      peer messages, half of them forged and half correctly signed; default 10000
 *   --requests N   to the public API; default 1000
 *   --seed N       default: the time          --rate N   of both, a second; default 500
 *   --report FILE  also appends the result to this file, as a line of JSON
 * SIGINT or SIGTERM ends the current phase, and the report counts what was sent. Exits with code 1
 * if a check failed.
 */

import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { cpuSecondsOf, rssMiBOf } from "../../../cli/bench/process-usage.ts";
import { decodeReply } from "../../../protocol/wire/versioned.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { readOptions } from "../../../scripts/options.mjs";
import { Secret } from "../../../server/access/secret.ts";
import { apiAt, bodyOf, NoResponse } from "../../support/api.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { type Random, randomOf } from "../../support/mutations.ts";
import { eventually } from "../../support/wait.ts";
import { forged, forgeries, path, signed, wholeMessages } from "./messages.ts";
import { headerOf, sendPeer } from "./peer-port.ts";
import { badRequest } from "./requests.ts";
import { startTraffic, type Traffic } from "./traffic.ts";

const values = readOptions(import.meta.url, {
  count: { type: "string", default: "10000" },
  requests: { type: "string", default: "1000" },
  seed: { type: "string", default: String(Date.now() % 2 ** 31) },
  rate: { type: "string", default: "500" },
  report: { type: "string" },
});
const seed = whole("seed");
const rate = whole("rate");
const count = whole("count");
const requests = whole("requests");
const secret = new Secret("the secret of the cluster that is fuzzed");
const baselineMs = 15_000;
const rssGrowthMiBMax = 50;
/**
 * Correctly signed messages are sent last and faster, because no valid traffic is being timed then.
 */
const signedFaster = 4;
/** An unmeasured warm-up, because a code path allocates memory once on its first use. */
const warmUp = 2_000;

function whole(name: "seed" | "rate" | "count" | "requests"): number {
  const value = Number(values[name]);
  if (Number.isSafeInteger(value)) return value;
  console.error(`--${name} must be a whole number: ${values[name]}`);
  process.exit(2);
}

const responses = new Map<string, number>();
const wrong = new Set<string>();
let accepted = 0;
let mostRssMiB = 0;
let stopped = false;
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.once(signal, () => {
    stopped = true;
  });
}

/**
 * Preloaded into each process of the cluster. It restores the secret, which `epoxy dev` removes
 * from the environment. It also collects garbage on SIGUSR2, because only retained memory is
 * checked.
 */
const preload = `import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
process.env.EPOXY_PEER_SECRET = process.env.FUZZ_PEER_SECRET;
setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc");
process.on("SIGUSR2", () => collect());`;
const cluster = await startCluster({
  env: {
    FUZZ_PEER_SECRET: secret.reveal(),
    NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}`,
  },
});
try {
  const run = await fuzz(cluster);
  console.log(JSON.stringify(run, null, 1));
  if (values.report !== undefined) appendFileSync(values.report, `${JSON.stringify(run)}\n`);
  reportCounts({ inputs: run.forged + run.signed + run.requests });
  process.exitCode = run.wrong.length === 0 ? 0 : 1;
} finally {
  await cluster.end();
}

async function fuzz({ api, pids, view, log, restarted }: TestCluster) {
  const random = randomOf(seed);
  const [one, two] = view.datacenters;
  const peer = new URL(one?.peer ?? "");
  const header = await headerOf(secret, two?.peer ?? "", peer.href);
  const whole = wholeMessages(header, seed);
  const any = () => whole[random(whole.length)] as Uint8Array;
  const [pid = 0] = pids(1, "server");
  const forge = async () => {
    const how = forgeries[random(forgeries.length)] ?? "unsigned";
    const { status } = await sendPeer(peer, path, forged(how, header, secret, any(), random));
    checkStatus(`forged, ${how}`, status, [400, 401, 403, 413]);
    if (status === 200) accepted++;
  };
  const sign = async () => {
    const { status, body } = await sendPeer(peer, path, signed(header, secret, any(), random));
    checkStatus("rightly signed", status, [200, 400, 403, 413, 503]);
    if (status === 200)
      for (const { kind, ...rest } of decodeReply(2, body, []).replies)
        tally(`reply ${kind}${codeIn(rest)}`);
  };
  const send = () => request(api(1).url, random);

  const traffic = startTraffic([api(1), api(2)]);
  await paced(warmUp, pid, async () => (random(2) === 0 ? forge() : send()));
  await sleep(2_000);
  const takePhase = phasesOf(traffic, pid);
  await sleep(baselineMs);
  const before = takePhase();
  const rssBefore = await heldMiB(pid);
  mostRssMiB = rssBefore;
  const half = Math.floor(count / 2);
  // The garbage collections belong to neither phase, but a request that failed during them counts.
  const between = takePhase();
  const forgedSent = await paced(half, pid, forge);
  const requestsSent = await paced(requests, pid, send);
  const during = takePhase();
  await stateIsTheSame(cluster, traffic);
  checkProcess(pid, "after forged messages and bad requests");
  const signedSent = await paced(count - half, pid, sign, signedFaster * rate);
  await sleep(5_000);
  checkProcess(pid, "after rightly signed messages");
  const rssAfter = await heldMiB(pid);
  if (rssAfter - rssBefore > rssGrowthMiBMax)
    wrong.add(`memory grew from ${rssBefore} to ${rssAfter} MiB`);
  // Latency is only reported: it depends on how much CPU the fuzzer leaves to the cluster.
  const cpuMs = {
    before: before.cpuMs / before.ok,
    during: during.cpuMs / (during.ok + forgedSent + requestsSent),
  };
  if (cpuMs.during > cpuMs.before)
    wrong.add("a fuzzed input took more of the server's CPU time than a good request");
  if (between.failed + during.failed > 0)
    wrong.add(`${between.failed + during.failed} good requests failed`);
  if (accepted > 0) wrong.add(`${accepted} forged messages were accepted`);
  return {
    seed,
    rate,
    forged: forgedSent,
    signed: signedSent,
    requests: requestsSent,
    answers: Object.fromEntries([...responses].sort()),
    forgedAccepted: accepted,
    rssMiB: { before: rssBefore, after: rssAfter, most: mostRssMiB },
    p99Ms: { before: before.p99Ms, during: during.p99Ms },
    cpuMsPerRequest: {
      before: Number(cpuMs.before.toFixed(2)),
      during: Number(cpuMs.during.toFixed(2)),
    },
    wrong: [...wrong],
  };

  function checkProcess(own: number, when: string): void {
    if (pids(1, "server")[0] === own && restarted.length === 0) return;
    const names = restarted
      .map(({ datacenter, process }) => `${process} of ${datacenter}`)
      .join(", ");
    wrong.add(`a process ended ${when} (${names})`);
    for (const { datacenter, process } of restarted)
      console.error(log(`${datacenter}-${process}`, 30));
  }
}

/** Each call of the result ends a phase, and returns its good traffic and the server's CPU time. */
function phasesOf(traffic: Traffic, pid: number) {
  let lastMs = 0;
  const take = () => {
    const startMs = lastMs;
    lastMs = 1_000 * (cpuSecondsOf([pid], []) ?? 0);
    return { ...traffic.take(), cpuMs: lastMs - startMs };
  };
  take();
  return take;
}

async function request(url: string, random: Random): Promise<void> {
  const { method, path: where, headers, body, mayBeGood } = badRequest(random);
  try {
    const { status, text } = await apiAt(url).request(method, where, {
      headers,
      timeoutMs: 10_000,
      ...(body === undefined ? {} : { body }),
    });
    checkStatus(mayBeGood ? "request, bent" : "request, bad", status, [
      ...(mayBeGood ? [200] : []),
      400,
      404,
      405,
      413,
      414,
      415,
      429,
    ]);
    if (
      status >= 400 &&
      typeof (JSON.parse(text) as { error?: { code?: unknown } }).error?.code !== "string"
    )
      wrong.add(`${status} without a code: ${text.slice(0, 200)}`);
  } catch (error) {
    if (!(error instanceof NoResponse)) throw error;
    tally("request, connection closed");
  }
}

/** Sends at this rate, with at most about 200 in flight. Resolves with the number of responses. */
async function paced(
  total: number,
  pid: number,
  one: () => Promise<void>,
  perSecond = rate,
): Promise<number> {
  const everyMs = 20;
  const startMs = performance.now();
  const under = new Set<Promise<void>>();
  let sent = 0;
  let completed = 0;
  while (sent < total && !stopped) {
    const due = Math.min(total, Math.floor(((performance.now() - startMs) / 1000) * perSecond));
    for (; sent < due && under.size < 200; sent++) {
      const going = one()
        .then(() => void completed++)
        .catch((error: unknown) => void wrong.add(`${(error as Error).message}`.slice(0, 200)))
        .finally(() => under.delete(going));
      under.add(going);
    }
    mostRssMiB = Math.max(mostRssMiB, rssMiBOf(pid));
    await sleep(everyMs);
  }
  await Promise.all(under);
  return completed;
}

/** Checks that no fuzzed input was proposed and that the replicas agree. */
async function stateIsTheSame({ api, view }: TestCluster, traffic: Traffic): Promise<void> {
  await traffic.stop();
  const stateOf = async (datacenter: number) => {
    const { entries } = bodyOf<{ entries: { key: string }[] }>(
      await api(datacenter).request("GET", "/v1/kv?read=local&limit=100"),
      200,
    );
    return JSON.stringify(
      entries.filter(({ key }) => !key.startsWith("fuzz/") || key === "fuzz/never"),
    );
  };
  await eventually("all states are the same", 15_000, async () => {
    const states = await Promise.all(view.datacenters.map((_, i) => stateOf(i + 1)));
    return new Set(states).size === 1;
  }).catch((error: unknown) => wrong.add((error as Error).message));
}

function checkStatus(what: string, status: number, statuses: readonly number[]): void {
  tally(`${what}: ${status}`);
  if (!statuses.includes(status)) wrong.add(`${what}: got status ${status}`);
}

function tally(what: string): void {
  responses.set(what, (responses.get(what) ?? 0) + 1);
}

function codeIn(reply: object): string {
  return "code" in reply ? ` ${reply.code}` : "";
}

/** The resident memory after garbage collection. */
async function heldMiB(pid: number): Promise<number> {
  for (let i = 0; i < 3; i++) {
    process.kill(pid, "SIGUSR2");
    await sleep(1_000);
  }
  return rssMiBOf(pid);
}
