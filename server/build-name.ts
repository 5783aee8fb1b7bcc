import { existsSync, readFileSync } from "node:fs";

/**
 * The package's version. The compiled files are one folder deeper than the sources, hence two
 * places to look.
 */
export function buildName(): string {
  const url = ["../package.json", "../../package.json"]
    .map((path) => new URL(path, import.meta.url))
    .find((candidate) => existsSync(candidate));
  if (url === undefined) return "unknown";
  return (JSON.parse(readFileSync(url, "utf8")) as { version: string }).version;
}
