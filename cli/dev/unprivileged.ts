/**
 * Chooses the user of a local PostgreSQL, which refuses root and user ids without a name. Root runs
 * it as the user nobody.
 */
import { lchownSync, lstatSync, readdirSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { isRoot, nobody, outputOf } from "../../scripts/tools.mjs";
import { CommandError } from "../exit.ts";

/**
 * The options of `spawn` that choose the user of PostgreSQL's programs. They are empty unless this
 * process is root.
 */
export function postgresUser(): { readonly uid?: number; readonly gid?: number } {
  return isRoot() ? nobody : {};
}

/** Makes PostgreSQL's user the owner of a file, or of a folder and all that it contains. */
export function giveToPostgresUser(path: string): void {
  if (!isRoot()) return;
  // A process of a killed server may still delete a file.
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats?.isDirectory())
    for (const name of readdirSync(path)) giveToPostgresUser(join(path, name));
  if (stats !== undefined && stats.uid !== nobody.uid) lchownSync(path, nobody.uid, nobody.gid);
}

/**
 * The words to put before initdb, which insists on a user name. A user id without one, as after
 * `docker run --user`, runs it in a user namespace in which it appears as nobody. The files still
 * belong to the real user id, and the server itself needs no name.
 *
 * @throws CommandError if the user has no name and user namespaces are not allowed
 */
export function withUserName(): string[] {
  if (isRoot() || hasUserName()) return [];
  const option = `--map-user=${nobody.uid}`;
  if (outputOf("unshare", option, "true") !== null) return ["unshare", option];
  throw new CommandError(
    `PostgreSQL's initdb needs a user name, but user id ${process.getuid?.()} has none: add it to /etc/passwd, or run this as another user`,
  );
}

function hasUserName(): boolean {
  try {
    userInfo();
    return true;
  } catch {
    return false;
  }
}
