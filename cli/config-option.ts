/**
 * `--config` of the commands that work on one datacenter. They ignore `EPOXY_CONFIG`, because a
 * script that inherits it from a server's environment must not act on that server by accident.
 */
import { InputError } from "../lib/input/input-error.ts";
import { readConfigFile } from "../server/settings/config-file.ts";
import { listenUrl } from "../server/settings/local-api.ts";
import { readSettingsFile } from "../server/settings/read-file.ts";
import { readSecrets } from "../server/settings/saved-secrets.ts";
import { createSecretVariables } from "../server/settings/secret-variables.ts";
import { candidatesOf, type Flags, type Origins } from "../server/settings/sources.ts";
import type { GlobalOptions } from "./context.ts";
import { UsageError } from "./exit.ts";
import { io } from "./io.ts";

/** The flags, the environment and the file of `--config`. @throws UsageError if that is invalid */
export function originsOf(flags: Flags): Origins {
  const problems: string[] = [];
  const file =
    flags.config === undefined ? {} : readConfigFile(flags.config, readSettingsFile, problems);
  if (problems.length > 0) throw new UsageError(problems.join("; "));
  return { flags, environment: io().env, file };
}

/**
 * The address and an admin token of the server that `--config` describes. Like every flag,
 * `--config` overrides `EPOXY_API`, which may name another datacenter.
 *
 * @throws UsageError
 */
export function localServerOf({ config }: Pick<Flags, "config">): GlobalOptions {
  if (config === undefined) return {};
  const origins = originsOf({ config });
  // This user need not be able to read the server's other secrets, so their problems are ignored.
  const ignored = { problems: [], warnings: [] };
  const readFile = readSettingsFile;
  const secrets = createSecretVariables(origins.environment, readFile, ignored.problems);
  const { tokens } = readSecrets({ ...origins, readFile, secrets }, ignored).settings;
  const admin = tokens.find(({ scope, token }) => scope === "admin" && token !== undefined)?.token;
  try {
    return {
      api: [candidatesOf("apiUrl", origins)[0]?.value ?? listenUrl(origins)],
      ...(admin && { fallbackToken: admin.reveal() }),
    };
  } catch (error) {
    throw error instanceof InputError ? new UsageError(error.message) : error;
  }
}
