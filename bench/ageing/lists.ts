/** A list of ten keys behind tombstones, paired with a list of ten keys behind none. */
import { storeUrl } from "../../cli/dev/layout.ts";
import { storeTitles } from "../../cli/dev/stores.ts";
import { CommandError } from "../../cli/exit.ts";
import { table } from "../../cli/output.ts";
import type { DatabaseStore } from "../../proposals/store/database.ts";
import { FIRST_FORMAT } from "../../protocol/format.ts";
import { openStore } from "../../server/store/open.ts";
import { formatNumber } from "../paired/report.ts";
import { keyOf, writeKeys } from "../write-keys.ts";
import {
  cpuMsPerCall,
  DELETED_PREFIX,
  LIVE_KEYS,
  type Measured,
  TIMEOUT_MS,
  vacuum,
} from "./cluster.ts";

const BATCH_KEYS = 1_000;
const noLog = { debug() {}, info() {}, warn() {}, error() {} };

export async function measureLists(measured: Measured, counts: readonly number[]): Promise<void> {
  const { scope, first, client, native } = measured;
  const options = {
    url: storeUrl(first),
    processId: "bench",
    log: noLog,
    cacheEntriesMax: BATCH_KEYS,
    commandTimeoutMs: TIMEOUT_MS,
  };
  const store = await scope.acquire(openStore(options), (opened) => opened.close());
  await writeKeys(client, "none/open-", 0, LIVE_KEYS);
  const listMs = (prefix: string): Promise<number> =>
    cpuMsPerCall(measured, async () => {
      const { entries } = JSON.parse((await native("GET", `/v1/kv?prefix=${prefix}`)).text) as {
        entries: unknown[];
      };
      if (entries.length !== LIVE_KEYS)
        throw new CommandError(
          `the first page of ${prefix} has ${entries.length} of its ${LIVE_KEYS} keys`,
        );
    });
  const rows: string[][] = [];
  let written = 0;
  for (const count of [0, ...counts].sort((a, b) => a - b)) {
    await writeTombstones(store, written, count);
    written = count;
    await vacuum(measured);
    // The warm-up also outlasts most of the database's background work.
    await listMs("none/");
    const behindMs = await listMs("jobs/");
    const noneMs = await listMs("none/");
    rows.push([
      formatNumber(count),
      ...[behindMs, noneMs, behindMs / noneMs].map((figure) => figure.toFixed(2)),
    ]);
  }
  console.log(
    table(
      [
        `tombstones on ${storeTitles[first.store]}`,
        "behind them, CPU ms",
        "behind none, CPU ms",
        "ratio",
      ],
      rows,
      true,
    ),
  );
}

async function writeTombstones(store: DatabaseStore, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += BATCH_KEYS)
    await store.transact((tx) => {
      const ids = Array.from({ length: Math.min(BATCH_KEYS, to - first) }, (_, i) =>
        keyOf(DELETED_PREFIX, first + i),
      );
      tx.need(() => ids.map((id) => ({ kind: "value", id })));
      for (const id of ids) tx.put({ kind: "value", id, record: { value: null, version: 2 } });
    });
  // Otherwise the server would do this during the measurements.
  if (store.database === "Redis")
    while (await store.buildLiveIndex(FIRST_FORMAT.tombstoneIndex, BATCH_KEYS)) {}
  while (await store.moveNames(BATCH_KEYS)) {}
}
