/** The store of a command that opens it without a server, such as `doctor` and `restore`. */
import { readSettingsFile } from "../server/settings/read-file.ts";
import { createSecretVariables } from "../server/settings/secret-variables.ts";
import { readStoreSettings, type StoreSettings } from "../server/settings/store.ts";
import { originsOf } from "./config-option.ts";
import { UsageError } from "./exit.ts";
import { note } from "./output.ts";

export type StoreOptions = {
  readonly config?: string;
  readonly store?: string;
  readonly redis?: string;
  readonly failover?: string;
};

/**
 * Reads the flags, the environment and the file of `--config` as a server does, but an empty flag
 * counts as unset. `store` is null if no URL is given.
 *
 * @throws UsageError if the config file is invalid, or the only URL is in an unreadable file
 */
export function storeOption({ config, store, redis, failover }: StoreOptions): {
  readonly store: StoreSettings | null;
  readonly problems: readonly string[];
} {
  const origins = originsOf({
    config,
    store: store || undefined,
    redis: redis || undefined,
    failover: failover || undefined,
  });
  const problems: string[] = [];
  const warnings: string[] = [];
  const secrets = createSecretVariables(origins.environment, readSettingsFile, problems);
  const found = readStoreSettings({ ...origins, secrets }, { problems, warnings });
  if (found === null && problems.length > 0) throw new UsageError(problems.join("; "));
  for (const warning of warnings) note(`epoxy: ${warning}`);
  return { store: found, problems };
}
