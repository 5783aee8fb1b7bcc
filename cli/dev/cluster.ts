/**
 * Runs a whole local cluster: starts it, keeps it up, adds and kills datacenters, stops it.
 * `epoxy dev`, the demo and tests use it.
 */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CommandError } from "../exit.ts";
import { bringUp, untilRecovered } from "./bring-up.ts";
import { writeCertificates } from "./certificates.ts";
import { CrashLoop, type CrashLoops, detectCrashLoops } from "./crash-loops.ts";
import { createDatacenter, type Datacenter, type DatacenterParts } from "./datacenter.ts";
import { type Invocation, invocationOf } from "./invocation.ts";
import { addAll, untilResponds, untilSettled, type Waiting } from "./join.ts";
import {
  type DatacenterPlace,
  host,
  type Layout,
  layOutDatacenter,
  layoutOf,
  peerUrl,
  portsOf,
  portsOfDatacenter,
} from "./layout.ts";
import { lastProblems } from "./logs.ts";
import type { PostgresSettings } from "./postgres-files.ts";
import {
  findPrograms,
  findStoreProgram,
  type ProcessKind,
  type Programs,
  portIsTaken,
  temporalSpec,
} from "./processes.ts";
import { type DevState, openFolder, sizeOfFolder, type Wanted, writeState } from "./state.ts";
import { type StoreKind, storesOf } from "./stores.ts";
import { type Died, type Supervised, supervise, type Watching } from "./supervised.ts";
import { temporalProgramFor } from "./temporal-program.ts";
import { type ClusterView, describeCluster } from "./view.ts";
import { delaysOfAdded, nextRegion, oneWayMs, type Region } from "./wan.ts";
import { createWatchdog, type Watchdog } from "./watchdog.ts";

export type ClusterEvents = {
  /** The progress of a datacenter, in words. Number 0 is Temporal. */
  readonly onProgress?: Say;
  readonly onRestarted?: (event: {
    readonly datacenter: number;
    readonly process: ProcessKind;
    readonly pid: number;
  }) => void;
  readonly onWarning?: (text: string) => void;
  readonly onDied?: (died: Died) => void;
};
export type Say = Waiting["say"];
export type ClusterOptions = Wanted & {
  readonly regions?: readonly Region[] | null;
  readonly restart: boolean;
  /** Runs a Consul gateway for each datacenter. */
  readonly consul?: boolean;
  /**
   * The datacenters send to the relay ports of their places. The caller must forward what arrives
   * there.
   */
  readonly relayed?: boolean;
  /** These override the settings of each PostgreSQL. */
  readonly postgresSettings?: PostgresSettings;
  /**
   * The URL of an external database for a datacenter's servers and worker. Its local database still
   * starts, and stays empty.
   */
  readonly externalStore?: (place: DatacenterPlace) => string;
  /** The secret with which the datacenters sign their messages. Default: none. */
  readonly peerSecret?: string;
  /** The script that servers and workers run. Default: the one of this package. */
  readonly epoxy?: string;
  readonly signal?: AbortSignal;
  /** For the commands that error messages suggest. */
  readonly invocation?: Invocation;
};

export type LocalCluster = {
  readonly folder: string;
  /** The value of `--port`, from which all ports are computed. */
  readonly port: number;
  /** The datacenters with which this run began. */
  readonly layout: Layout;
  readonly watchdog: Watchdog;
  /** All datacenters, including those added since the start. */
  datacenters(): readonly Datacenter[];
  /** The region of each datacenter; null without `--wan`. */
  regions(): readonly Region[] | null;
  /** The object that `epoxy dev --json` prints first. */
  describe(): Promise<ClusterView>;
  /**
   * Starts the processes of one more datacenter, and records it in the folder. It waits as
   * `joining` until it is added to the cluster.
   *
   * @param store default: that of the last datacenter
   */
  startAnother(region?: Region, say?: Say, store?: StoreKind): Promise<DatacenterPlace>;
  /**
   * Makes a running datacenter a voter, through the API of the member `via`. Resolves when it
   * votes.
   */
  admit(place: DatacenterPlace, via: DatacenterPlace, say: Say): Promise<void>;
  /**
   * Starts the processes of a datacenter that are down. Resolves when it responds, or with
   * `untilReady` when it serves.
   */
  startDatacenter(number: number, untilReady: boolean, say: Say): Promise<void>;
  /** Ends all processes of a datacenter by `kill -9`, including its database. They stay down. */
  killDatacenter(number: number): Promise<void>;
  reviveDatacenter(number: number): Promise<void>;
  /**
   * The processes of a datacenter, to stop and start each of them.
   * @throws RangeError if there is no such datacenter
   */
  partsOf(number: number): DatacenterParts;
  readonly temporal: Supervised;
  /**
   * Stops gateways, workers and servers, Temporal and the databases, in that order. `keepFolder`
   * keeps a temporary folder.
   */
  stop(options?: { readonly keepFolder: boolean }): Promise<void>;
};

/** The state that the functions of this file share. */
type Run = {
  readonly options: ClusterOptions;
  readonly events: ClusterEvents;
  readonly programs: Programs;
  readonly layout: Layout;
  readonly watchdog: Watchdog;
  readonly crashLoops: CrashLoops;
  readonly stopping: AbortController;
  readonly all: Datacenter[];
  state: DevState;
  regions: readonly Region[] | null;
  temporal: Supervised | null;
};

/**
 * Only guards against a hang, since a busy machine may take minutes. A process that cannot start is
 * detected much earlier.
 */
const startMs = { base: 180_000, perDatacenter: 15_000 };
/** Ports may stay in use for a moment after `kill -9` has ended their processes. */
const portsFreeMs = 3_000;
/** A process that ends this often before the cluster is up counts as broken. */
const deathsAtStartMax = 3;
const portMax = 65_535;

/**
 * Resolves once all voters vote and are ready.
 *
 * @throws UsageError, CommandError. No process and no temporary folder is left then
 */
export async function startCluster(
  options: ClusterOptions,
  events: ClusterEvents = {},
): Promise<LocalCluster> {
  const found = findPrograms(sizeOfFolder(options).stores ?? ["redis"]);
  const { folder, state } = openFolder(options);
  const run: Run = {
    options,
    events,
    programs: options.epoxy === undefined ? found : { ...found, epoxy: options.epoxy },
    layout: layoutOf(
      { ...state, consul: options.consul },
      folder,
      options.relayed,
      state.added?.length,
    ),
    watchdog: createWatchdog(),
    crashLoops: detectCrashLoops(options.restart ? deathsAtStartMax : 1),
    stopping: new AbortController(),
    all: [],
    state,
    regions: options.regions ?? null,
    temporal: null,
  };
  if (options.data === undefined) run.watchdog.add(folder);
  options.signal?.addEventListener(
    "abort",
    () => run.stopping.abort(new CommandError("the cluster is shutting down")),
    { once: true },
  );
  try {
    return handleOf(run, await start(run));
  } catch (error) {
    await stop(run);
    throw options.signal?.aborted === true
      ? new CommandError("stopped before the cluster was up")
      : error;
  }
}

/** @returns Temporal's process */
async function start(run: Run): Promise<Supervised> {
  const { layout, options } = run;
  const invocation = options.invocation ?? invocationOf("dev");
  for (const place of layout.datacenters) findStoreProgram(place);
  // The ports of an existing cluster are part of its members' addresses.
  const otherPorts = run.state.formed
    ? ""
    : `, or choose other ports: ${invocation.withOptions("--port N")}`;
  await claimPorts(portsOf(layout), otherPorts);
  options.signal?.throwIfAborted();
  // Written only now: if a port was in use, there is no cluster that a later start could continue.
  writeState(layout.folder, run.state);
  const tlsFolder = layout.datacenters[0]?.tlsFolder ?? null;
  if (tlsFolder !== null) await writeCertificates(tlsFolder, [host, "localhost"]);

  const preferred = run.programs.temporal;
  const program =
    options.data === undefined
      ? preferred
      : temporalProgramFor(layout.folder, preferred, (text) => run.events.onWarning?.(text));
  const temporal = supervise(
    temporalSpec({ ...run.programs, temporal: program }, layout),
    watching(run, 0, "temporal"),
  );
  run.temporal = temporal;
  const peerUrls = layout.datacenters.map(peerUrl);
  for (const place of layout.datacenters)
    launch(run, place, run.regions && oneWayMs(run.regions, peerUrls, place.number - 1));
  try {
    await starting(run, null, run.events.onProgress, async (waiting) => {
      await bringUp(run.all, layout, run.state.formed, waiting);
      save(run, { formed: true });
      await Promise.all(run.all.map((each) => each.startGateway(waiting)));
    });
  } catch (error) {
    throw error instanceof CommandError ? withLogs(error, run, invocation) : error;
  }
  return temporal;
}

/**
 * Adds the relevant log lines to the error of a failed start, because a temporary folder is deleted
 * next.
 */
function withLogs(
  error: CommandError,
  { layout, options }: Run,
  invocation: Invocation,
): CommandError {
  const logs = join(layout.folder, "logs");
  const lines = error instanceof CrashLoop ? "" : lastProblems(logs);
  const toKeep =
    invocation.command === "dev"
      ? `\nTo keep the full logs, run: ${invocation.withOptions("--data DIR")}`
      : "";
  const more = options.data === undefined ? toKeep : `\nThe logs are in ${logs}`;
  return new CommandError(`${error.message}${lines}${more}`, error.exitCode, { cause: error });
}

function handleOf(run: Run, temporal: Supervised): LocalCluster {
  const { layout, all } = run;
  const find = (number: number) => all.find((each) => each.place.number === number);
  const get = (number: number): Datacenter => {
    const found = find(number);
    if (found === undefined) throw new RangeError(`there is no datacenter ${number}`);
    return found;
  };
  return {
    folder: layout.folder,
    port: run.state.port,
    layout,
    watchdog: run.watchdog,
    datacenters: () => all,
    regions: () => run.regions,
    describe: () => describeCluster(layout, all, temporal.pid()),
    startAnother: (region, say, store) => startAnother(run, region, say, store),
    admit: (place, via, say) =>
      starting(run, place.number, say, async (waiting) => {
        await addAll(via, [place], waiting);
        await untilSettled(place, "active", [place.name], waiting);
        await get(place.number).startGateway(waiting);
      }),
    startDatacenter: (number, untilReady, say) =>
      startDatacenter(run, get(number), untilReady, say),
    killDatacenter: async (number) => find(number)?.kill(),
    async reviveDatacenter(number) {
      const waiting = waitingFor(1, run.stopping.signal);
      await find(number)?.revive(waiting);
      await find(number)?.startGateway(waiting);
    },
    partsOf: (number) => get(number).parts(),
    temporal,
    stop: (options) => stop(run, options?.keepFolder),
  };
}

async function startAnother(
  run: Run,
  wanted: Region | undefined,
  say: Say | undefined,
  store: StoreKind | undefined,
): Promise<DatacenterPlace> {
  const { all, layout, options } = run;
  const stores =
    store === undefined ? {} : { stores: [...storesOf(run.state.stores, all.length), store] };
  const place = layOutDatacenter(
    all.length + 1,
    true,
    { ...run.state, ...stores, consul: options.consul },
    layout.folder,
    options.relayed,
  );
  if (place.workerPort > portMax)
    throw new CommandError(`${place.name} would need port ${place.workerPort}: use a lower --port`);
  await claimPorts(portsOfDatacenter(place));
  run.stopping.signal.throwIfAborted();
  const regions = run.regions && [...run.regions, wanted ?? nextRegion(run.regions)];
  const added = launch(
    run,
    place,
    regions && delaysOfAdded(regions, [...all.map((each) => each.place), place].map(peerUrl)),
  );
  try {
    await starting(run, place.number, say, async (waiting) => {
      await added.startNodes(waiting);
      await untilResponds(place, waiting);
    });
    // Recorded before it can become a member, so that a restart never leaves out a voter.
    save(run, {
      ...stores,
      added: [...(run.state.added ?? []), { region: regions?.at(-1) ?? null }],
    });
  } catch (error) {
    await added.stop();
    all.splice(all.indexOf(added), 1);
    throw error;
  }
  run.regions = regions;
  return place;
}

async function startDatacenter(
  run: Run,
  datacenter: Datacenter,
  untilReady: boolean,
  say: Say,
): Promise<void> {
  const { place } = datacenter;
  const wasStopped = datacenter.isStopped();
  if (wasStopped) await claimPorts(portsOfDatacenter(place));
  try {
    await starting(run, place.number, say, async (waiting) => {
      waiting.say(place.number, "starts");
      await datacenter.revive(waiting);
      await untilResponds(place, waiting);
      if (untilReady) await untilRecovered(place, waiting);
      await datacenter.startGateway(waiting);
    });
  } catch (error) {
    if (wasStopped && error instanceof CrashLoop) await datacenter.stop();
    throw error;
  }
}

async function stop(
  { stopping, all, temporal, watchdog, layout, options }: Run,
  keepFolder = false,
): Promise<void> {
  stopping.abort(new CommandError("the cluster is shutting down"));
  // A gateway needs a quorum to respond to its blocked queries.
  await Promise.all(all.map((each) => each.stopGateway()));
  await Promise.all(all.map((each) => each.stopNodes()));
  await temporal?.stop();
  await Promise.all(all.map((each) => each.stopStore()));
  // Retries, because a child of Redis that rewrites the log may outlive it for a moment.
  if (options.data === undefined && !keepFolder)
    await rm(layout.folder, { recursive: true, force: true, maxRetries: 10 });
  watchdog.end();
}

/** Creates a datacenter, which starts its database. */
function launch(run: Run, place: DatacenterPlace, wan: Record<string, number> | null): Datacenter {
  const { programs, layout } = run;
  const watch = (kind: ProcessKind) => watching(run, place.number, kind);
  const store = {
    postgresSettings: run.options.postgresSettings,
    externalStore: run.options.externalStore?.(place),
  };
  const { peerSecret } = run.options;
  const places = () => run.all.map((each) => each.place);
  const datacenter = createDatacenter({
    programs,
    layout,
    place,
    wan,
    isFormed: () => run.state.formed,
    peerSecret,
    places,
    watch,
    ...store,
  });
  run.all.push(datacenter);
  return datacenter;
}

function watching(
  { watchdog, options, events, crashLoops }: Run,
  datacenter: number,
  process: ProcessKind,
): Watching {
  return {
    watchdog,
    restart: options.restart,
    onDied(died) {
      events.onDied?.(died);
      crashLoops.record(datacenter, died);
    },
    onRestarted: (pid) => events.onRestarted?.({ datacenter, process, pid }),
  };
}

/**
 * Runs the steps of a start. They fail at the timeout, on a crash loop or when the cluster stops.
 * @param datacenter null for all
 */
function starting(
  run: Run,
  datacenter: number | null,
  say: Say | undefined,
  steps: (waiting: Waiting) => Promise<void>,
): Promise<void> {
  return run.crashLoops.during(datacenter, (crashed) =>
    steps(
      waitingFor(
        datacenter === null ? run.all.length : 1,
        AbortSignal.any([run.stopping.signal, crashed]),
        say,
      ),
    ),
  );
}

function waitingFor(datacenters: number, signal: AbortSignal, say: Say = () => undefined): Waiting {
  return {
    deadlineMs: performance.now() + startMs.base + startMs.perDatacenter * datacenters,
    signal,
    say,
  };
}

function save(run: Run, changes: Partial<DevState>): void {
  const state = { ...run.state, ...changes };
  writeState(run.layout.folder, state);
  run.state = state;
}

/** @throws CommandError with the port and its purpose, if it is in use */
async function claimPorts(ports: ReadonlyMap<number, string>, advice = ""): Promise<void> {
  const deadlineMs = performance.now() + portsFreeMs;
  for (const [port, what] of ports) {
    while (await portIsTaken(port)) {
      if (performance.now() > deadlineMs) {
        throw new CommandError(
          `port ${port} (${what}) is in use: stop the process that listens there${advice}`,
        );
      }
      await sleep(100);
    }
  }
}
