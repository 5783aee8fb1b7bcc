import { execFileSync } from "node:child_process";
import { join } from "node:path";

/** Runs `npm pack` on the package in `source`. @returns the path of the archive */
export function npmPack(source: string, destination: string): string {
  const output = execFileSync("npm", ["pack", "--json", "--pack-destination", destination], {
    cwd: source,
    encoding: "utf8",
    stdio: "pipe",
  });
  // npm 12 prints an object by package name, and earlier versions an array.
  const [{ filename }] = Object.values<{ filename: string }>(JSON.parse(output));
  return join(destination, filename);
}
