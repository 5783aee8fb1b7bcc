/** The store of a command that has no config file: `doctor` and `restore`. */
import { readSettingsFile } from "../server/settings/read-file.ts";
import { createSecretVariables } from "../server/settings/secret-variables.ts";
import { readStore, type StoreSettings } from "../server/settings/store.ts";
import { UsageError } from "./exit.ts";
import { io } from "./io.ts";
import { note } from "./output.ts";

export type StoreOptions = {
  readonly store?: string;
  readonly redis?: string;
  readonly failover?: string;
};

/**
 * Reads the flags and the environment as a server does, but an empty flag counts as unset. `store`
 * is null if no URL is given.
 *
 * @throws UsageError if the only URL is in a file that cannot be read
 */
export function storeOption({ store, redis, failover }: StoreOptions): {
  readonly store: StoreSettings | null;
  readonly problems: readonly string[];
} {
  const flags = {
    store: store || undefined,
    redis: redis || undefined,
    failover: failover || undefined,
  };
  const problems: string[] = [];
  const warnings: string[] = [];
  const secrets = createSecretVariables(io().env, readSettingsFile, problems);
  const found = readStore(
    { flags, environment: io().env, file: {}, secrets },
    { problems, warnings },
  );
  if (found === null && problems.length > 0) throw new UsageError(problems.join("; "));
  for (const warning of warnings) note(`epoxy: ${warning}`);
  return { store: found, problems };
}
