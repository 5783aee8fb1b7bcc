/** A replica's durable state in PostgreSQL 15 or newer, or in Citus. Decision 28 has the design. */

import { randomBytes } from "node:crypto";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import type { Backend } from "../backend.ts";
import type { DatabaseStore, DatabaseStoreOptions } from "../database.ts";
import { createChecksumCodec } from "../record-codec.ts";
import { createStore } from "../transaction.ts";
import { checkWarnings, findOldestSnapshot, readHead } from "./checks.ts";
import { type BatchWriter, createBatchWriter } from "./commit.ts";
import { sampleContents } from "./contents.ts";
import { type Link, openLink } from "./link.ts";
import { createLiveIndexBuilder } from "./live-index.ts";
import { lostRows } from "./lost-rows.ts";
import { backendReads, headReads, tombstoneIndex } from "./reads.ts";
import type { Read } from "./session.ts";
import { type PostgresAddress, parsePostgresUrl } from "./url.ts";
import { countKeys, createSpaceReader, readUsage, tableBytes } from "./usage.ts";

/**
 * The row `head` stays locked until a commit is durable, so a second batch in flight would only
 * wait. Batches grow instead.
 */
const GROUP_COMMIT = { batchesInFlightMax: 1, batchTransactionsMax: 512 } as const;
/**
 * Far below PostgreSQL's limit of 1 GB, because Citus sends values to its data nodes as text of up
 * to five times their size.
 */
const CALL_BYTES_MAX = 64 * 1024 * 1024;

/**
 * @throws EpoxyError notReady when PostgreSQL cannot be used within `connectMs`, badRequest when
 *   its URL is not valid
 */
export async function openPostgresStore(options: DatabaseStoreOptions): Promise<DatabaseStore> {
  const { limits = defaultLimits, formats = defaultFormats } = options;
  const { currentUrl = () => options.url } = options;
  const address: PostgresAddress = {
    ...parsePostgresUrl(options.url),
    // Read for each connection, which thus gets the current credentials.
    get server() {
      return parsePostgresUrl(currentUrl()).server;
    },
  };
  const link = await openLink(address, `${options.processId}:${randomBytes(8).toString("hex")}`, {
    ...options,
    limits,
  });
  const backend = postgresBackend(link, options);
  const store = createStore(backend, {
    ...options,
    ...GROUP_COMMIT,
    counter: link.history.counter,
    limits,
    codec: createChecksumCodec({ limits, formats }),
    // Runs after this turn of the event loop, so that everything from one read of the network goes
    // in one batch.
    defer: (run) => void setImmediate(run),
    later: options.later ?? ((ms, run) => void setTimeout(run, ms)),
  });
  const liveIndex = createLiveIndexBuilder(link, address, options.log);
  let snapshotAge = 0;
  return {
    ...store,
    buildLiveIndex: async () => liveIndex.step(),
    close: () => store.close().finally(liveIndex.close),
    reachable: () => link.session() !== null,
    whyUnusable: link.whyUnusable,
    checkDurability: link.checkDurability,
    checkCapacity: async () => backend.whyFull(),
    checkWarnings: () =>
      link.use(async ({ query, dialect }) => {
        const snapshot = await findOldestSnapshot(query, dialect);
        snapshotAge = snapshot.age;
        return checkWarnings(query, dialect, {
          snapshot,
          failover: address.failover,
          head: await readHead(query, dialect),
        });
      }),
    oldestSnapshotAge: () => snapshotAge,
    usage: () => link.use(({ query, dialect }) => readUsage(query, dialect)),
    sampleContents: () => link.use(({ query, dialect }) => sampleContents(query, dialect)),
    countKeys: () => link.use(({ query, dialect }) => countKeys(query, dialect)),
  };
}

export function postgresBackend(link: Link, options: DatabaseStoreOptions): Backend & BatchWriter {
  const {
    changesMax = fixedLimits.changesKept,
    changesBytesMax = fixedLimits.changesBytesKept,
    resendMs = 5_000,
  } = options;
  const { callBytesMax = CALL_BYTES_MAX, capacityBytes = null } = options;
  const read: Read = (name, values) => link.use((session) => session.read(name, values));
  const scan: Read = (name, values) => link.use((session) => session.scan(name, values));
  const hasLiveIndex = (): boolean => link.session()?.hasLiveIndex === true;
  return {
    database: "PostgreSQL",
    processId: link.history.processId,
    session: () => link.session()?.number ?? null,
    ...createBatchWriter(link, {
      changesMax,
      changesBytesMax,
      capacityBytes,
      resendMs,
      callBytesMax,
    }),
    ...backendReads(read, hasLiveIndex),
    ...headReads(read),
    ...lostRows(link),
    scans: backendReads(scan, hasLiveIndex),
    tombstones: tombstoneIndex(scan),
    moveNames: async () => false,
    space: createSpaceReader(
      () => link.use(({ query, dialect }) => tableBytes(query, dialect)),
      capacityBytes,
    ),
    close: async () => link.close(),
  };
}
