/**
 * Chooses the Temporal CLI for a folder. Its development server creates the database's schema once,
 * and never migrates it.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { outputOf, temporalCandidates } from "../../scripts/tools.mjs";
import { headOf } from "./file-head.ts";

export function temporalDatabase(folder: string): string {
  return join(folder, "temporal.db");
}

/**
 * A CLI with the minor version of the server that created the folder's database. For a new
 * database, that version is recorded. A missing version only causes a warning, because not every
 * release of Temporal changes the schema.
 *
 * @param preferred the CLI for a new database
 */
export function temporalProgramFor(
  folder: string,
  preferred: string,
  warn: (text: string) => void,
): string {
  const database = temporalDatabase(folder);
  const versionFile = join(folder, "temporal.version");
  const versionOf = (path: string): string => outputOf(path, "--version") ?? "";
  if (!existsSync(database)) {
    writeFileSync(versionFile, `${versionOf(preferred)}\n`);
    return preferred;
  }
  // Folders of releases up to 0.3.0 have the version only in the first banner of the log.
  const needed =
    serverIn(headOf(versionFile)) ?? serverIn(headOf(join(folder, "logs", "temporal.log")));
  if (needed === undefined) return preferred;
  const found = [...new Set([preferred, ...temporalCandidates()])].find(
    (path) => serverIn(versionOf(path)) === needed,
  );
  if (found !== undefined) return found;
  warn(
    `${database} was created by Temporal Server ${needed}, and ${preferred} has another version. If the start or a membership change fails, ` +
      `set TEMPORAL_CLI to a CLI with Server ${needed}, or delete that file while the cluster is stopped. It holds no keys or values.`,
  );
  return preferred;
}

/** @param text contains a version such as `1.5.1 (Server 1.29.1, UI 2.42.1)` */
function serverIn(text: string): string | undefined {
  return /\(server (\d+\.\d+)/i.exec(text)?.[1];
}
