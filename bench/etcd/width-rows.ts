/** What each row of the part `width` measures. A row that is added here is run and reported. */
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { cpuSecondsOf } from "../../cli/bench/process-usage.ts";
import { CommandError } from "../../cli/exit.ts";
import { peaksDuring } from "../capacity/peaks.ts";
import type { Candidate } from "./candidate.ts";
import type { Cluster } from "./cluster.ts";
import type { Length, Measured } from "./load.ts";
import { contended, onMachine, type Workload } from "./workloads.ts";

/** A request to go/command.go. */
export type Command = {
  readonly argv: readonly string[];
  /** Its variables, as NAME=VALUE. */
  readonly env?: readonly string[];
  /** The file for its standard output. */
  readonly output: string;
  /** Where another client writes one key again and again while the command runs. */
  readonly beside?: { readonly store: Cluster["store"]; readonly endpoint: string | undefined };
};
/** The times of the other client's writes are 0 without `beside`. */
export type CommandUse = Readonly<
  Record<"cpuMs" | "elapsedMs" | "peakMiB" | "writeP50Ms" | "longestWriteMs", number>
>;

/** A store under test, with the programs that call it. */
export type Subject = {
  readonly candidate: Candidate;
  /** `epoxy` or `etcdctl`, and the command that imports a file, each for the first member. */
  readonly cli: readonly string[];
  readonly importer: readonly string[];
  /** null for etcd, and if no row needs it. */
  readonly python: { readonly program: string; readonly sources: string } | null;
  readonly keys: number;
  readonly seconds: number;
  /** For the files that the commands read and write. */
  readonly folder: string;
  runCommand(command: Command): Promise<CommandUse>;
  runLoad(workload: Workload, length: Length): Promise<Measured>;
};
export type Figures = Readonly<Record<string, number>>;
export type WidthRow = {
  /** Its name in `--rows` and in the JSON file. */
  readonly id: string;
  readonly title: string;
  /** The title and the decimal places of each figure. */
  readonly figures: Readonly<Record<string, readonly [string, number]>>;
  measure(subject: Subject): Promise<Figures>;
};
/** A call on all keys. `run` throws if the call fails or its output is incomplete. */
type BulkCall = {
  readonly id: string;
  run(subject: Subject, options: Pick<Command, "beside">): Promise<Figures>;
};

/** Keys have 16 bytes and values 64. */
const loadedPrefix = "initial/";
const value = "v".repeat(64);
const getsPerRound = 10;
/** For each second of `--seconds`. */
const perSecond = { events: 100, pythonCalls: 50, watchedWrites: 1_500 };
const pythonCalls = fileURLToPath(new URL("python_calls.py", import.meta.url));
let imports = 0;

const keyOf = (prefix: string, index: number) => prefix + index.toString(16).padStart(8, "0");
const outputOf = ({ folder }: Subject) => join(folder, "output");
const isEtcd = ({ candidate }: Subject) => candidate.cluster.store === "etcd";

/** The clusters' children count too, because PostgreSQL has one for each connection. */
function clusterCpuMs({ candidate }: Subject): number {
  return 1_000 * (cpuSecondsOf([], candidate.cluster.pids().store) ?? Number.NaN);
}

async function measureCommand(
  subject: Subject,
  argv: readonly string[],
  options: Pick<Command, "beside">,
): Promise<Figures> {
  const servers = subject.candidate.cluster.serverPids().map((pid) => ({ pid: () => pid }));
  let figures: Figures = {};
  const peaks = await peaksDuring({ servers }, async () => {
    const beforeMs = clusterCpuMs(subject);
    const use = await subject.runCommand({ argv, output: outputOf(subject), ...options });
    const membersCpuMs = clusterCpuMs(subject) - beforeMs;
    figures = { ...use, membersCpuMs, allCpuMs: use.cpuMs + membersCpuMs };
  });
  return { ...figures, serverMiB: peaks.get("servers") ?? Number.NaN };
}

function checkHasValues(file: string, keys: number): void {
  const { size } = statSync(file);
  if (size < keys * value.length)
    throw new CommandError(`a command wrote ${size} bytes, which is too few for ${keys} keys`);
}

async function countKeys(
  subject: Subject,
  prefix: string,
  options: Pick<Command, "beside">,
): Promise<Figures> {
  const args = isEtcd(subject) ? ["get", "--prefix", "--write-out=fields"] : ["list"];
  const argv = [...subject.cli, ...args, prefix, "--count-only"];
  const figures = await measureCommand(subject, argv, options);
  const printed = readFileSync(outputOf(subject), "utf8");
  if (!new RegExp(`^("Count" : )?${subject.keys}$`, "m").test(printed))
    throw new CommandError(`the count of ${subject.keys} keys under ${prefix} is: ${printed}`);
  return figures;
}

/** Writes the subject's number of keys. By default they are those that the other rows read. */
export async function importKeys(
  subject: Subject,
  prefix = loadedPrefix,
  options: Pick<Command, "beside"> = {},
): Promise<Figures> {
  const { keys, folder, importer } = subject;
  const lines = [
    { epoxyExport: 1, takenAt: new Date().toISOString() },
    ...Array.from({ length: keys }, (_, index) => ({ key: keyOf(prefix, index), value })),
    { end: { keys, stale: false } },
  ];
  const file = join(folder, "keys.jsonl");
  writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
  const figures = await measureCommand(subject, [...importer, file], options);
  await countKeys(subject, prefix, {});
  return figures;
}

function listing(id: "list" | "export", etcdFormat: string): BulkCall {
  return {
    id,
    async run(subject, options) {
      const args = isEtcd(subject) ? ["get", "--prefix", `--write-out=${etcdFormat}`] : [id];
      const argv = [...subject.cli, ...args, loadedPrefix];
      const figures = await measureCommand(subject, argv, options);
      checkHasValues(outputOf(subject), subject.keys);
      return figures;
    },
  };
}

const readingCalls: readonly BulkCall[] = [
  { id: "count", run: (subject, options) => countKeys(subject, loadedPrefix, options) },
  listing("list", "simple"),
  listing("export", "json"),
  {
    id: "backup",
    async run(subject, options) {
      const file = join(subject.folder, `${subject.candidate.id}.backup`);
      const args = isEtcd(subject) ? ["snapshot", "save"] : ["backup"];
      const figures = await measureCommand(subject, [...subject.cli, ...args, file], options);
      checkHasValues(file, subject.keys);
      return figures;
    },
  },
];
const importing: BulkCall = {
  id: "import",
  run: (subject, options) =>
    importKeys(subject, `new${String(++imports).padStart(4, "0")}/`, options),
};

/** The other client's writes have a row of their own, because they would add to the CPU time. */
function rowsOf({ id, run }: BulkCall): WidthRow[] {
  return [
    {
      id,
      title: id,
      figures: {
        allCpuMs: ["CPU time of all processes in ms", 0],
        membersCpuMs: ["CPU time of all members in ms", 0],
        cpuMs: ["CPU time of the command in ms", 0],
        elapsedMs: ["elapsed time in ms", 0],
        peakMiB: ["peak memory of the command in MiB", 0],
        serverMiB: ["peak memory of a server in MiB", 0],
      },
      measure: (subject) => run(subject, {}),
    },
    {
      id: `${id}-delay`,
      title: `another client's write during the ${id}`,
      figures: { writeP50Ms: ["p50 in ms", 1], longestWriteMs: ["the longest in ms", 0] },
      measure(subject) {
        const { store, endpoints } = subject.candidate.cluster;
        return run(subject, { beside: { store, endpoint: endpoints[0] } });
      },
    },
  ];
}

const get: WidthRow = {
  id: "get",
  title: "get",
  figures: { cpuMs: ["CPU time of the command in ms", 0] },
  async measure(subject) {
    const argv = [...subject.cli, "get", keyOf(loadedPrefix, 0)];
    let totalMs = 0;
    for (let done = 0; done < getsPerRound; done++)
      totalMs += (await subject.runCommand({ argv, output: outputOf(subject) })).cpuMs;
    checkHasValues(outputOf(subject), 1);
    return { cpuMs: totalMs / getsPerRound };
  },
};

const event: WidthRow = {
  id: "event",
  title: `an event after its write's response, ${perSecond.events} writes a second`,
  figures: { p50Ms: ["p50 in ms", 2], p99Ms: ["p99 in ms", 2] },
  async measure({ runLoad, seconds }) {
    const { p50Ms, p99Ms } = await runLoad(
      { ...onMachine.single, operation: "event", intervalMs: 1_000 / perSecond.events },
      { count: Math.ceil(perSecond.events * seconds) },
    );
    return { p50Ms, p99Ms };
  },
};

const python: WidthRow = {
  id: "python",
  title: "a call in Python, the client's CPU time in ms",
  figures: {
    putMs: ["put", 2],
    getMs: ["get", 2],
    oneTaskMs: ["put with asyncio", 2],
    manyTasksMs: ["put with asyncio, 64 tasks", 2],
  },
  async measure(subject) {
    if (subject.python === null) return {};
    const calls = Math.ceil(perSecond.pythonCalls * subject.seconds);
    const [endpoint = ""] = subject.candidate.cluster.endpoints;
    await subject.runCommand({
      // -B leaves no compiled files in the checkout.
      argv: [subject.python.program, "-B", pythonCalls, endpoint, String(calls)],
      env: [`PYTHONPATH=${subject.python.sources}`],
      output: outputOf(subject),
    });
    return JSON.parse(readFileSync(outputOf(subject), "utf8")) as Figures;
  },
};

const lock: WidthRow = {
  id: "lock",
  title: `one ordered lock, ${contended.clients(3)} waiters that hold it for ${contended.holdMs} ms`,
  figures: { rate: ["turns a second", 1] },
  async measure({ runLoad, seconds }) {
    const measured = await runLoad(contended, { rampSeconds: seconds / 5, seconds });
    return { rate: measured.requests / measured.seconds };
  },
};

const watched: WidthRow = {
  id: "watched",
  title: "writes, 64 clients and a watcher at each server",
  figures: { rate: ["requests a second", 0], membersCpuMs: ["CPU time of all members in ms", 3] },
  async measure(subject) {
    const beforeMs = clusterCpuMs(subject);
    const { requests, seconds } = await subject.runLoad(
      { ...onMachine.writes64, operation: "watched-write" },
      { count: Math.ceil(perSecond.watchedWrites * subject.seconds) },
    );
    return {
      rate: requests / seconds,
      membersCpuMs: (clusterCpuMs(subject) - beforeMs) / requests,
    };
  },
};

/** In the order of their rounds. A backup has all keys, so the rows that add some are last. */
export const widthStages = {
  reads: [get, ...readingCalls.flatMap(rowsOf)],
  writes: [event, python, lock, watched],
  imports: rowsOf(importing),
} as const satisfies Record<string, readonly WidthRow[]>;
export const widthRows: readonly WidthRow[] = Object.values(widthStages).flat();
