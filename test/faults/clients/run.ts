/** One run: the three clients work at once, while their first datacenter has fault after fault. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createRng } from "../../../sim/random.ts";
import { untilServing } from "../../support/api.ts";
import { freeBase } from "../../support/cluster.ts";
import { eventually, hangTimeoutMs, scaled, until } from "../../support/wait.ts";
import { startTortureCluster, type TortureCluster } from "../torture/cluster.ts";
import { wrongInLogs } from "../torture/logs.ts";
import { verify } from "../torture/verdict.ts";
import {
  buildDrivers,
  type Driver,
  type Ending,
  type Handle,
  type Language,
  languages,
  unlessFailed,
} from "./driver.ts";
import {
  type ClientProxy,
  faults,
  heal,
  isNotGet,
  isWrite,
  type Requests,
  startProxy,
} from "./faults.ts";
import { adminApi, type Issuer, startIssuer } from "./identities.ts";
import { recordList } from "./lists.ts";
import { type LockObserver, observeLocks } from "./locks.ts";
import { type Recipes, startRecipes } from "./recipes.ts";
import { checkHoldings, checkOrder, checkWatch } from "./verdict.ts";
import {
  acquire,
  COUNTER,
  type Contender,
  createSteps,
  createTurn,
  type History,
  REGISTERS,
  record,
  repeat,
} from "./workload.ts";

export type FaultName = keyof typeof faults;
export type Plan = {
  readonly seed: string;
  readonly faults: readonly FaultName[];
  /** A fault lasts at least this long, and until every client has made progress in spite of it. */
  readonly faultMs: number;
  /** How many endpoints a client has, from 2 to 4. */
  readonly endpoints: number;
  /** A checkout of the previous release, whose clients then take the shared locks too. */
  readonly released?: string;
};
export type Row = {
  readonly fault: FaultName;
  readonly language: Language;
  readonly writePauseMs: number;
  readonly watchPauseMs: number;
  readonly isLockKept: boolean;
  /** From when the datacenter serves again. null: the client did not fail back. */
  readonly failBackMs: number | null;
};
export type Report = {
  readonly rows: Row[];
  readonly violations: string[];
  readonly history: History;
  readonly contenders: readonly Contender[];
  readonly locks: LockObserver;
  readonly recipes: Recipes;
};

type Client = {
  readonly driver: Driver;
  readonly proxy: ClientProxy;
  /** It is held throughout. */
  readonly lock: Handle;
  /** A second client, which cannot fail over, so that the history has failed writes too. */
  readonly pinned: Driver;
  readonly pinnedProxy: ClientProxy;
};
type Run = Report & {
  readonly cluster: TortureCluster;
  readonly issuer: Issuer;
  readonly clients: readonly Client[];
};

/** Written at a healthy datacenter, so that a watch always has something to yield. */
const TICK = "watched/tick";

export async function runClients(t: Ending, plan: Plan): Promise<Report> {
  const rng = createRng(`clients ${plan.seed}`);
  const start = await buildDrivers();
  const startReleased = plan.released === undefined ? null : await buildDrivers(plan.released);
  // The servers of another build may not know identities.
  const issuer = await startIssuer(t);
  const cluster = await startTortureCluster(3, { learners: 1, configured: true });
  t.after(() => cluster.end());
  await issuer.require(cluster);
  const token = { tokenFile: issuer.tokenFile };
  const others = rng.shuffle([2, 3, 4].slice(0, plan.endpoints - 1)).map((n) => cluster.api(n).url);
  const guarded = { applied: 0, refused: 0 };
  const history: History = { operations: [], holdings: [], gaveUp: [], guarded };
  const port = await freeBase();
  const clients = await Promise.all(
    languages.map(async (language, i) => {
      const proxy = await startProxy(t, cluster.api(1).url, port + 2 * i);
      const pinnedProxy = await startProxy(t, cluster.api(1).url, port + 2 * i + 1);
      const driver = start(t, language, { ...token, endpoints: [proxy.url, ...others] });
      const pinned = start(t, language, {
        ...token,
        endpoints: [pinnedProxy.url],
        timeoutMs: scaled(2_000),
      });
      await record(history, driver, { op: "put", key: REGISTERS[i], value: language });
      await record(history, driver, { op: "add", key: COUNTER, delta: i + 1 });
      const lock = await driver.call({ op: "lock", key: `kept/${language}` });
      return { driver, proxy, lock, pinned, pinnedProxy };
    }),
  );
  const contenders: Contender[] = [];
  for (const { driver, pinned, pinnedProxy } of clients) {
    const { language } = driver;
    const add = (kind: string, by: Driver, options: Omit<Contender, "name" | "driver">) =>
      contenders.push({ name: `${language} ${kind}`, driver: by, ...options });
    add("default", driver, { ordered: false });
    add("ordered", driver, { ordered: true });
    add("semaphore", driver, { limit: 2 });
    add("impatient", driver, { mayGiveUp: true });
    add("impatient and pinned", pinned, { mayGiveUp: true });
    // The requests at the other proxy show whether today's client fails back.
    const old = startReleased?.(t, language, { ...token, endpoints: [pinnedProxy.url, ...others] });
    if (old) add("released plain", old, { ordered: false, isReleased: true });
    if (old) add("released ordered", old, { ordered: true, isReleased: true });
  }
  const violations: string[] = [];
  const fail = (error: Error) => void violations.push(error.message);
  const locks = await observeLocks(t, cluster, fail);
  const reader = start(t, "Go", { ...token, endpoints: [cluster.api(3).url] });
  const recipes = await startRecipes(clients, reader);
  const report = { history, contenders, locks, recipes, rows: [], violations };
  const run: Run = { ...report, cluster, issuer, clients };

  const stop = new AbortController();
  t.after(() => stop.abort());
  const atLearner = languages.map((language) =>
    start(t, language, { ...token, endpoints: [cluster.api(4).url], timeoutMs: scaled(2_000) }),
  );
  const listedAtLearner = new Set<Driver>();
  const steps = [
    ...clients
      .flatMap(({ driver, pinned }) => [driver, pinned])
      .map((by) => () => recordList(history, by)),
    ...atLearner.map((driver) => async () => {
      if (await recordList(history, driver)) listedAtLearner.add(driver);
    }),
    () => adminApi(cluster, 3).put(TICK, `${performance.now()}`),
    ...clients.flatMap(({ driver }) => Object.values(createSteps(history, driver))),
    ...clients.map(({ pinned }) => createSteps(history, pinned).useRegister),
    ...contenders.map((each) => createTurn(history, each)),
    ...recipes.steps,
  ];
  let running = steps.length;
  for (const [i, step] of steps.entries())
    void repeat(step, rng.fork(`${i}`), stop.signal)
      .catch(fail)
      .then(() => running--);
  try {
    for (const fault of rng.shuffle(plan.faults)) await runFault(run, fault, plan.faultMs);
    await Promise.all(
      clients.map(({ pinned }, i) => pauseHolder(run, pinned, clients[(i + 1) % 3].driver)),
    );
    for (const { name, mayGiveUp } of contenders)
      await until(`${name} ${mayGiveUp ? "gives up" : "holds a shared lock"}`, () =>
        mayGiveUp
          ? history.gaveUp.includes(name)
          : history.holdings.some(({ holder }) => holder === name),
      );
    await until(
      "each client lists at the learner",
      () => listedAtLearner.size === atLearner.length,
    );
    await until("a lock is handed over", () => locks.handOvers() > 0);
    await until("checks apply and fail", () => guarded.applied > 0 && guarded.refused > 0);
  } catch (error) {
    fail(error as Error);
  }
  stop.abort();
  await until("the last calls return", () => running === 0).catch(fail);
  // The clients still run, so a lease that one has failed to give up would be renewed for ever.
  await eventually("the shared locks have no holder and no waiter", hangTimeoutMs, async () => {
    assert.deepEqual(await locks.keys(), []);
    return true;
  }).catch(fail);
  await recipes.check().then((found) => violations.push(...found), fail);
  for (const { driver } of clients) {
    for (const key of [...REGISTERS, COUNTER])
      if ((await record(history, driver, { op: "get", key })) === null)
        run.violations.push(`${driver.language} could not read ${key} at the end`);
  }
  run.violations.push(
    ...cluster.died.map(({ name, how }) => `${name} crashed (${how})`),
    ...wrongInLogs(cluster),
    ...checkHoldings(history.holdings),
    ...checkOrder(history.holdings, locks.queuedMs),
    ...verify(history.operations).violations,
  );
  return run;
}

async function runFault(run: Run, fault: FaultName, faultMs: number): Promise<void> {
  const { cluster, clients, history } = run;
  const proxies = clients.flatMap(({ proxy, pinnedProxy }) => [proxy, pinnedProxy]);
  const violation = ({ driver }: Client, what: string) =>
    void run.violations.push(`${fault}, ${driver.language}: ${what}`);
  /** Waits for each client, and returns the times, with null where the condition never held. */
  const untilEach = (what: string, holds: (client: Client, i: number) => boolean) =>
    Promise.all(
      clients.map((client, i) =>
        until(what, () => holds(client, i)).then(
          () => performance.now(),
          (error) => violation(client, error.message) ?? null,
        ),
      ),
    );
  const untilArrive = (what: string, requests: Requests) => {
    const before = clients.map(({ proxy }) => proxy.seen.length);
    return untilEach(
      what,
      ({ proxy }, i) => proxy.seen.slice(before[i]).filter(requests).length >= 3,
    );
  };
  const addsOf = ({ driver }: Client) =>
    history.operations.filter(
      ({ client, op, status }) => client === driver.language && op === "add" && status === "ok",
    );

  // An open watch does not fail back, so each fault needs new ones.
  const watches = await Promise.all(clients.map(watchAtFirst));
  const untilProgress = (when: string) => {
    const sinceMs = performance.now();
    return Promise.all([
      untilEach(`a write succeeds ${when}`, (client) =>
        addsOf(client).some(({ startNs }) => Number(startNs) / 1e6 > sinceMs),
      ),
      untilEach(`the watch yields a change ${when}`, (_, i) =>
        watches[i].events.some(({ key, value }) => key === TICK && Number(value) > sinceMs),
      ),
    ]);
  };
  await untilProgress("before the fault");

  const fromMs = performance.now();
  await faults[fault](cluster, proxies);
  const isDamage = fault.endsWith("responses");
  const failure = ["stopped", "partitioned"].includes(fault) ? "fail" : "info";
  const before = history.operations.length;
  await Promise.all([
    sleep(faultMs),
    // No server has the new key when the clients fail over.
    run.issuer.rotateKey(),
    untilEach(`a write of the pinned client has the status ${failure}`, ({ pinned }) =>
      history.operations
        .slice(before)
        .some(
          ({ client, op, status }) =>
            client === pinned.language && op !== "get" && status === failure,
        ),
    ),
    untilProgress("during the fault"),
    // The clients of the previous release may starve.
    ...run.contenders
      .filter(({ isReleased, mayGiveUp }) => !isReleased && !mayGiveUp)
      .map(({ name }) =>
        until(`${fault}: ${name} gets a lock during the fault`, () =>
          history.holdings.some(({ holder, calledMs }) => holder === name && calledMs > fromMs),
        ).catch((error) => run.violations.push(error.message)),
      ),
    isDamage && untilArrive("calls meet the fault", isNotGet),
  ]);
  if (isDamage) {
    // A client leaves again after its first lost response, which may always be that of a read.
    await faults[fault](cluster, proxies, isWrite);
    await untilArrive("writes meet the fault", isWrite);
  }
  await heal(cluster, proxies);
  await untilServing(adminApi(cluster, 1));
  const healedMs = performance.now();
  const backMs = await untilArrive("writes return to the first datacenter", isWrite);
  await untilProgress("after the fault");

  const toMs = performance.now();
  const longestPause = (timesMs: number[]) => {
    const all = [fromMs, ...timesMs.filter((ms) => fromMs < ms && ms < toMs), toMs];
    return Math.max(...all.slice(1).map((ms, i) => ms - all[i]));
  };
  for (const [i, client] of clients.entries()) {
    const { events, release } = watches[i];
    await release();
    for (const what of checkWatch(events)) violation(client, what);
    const isLockKept = (await client.lock.isValid()) && client.lock.events.length === 0;
    if (!isLockKept) violation(client, "the lock is lost");
    run.rows.push({
      fault,
      language: client.driver.language,
      writePauseMs: longestPause(addsOf(client).map(({ endNs }) => Number(endNs) / 1e6)),
      watchPauseMs: longestPause(events.filter(({ key }) => key === TICK).map(({ atMs }) => atMs)),
      isLockKept,
      failBackMs: backMs[i] === null ? null : backMs[i] - healedMs,
    });
  }
}

/** Opens watches until one is at the first datacenter, which a slow attempt may have demoted. */
async function watchAtFirst({ driver, proxy }: Client): Promise<Handle> {
  let watch!: Handle;
  await until(`${driver.language} watches the first datacenter`, async () => {
    await watch?.release();
    const before = proxy.seen.length;
    watch = await driver.call({ op: "watch", key: "watched/" });
    await until(`the watch of ${driver.language} opens`, () => watch.events.length > 0);
    return proxy.seen.slice(before).some((name) => /^GET \/v1\/watch.*watched/.test(name));
  });
  return watch;
}

/** Pauses a holder until its lease has expired, and a client in another language has the lock. */
async function pauseHolder(
  { history, violations }: Run,
  holder: Driver,
  successor: Driver,
): Promise<void> {
  const request = { op: "lock", key: `paused/${holder.language}` };
  const held = await acquire(history, holder, request);
  holder.signal("SIGSTOP");
  await acquire(history, successor, request);
  // This is the first thing that the holder reads when it resumes.
  const isValid = held.isValid();
  holder.signal("SIGCONT");
  if (await isValid) violations.push(`the lock of ${holder.language} is valid after its pause`);
  if (await held.putGuarded("guarded/paused").catch(unlessFailed))
    violations.push(`the check of ${holder.language} holds after its pause`);
  await until(`${holder.language} signals the loss of its lock`, () => held.events.length > 0);
}
