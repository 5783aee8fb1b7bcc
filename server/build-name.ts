import { existsSync, readFileSync } from "node:fs";

/** The `epoxy` command imports this module first, so this is the version that it started with. */
const started: string = installedVersion();

/** The version of this process. */
export function buildName(): string {
  return started;
}

/**
 * Modules are loaded on demand, so an installation in place can leave a process with those of two
 * versions. Such a process could write records where no other process finds them.
 */
export function assertPackageUnchanged(): void {
  const installed = installedVersion();
  if (installed !== started)
    throw new Error(
      `the installed version changed from ${started} to ${installed} while this process was starting, so it has not opened its store: start it again`,
    );
}

/** The compiled files are one folder deeper than the sources, hence two places to look. */
function installedVersion(): string {
  const url = ["../package.json", "../../package.json"]
    .map((path) => new URL(path, import.meta.url))
    .find((candidate) => existsSync(candidate));
  if (url === undefined) return "unknown";
  return (JSON.parse(readFileSync(url, "utf8")) as { version: string }).version;
}
