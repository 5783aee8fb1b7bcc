/**
 * Makes a build with failpoints: a copy of dist/ with the calls inserted into its modules. Inserting them at load time would make each of a
 * campaign's hundreds of process starts 50% slower.
 */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { packageRoot } from "../../../../cli/package-root.ts";
import { build, distIsCurrent } from "../../../../scripts/build.mjs";
import { places } from "./steps.mjs";

/** @returns the script to start them with. @throws Error when a line that a step names is no longer there */
export function buildWithFailpoints(folder: string): string {
  if (!distIsCurrent()) build();
  // A worker takes the workflows' bundle only while it is newer than their code.
  for (const name of ["dist", "package.json"])
    cpSync(join(packageRoot, name), join(folder, name), { recursive: true, preserveTimestamps: true });
  symlinkSync(join(packageRoot, "node_modules"), join(folder, "node_modules"));
  for (const place of places) {
    const file = join(folder, "dist", `${place.file}.js`);
    writeFileSync(file, withStep(readFileSync(file, "utf8"), place));
  }
  return join(folder, "dist", "cli", "main.js");
}

type Place = (typeof places)[number];

function withStep(source: string, { file, before, after, call }: Place): string {
  const text = before ?? after ?? "";
  if (source.split(text).length !== 2) throw new Error(`failpoints: ${file} must have exactly once: ${text}`);
  return source.replace(text, () => (after === undefined ? `${call} ${text}` : `{ ${text} ${call} }`));
}
