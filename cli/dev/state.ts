/** Reads and writes DIR/dev.json, from which a later `epoxy dev` continues the cluster. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { CommandError, UsageError } from "../exit.ts";
import { defaultPort, limits, type Size } from "./layout.ts";
import { isStoreKind, type StoreKind, storesOf, storesText } from "./stores.ts";
import type { Region } from "./wan.ts";

export type Wanted = {
  readonly datacenters?: number;
  readonly learners?: number;
  readonly servers?: number;
  readonly port?: number;
  readonly tls?: boolean;
  /** One store for all datacenters, or one for each voter and learner. */
  readonly stores?: readonly StoreKind[];
  readonly data?: string;
};
export type DevState = Size & {
  /**
   * 2 with PostgreSQL. A release that knows only Redis then refuses the folder, instead of starting
   * an empty Redis in it.
   */
  readonly format: 1 | 2;
  /**
   * Whether all datacenters were members once. From then on, the cluster's own list of members
   * counts.
   */
  readonly formed: boolean;
  /** The last process that used the folder. */
  readonly pid: number;
  /**
   * The datacenters that `epoxy dev add` has added, in order. Absent if there are none. The region
   * is null without --wan.
   */
  readonly added?: readonly { readonly region: Region | null }[];
};

const defaults: Size = { datacenters: 3, learners: 0, servers: 1, port: defaultPort };

/**
 * Opens DIR or makes a new folder.
 * @throws UsageError for a wrong size or another size than the folder's; CommandError if the folder
 *   is in use
 */
export function openFolder(wanted: Wanted): { folder: string; state: DevState } {
  const before = wanted.data === undefined ? null : readState(resolve(wanted.data));
  const size = resolveSize(wanted, before);
  const folder =
    wanted.data === undefined ? mkdtempSync(resolve(tmpdir(), "epoxy-dev-")) : resolve(wanted.data);
  if (before !== null && before.pid !== process.pid && isEpoxyDev(before.pid)) {
    throw new CommandError(
      `${folder} is in use by another epoxy dev (process ${before.pid}): stop that one, or choose another --data folder`,
    );
  }
  mkdirSync(dirname(folder), { recursive: true });
  // Redis writes files that every user of the machine may read. So only the owner may enter a new
  // folder.
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  mkdirSync(join(folder, "logs"), { recursive: true });
  const added = before?.added === undefined ? {} : { added: before.added };
  return {
    folder,
    state: {
      format: before?.format ?? 1,
      ...size,
      formed: before?.formed ?? false,
      pid: process.pid,
      ...added,
    },
  };
}

/**
 * The size of the cluster that would be started in this folder.
 * @throws UsageError, CommandError
 */
export function sizeOfFolder(wanted: Wanted): Size & Required<Pick<DevState, "added">> {
  const before = wanted.data === undefined ? null : readState(resolve(wanted.data));
  return { ...resolveSize(wanted, before), added: before?.added ?? [] };
}

export function writeState(folder: string, state: DevState): void {
  const file = join(folder, "dev.json");
  const format = state.stores?.includes("postgres") ? 2 : 1;
  writeFileSync(`${file}.new`, `${JSON.stringify({ ...state, format }, null, 2)}\n`);
  renameSync(`${file}.new`, file);
}

function readState(folder: string): DevState | null {
  const file = join(folder, "dev.json");
  if (!existsSync(file)) return null;
  try {
    const state = JSON.parse(readFileSync(file, "utf8")) as DevState;
    if ((state.format === 1 || state.format === 2) && (state.stores ?? []).every(isStoreKind))
      return state;
  } catch {
    // A file that cannot be read is handled like one of another version.
  }
  throw new CommandError(
    `${file} was not written by this version of epoxy dev: choose another --data folder`,
  );
}

/** @throws UsageError */
export function resolveSize(wanted: Wanted, before: Size | null): Size {
  const base = before ?? defaults;
  const size: Size = {
    datacenters: wanted.datacenters ?? base.datacenters,
    learners: wanted.learners ?? base.learners,
    servers: wanted.servers ?? base.servers,
    port: wanted.port ?? base.port,
    ...(base.tls === true || wanted.tls === true ? { tls: true } : {}),
  };
  if (before !== null && size.tls !== before.tls)
    throw new UsageError(
      "that folder holds a cluster without TLS: leave --tls out, or choose another --data folder",
    );
  for (const [name, value, fixed] of [
    ["--datacenters", size.datacenters, before?.datacenters],
    ["--learners", size.learners, before?.learners],
    ["--port", size.port, before?.port],
  ] as const) {
    if (fixed !== undefined && value !== fixed)
      throw new UsageError(
        `that folder holds a cluster with ${name} ${fixed}: leave ${name} out, or choose another --data folder`,
      );
  }
  const last = size.port + 10 * (size.datacenters + size.learners) + 9;
  if (last > 65_535)
    throw new UsageError(
      `--port ${size.port} is too high: the last datacenter would need port ${last}`,
    );
  if (size.servers > limits.servers) throw new UsageError(`--servers is at most ${limits.servers}`);
  const stores = chooseStores(wanted.stores, before, size.datacenters + size.learners);
  return stores === undefined ? size : { ...size, stores };
}

/** @throws UsageError */
function chooseStores(wanted: Size["stores"], before: Size | null, count: number): Size["stores"] {
  if (wanted !== undefined && wanted.length !== 1 && wanted.length !== count)
    throw new UsageError(
      `--store names ${wanted.length} stores, but the number of datacenters is ${count}: give one store, or one for each`,
    );
  if (before === null) return wanted;
  const fixed = storesText(storesOf(before.stores, count));
  if (wanted !== undefined && storesText(wanted) !== fixed)
    throw new UsageError(
      `that folder holds a cluster with --store ${fixed}: leave --store out, or choose another --data folder`,
    );
  return before.stores;
}

/** Whether this process is an `epoxy dev`. Another program may have the process id by now. */
function isEpoxyDev(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch {
    return false;
  }
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
    // `npm start` and `npm run dev` run it inside their own script.
    if (words.some((word) => word.endsWith("scripts/start.mjs"))) return true;
    return (
      words.some((word) => word.includes("epoxy")) &&
      words.some((word) => word === "dev" || word === "demo")
    );
  } catch {
    return process.platform !== "linux";
  }
}
