/** `epoxy import` of a file in one of the formats that it recognizes. */
import { writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { exit } from "../../../../cli/exit.ts";
import type { Rng } from "../../../../sim/random.ts";
import type { Stack } from "../stack.ts";
import { attempt } from "../workload/work.ts";
import { epoxy } from "./epoxy.ts";

type Entries = Parameters<Stack["importKeys"]>[1];

const FORMATS: Record<string, (entries: Entries) => string> = {
  "JSON lines": (entries) => entries.map((entry) => `${JSON.stringify(entry)}\n`).join(""),
  Consul: (entries) =>
    JSON.stringify(entries.map(({ key, value }) => ({ key, flags: 0, value: btoa(value) }))),
  etcd: (entries) => {
    const kvs = entries.map(({ key, value }) => ({
      key: btoa(key),
      create_revision: 2,
      mod_revision: 2,
      version: 1,
      value: btoa(value),
    }));
    return JSON.stringify({ header: { revision: 2 }, kvs, count: kvs.length });
  },
};

export function importer(
  urls: readonly string[],
  file: string,
  rng: Rng,
  report: Pick<Stack, "violation" | "count">,
): Stack["importKeys"] {
  return async (client, entries) => {
    const format = rng.pick(Object.keys(FORMATS));
    const text = FORMATS[format](entries);
    writeFileSync(file, rng.chance(0.5) ? gzipSync(text) : text);
    const isDone = await epoxy(...urls.flatMap((url) => ["--api", url]), "import", file).then(
      () => true,
      (error: { code?: unknown }) => {
        // No fault causes a usage error.
        if (error.code === exit.usage) throw error;
        return false;
      },
    );
    report.count(isDone ? "import: ok" : "import: failed");
    report.count(`import format: ${format}`);
    const { key, value } = rng.pick(entries);
    const read = isDone ? await attempt(client.get(key)) : null;
    if (read?.status === "ok" && read.value?.value !== value)
      report.violation(`an import from ${format} did not store the value of ${key}`);
    return isDone;
  };
}
