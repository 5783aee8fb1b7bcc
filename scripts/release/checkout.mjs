// npm, Helm and the image's builder copy whole folders, so a stray key or values file in one of
// them would be published.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { outputOf } from "../tools.mjs";

/**
 * Ignored files count too, since secrets are often ignored. A copy without `.git` cannot be
 * checked.
 *
 * @param {string} root the checkout
 * @throws {Error} if a folder that is shipped has files that git does not track
 */
export function requireTrackedFiles(root) {
  if (!existsSync(join(root, ".git"))) return;
  const textOf = (/** @type {string} */ file) => readFileSync(join(root, file), "utf8");
  /** @type {string[]} */
  const packed = JSON.parse(textOf("package.json")).files;
  const inImage = textOf(".dockerignore").match(/(?<=^!)\S+/gm) ?? [];
  const shipped = [
    ...packed.filter((path) => path !== "dist" && !path.startsWith("!")),
    ...inImage,
  ];
  const untracked = outputOf(
    "git",
    "-C",
    root,
    "ls-files",
    "--others",
    "--directory",
    "--no-empty-directory",
    "--",
    ...shipped,
  );
  if (untracked === null)
    throw new Error(`git cannot list the files of ${root}. Check that git status works there.`);
  if (untracked === "") return;
  const names = untracked.replaceAll("\n", ", ");
  throw new Error(
    `git does not track these files, which could be published: ${names}. Move them, or build from a fresh clone.`,
  );
}
