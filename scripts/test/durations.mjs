// How long each test file takes. A run is planned by the committed record alone, so that all shards
// of CI divide the files in the same way.
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { root } from "../setup/run.mjs";
import { pathOf } from "./plan.mjs";

/**
 * `measured` has a line of JSON for each process that has passed in this checkout, so an
 * interrupted run leaves its durations too.
 */
const defaultPaths = {
  record: pathOf("durations.json"),
  measured: join(root, "node_modules", ".cache", "test-durations.jsonl"),
};

/** @returns {import("./plan.mjs").Durations} */
export function recordedDurations({ record } = defaultPaths) {
  return JSON.parse(readFileSync(record, "utf8"));
}

/**
 * The files of a shared process get equal parts of its duration.
 *
 * @param {{ files: readonly string[], ms: number }} result
 */
export function keepDuration({ files, ms }, { measured } = defaultPaths) {
  const seconds = Math.ceil(ms / files.length / 1_000);
  mkdirSync(dirname(measured), { recursive: true });
  appendFileSync(
    measured,
    `${JSON.stringify(Object.fromEntries(files.map((file) => [file, seconds])))}\n`,
  );
}

/**
 * Updates the record with the latest measurement of each file, and drops the files that no longer
 * exist.
 *
 * @param {readonly string[]} files all test files
 * @returns the number of files in the record
 */
export function saveDurations(files, paths = defaultPaths) {
  const lines = existsSync(paths.measured)
    ? readFileSync(paths.measured, "utf8").split("\n").slice(0, -1)
    : [];
  const latest = { ...recordedDurations(paths) };
  for (const line of lines) Object.assign(latest, JSON.parse(line));
  const entries = files
    .toSorted()
    .flatMap((file) => (file in latest ? [[file, latest[file]]] : []));
  writeFileSync(paths.record, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
  return entries.length;
}
