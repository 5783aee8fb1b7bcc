import { execFileSync } from "node:child_process";
import { statSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../scripts/setup/run.mjs";

/**
 * The files that git does not ignore, relative to the checkout. The linters take their input from
 * this list, so they cover a new file even before it is committed.
 */
export function checkoutFiles(): string[] {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  return execFileSync("git", args, { cwd: root, encoding: "utf8" })
    .split("\0")
    .filter((path) => statSync(join(root, path), { throwIfNoEntry: false })?.isFile());
}
