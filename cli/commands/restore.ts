/**
 * `epoxy restore FILE --store URL`: writes a backup into an empty store, with which a new cluster
 * can start.
 */

import { quantity } from "../../lib/input/quantity.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { RESTORE_BUMP } from "../../protocol/tokens.ts";
import { checkBackup, type Source } from "../../server/backup/read.ts";
import {
  type RestoreOptions,
  restore as restoreInto,
  TOKEN_BASE_MAX,
} from "../../server/backup/restore.ts";
import { type StoreSettings, storeTerms } from "../../server/settings/store.ts";
import { integer } from "../context.ts";
import { exit, UsageError } from "../exit.ts";
import { openSource } from "../input-file.ts";
import { io } from "../io.ts";
import { json, line, note } from "../output.ts";
import { type StoreOptions, storeOption } from "../store-option.ts";
import { createTerminalLine } from "../wait-line.ts";

/**
 * Far more than the changes of one key between a backup and its restore, and far less than the
 * range that tokens leave for versions.
 */
const BUMP_MAX = 2 ** 32;

type Options = StoreOptions & {
  readonly json?: boolean;
  readonly bumpVersions?: string;
  readonly tokensAbove?: string;
};

export async function restore(file: string, options: Options): Promise<void> {
  const { store, problems } = storeOption(options);
  if (store === null)
    throw new UsageError(
      "the store is missing: give --store URL (or EPOXY_STORE, EPOXY_REDIS or REDIS_URL) of an empty one, or --config with a file that names it",
    );
  if (problems.length > 0) throw new EpoxyError("badRequest", problems.join("; "));
  const raise = {
    bumpVersions: integer("--bump-versions", options.bumpVersions ?? String(RESTORE_BUMP), {
      min: 0,
      max: BUMP_MAX,
    }),
    tokensAbove: integer("--tokens-above", options.tokensAbove ?? "0", {
      min: 0,
      max: TOKEN_BASE_MAX,
    }),
  };
  const source = await openSource(file);
  await restoreFrom(source, { file, store, raise, isJson: options.json === true }).finally(() =>
    source.close(),
  );
}

type Given = {
  readonly file: string;
  readonly store: StoreSettings;
  readonly raise: RestoreOptions;
  readonly isJson: boolean;
};

async function restoreFrom(source: Source, { file, store, raise, isJson }: Given): Promise<void> {
  const { head, keys: expected } = await checkBackup(source);
  if (head.incomplete === true)
    note(
      "Warning: this backup is marked as incomplete: it lacks the writes that had not reached its datacenter, and any records that were lost there. Check whether another backup has them before you form the cluster.",
    );
  else if (head.stale === true)
    note(
      `Warning: this backup is marked as stale, and may lack writes that were acknowledged long before ${head.takenAt}. Check whether another backup has newer data before you form the cluster.`,
    );
  const progress = createTerminalLine(!isJson);
  let reported = 0;
  const onProgress = (written: number): void => {
    if (written - reported < 1_000) return;
    reported = written;
    progress.say(`${written} of ${expected} keys`);
  };
  const keys = await restoreInto(source, store.storeUrl, onProgress, raise).finally(progress.done);
  io().exitCode = exit.done;
  if (isJson) return json({ file, ...head, keys });
  line(
    `${quantity(keys, "key")}, deleted ones included, as replica ${head.replica} of cluster ${head.cluster} had them at ${head.takenAt}; the digest fits.`,
  );
  line(
    "The backup lacks writes that this replica had not executed by then, and the idempotency keys of earlier requests.",
  );
  line(
    "It also lacks locks that were taken later: stop their holders, or wait until their leases expire, before the new cluster serves.",
  );
  const { noun, flag } = storeTerms(store);
  line(
    `Now start a datacenter on this ${noun} (epoxy start ${flag} URL …) and the others with empty stores, and form the cluster with epoxy init.`,
  );
}
