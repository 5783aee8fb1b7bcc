/**
 * Takes slow backups during the faults of a run, and restores one into a new cluster. I24: a backup
 * is a consistent snapshot, and no version that its source had assigned is reused.
 * TOMBSTONES step 10.
 */
import { crc32 } from "node:zlib";
import { type Origin, restoreKeys } from "../proposals/backup/restore.ts";
import { type BackupEntry, takeBackup } from "../proposals/backup/take.ts";
import { EpoxyError } from "../protocol/errors.ts";
import { isEnded } from "../protocol/leases.ts";
import type { CommandResult, Key, KeyState, LeaseId, LeaseState } from "../protocol/types.ts";
import { sameBytes } from "../protocol/value.ts";
import { recordName } from "../store/keys.ts";
import { createMemoryDisk, openMemoryStore } from "../store/memory.ts";
import { createCluster } from "./cluster.ts";
import { type Process, running } from "./datacenter.ts";
import type { Ledger, Mirror } from "./invariants/ledger.ts";
import type { Rng } from "./random.ts";
import { short } from "./trace.ts";
import { createWorld, pause, runUntil, violate, type World, within } from "./world.ts";

/**
 * `versions`: the highest version of each key at the source when the backup began, including keys
 * whose tombstones were purged.
 */
export type Backup = Origin & {
  readonly entries: readonly BackupEntry[];
  readonly versions: ReadonlyMap<string, number>;
};

const TIMEOUT_MS = 5_000;
const AGAIN_MS = 500;

/**
 * Takes backups one after another until the faults end.
 * @returns a getter for the last complete backup
 */
export function startBackups(world: World, ledger: Ledger): () => Backup | null {
  const rng = world.rng.fork("backups");
  let last: Backup | null = null;
  const repeat = async () => {
    while (ledger.calmSinceMs === null) {
      await pause(world, AGAIN_MS + 4_000 * rng.next());
      const mirror = rng.pick([...ledger.mirrors.values()]);
      const [process] = running(mirror.datacenter);
      if (process?.replica.report().status === "active")
        last = (await take(world, rng, { process, mirror })) ?? last;
    }
  };
  void repeat();
  return () => last;
}

/** Returns null if the process crashed or rejected the backup. */
async function take(
  world: World,
  rng: Rng,
  { process, mirror }: { process: Process; mirror: Mirror },
): Promise<Backup | null> {
  const { purgesTombstones: purges } = process.replica.report();
  const versions = new Map(mirror.versions);
  for (const [key, { version }] of mirror.keys) versions.set(key, version);
  const moments = new Set([describe(mirror.keys)]);
  mirror.onKeys = () => moments.add(describe(mirror.keys));
  const pages = takeBackup(process.store, purges, world.limits);
  const restMs = rng.pick([0, 100, 1_000]);
  const entries: BackupEntry[] = [];
  try {
    for (;;) {
      const page = await within(world, TIMEOUT_MS, pages.next());
      if (page === null) return null;
      if (page.done === true) {
        const found = describe(new Map(entries.map(([key, state]) => [key, state])));
        if (!moments.has(found))
          violate(
            world,
            "I24",
            `datacenter ${mirror.datacenter.number} never had the keys of its backup: ${found}`,
          );
        const [key] =
          entries.find(
            ([, { lease }, ttlMs]) => lease !== undefined && ttlMs === 0 && hasLease(mirror, lease),
          ) ?? [];
        if (key !== undefined)
          violate(
            world,
            "I24",
            `the backup says that the lease of ${key} has ended, and its source has the lease`,
          );
        world.coverage.count(
          "backup",
          moments.size > 1 ? "taken while keys changed" : "taken at rest",
        );
        return { entries, versions, restores: 0, floor: purges ? page.value.floor : null };
      }
      entries.push(...page.value);
      await pause(world, restMs * rng.next());
    }
  } catch (error) {
    if (!(error instanceof EpoxyError))
      violate(world, "crash", `a backup got ${error instanceof Error ? error.stack : error}`);
    return null;
  } finally {
    mirror.onKeys = () => {};
  }
}

function hasLease({ datacenter }: Mirror, lease: LeaseId): boolean {
  const name = recordName("lease", lease);
  const bytes = datacenter.disk.records.get(name);
  return (
    bytes !== undefined &&
    !isEnded(datacenter.codec.decode({ kind: "lease", name }, bytes).record as LeaseState)
  );
}

/** Ignores tombstones, because a backup keeps those that are purged while it is taken. */
function describe(keys: ReadonlyMap<string, KeyState>): string {
  const present = [...keys].filter(([key, { value }]) => key !== "" && value !== null);
  return present
    .map(
      ([key, { value, version, lease }]) =>
        `${key} ${version} ${lease ?? ""} ${crc32(value as Uint8Array)}`,
    )
    .sort()
    .join();
}

/**
 * Restores the backup in a separate world, then reads and writes every key there. Violations are
 * reported to `world`.
 */
export async function verifyRestore(world: World, backup: Backup): Promise<void> {
  const next = {
    ...createWorld(world.rng.fork("restore").id()),
    limits: world.limits,
    formats: world.formats,
  };
  const isOver = await runUntil(
    next,
    restoreAndWrite(next, backup).then(() => true),
  );
  if (isOver === null) violate(next, "I19", "it never ends");
  if (next.violation !== null)
    violate(world, next.violation.invariant, `after a restore: ${next.violation.message}`);
  world.coverage.count("backup", (backup.floor ?? 0) > 0 ? "restored with a floor" : "restored");
}

async function restoreAndWrite(world: World, backup: Backup): Promise<void> {
  const disk = createMemoryDisk();
  const { limits, formats } = world;
  const store = openMemoryStore({
    limits,
    formats,
    disk,
    processId: "restore",
    later: (ms, run) => void world.schedule.after(ms, run),
  });
  await restoreKeys(entriesOf(backup), {
    store,
    place: "the new storage",
    incarnation: world.rng.id(),
    onProgress: () => {},
  });
  const watch = { datacenterOpened() {}, onRequest() {}, onReply() {} };
  const cluster = createCluster(world, {
    replicas: 1,
    servers: 1,
    worker: false,
    encodes: true,
    speedup: 1,
    bandwidths: [null],
    watch,
    firstDisk: disk,
  });
  if (!(await cluster.form())) return violate(world, "I19", "the cluster did not form");
  const [{ replica }] = cluster.datacenters.flatMap((datacenter) => running(datacenter)) as [
    Process,
  ];
  const last = new Map(backup.entries.map((entry) => [entry[0], entry]));
  const keys = [...new Set([...last.keys(), ...backup.versions.keys()])].filter(
    (key) => key !== "",
  ) as Key[];
  if (keys.length === 0) return;
  const commands = keys.flatMap((key) => [
    { kind: "get", key } as const,
    { kind: "set", key, value: new Uint8Array(1) } as const,
  ]);
  const { outcome } = await replica.propose({
    commands,
    idempotencyKey: null,
    timeoutMs: TIMEOUT_MS,
  });
  for (const [i, key] of keys.entries()) {
    const [read, written] = outcome.kind === "results" ? outcome.results.slice(2 * i) : [];
    const given = backup.versions.get(key) ?? 0;
    if (!isRestored(read, last.get(key)))
      violate(world, "I24", `${key} is ${short(read)}, and in the backup ${short(last.get(key))}`);
    if (written?.kind !== "written" || written.version <= given)
      violate(world, "I24", `${key} had version ${given}, and a write returns ${short(written)}`);
  }
}

function isRestored(read: CommandResult | undefined, entry: BackupEntry | undefined): boolean {
  if (read?.kind !== "value" && read?.kind !== "leasedValue") return false;
  if (entry === undefined) return read.version === 0;
  const [, { value, version, lease }, ttlMs] = entry;
  // The new cluster deletes the keys of leases that had expired or were revoked.
  if (lease !== undefined && ttlMs === 0 && read.value === null) return true;
  if (lease !== (read.kind === "leasedValue" ? read.lease : undefined)) return false;
  return read.version === version && sameBytes(value, read.value);
}

async function* entriesOf(backup: Backup): AsyncGenerator<BackupEntry, Origin> {
  yield* backup.entries;
  return backup;
}
