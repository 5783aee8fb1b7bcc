/**
 * `epoxy accept-timeline --store URL`: lets a replica continue on a PostgreSQL with a new timeline.
 * It needs no server and no quorum.
 */

import { databaseOf, printableStoreUrl } from "../../server/settings/store.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { CommandError, messageOf, UsageError } from "../exit.ts";
import { json, line } from "../output.ts";
import { storeOption } from "../store-option.ts";

const TIMEOUT_MS = 30_000;

export async function acceptTimeline(options: {
  readonly config?: string;
  readonly store?: string;
  readonly json?: boolean;
}): Promise<void> {
  const { store, problems } = storeOption(options);
  if (store === null)
    throw new UsageError(
      "the store is missing: give --store URL (or EPOXY_STORE) of this datacenter's PostgreSQL, or --config with a file that names it",
    );
  if (problems.length > 0) throw new UsageError(problems.join("; "));
  if (databaseOf(store.storeUrl) !== "PostgreSQL")
    throw new UsageError("only PostgreSQL has timelines, and the store is Redis");
  const postgres = inspectPostgres(store.storeUrl, TIMEOUT_MS);
  const accepted = await postgres.acceptTimelines().catch((error: unknown) => {
    throw new CommandError(
      `PostgreSQL at ${printableStoreUrl(store.storeUrl)} ${messageOf(error)}`,
    );
  });
  if (options.json === true) return json({ accepted });
  if (accepted.length === 0)
    return line("The timeline has not changed, or has been accepted already.");
  for (const { group, from, to } of accepted)
    line(
      `Accepted timeline ${to} in place of ${from}${group === 0 ? "" : ` on the Citus data node of group ${group}`}.`,
    );
  line(
    "The replica votes again once the other voters have found no write missing. Start its servers and workers if they have exited,",
  );
  line("and check with epoxy status.");
}
