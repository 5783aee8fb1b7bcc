/**
 * Polls the routes of the console while a key changes. They read local state, so a result may be
 * stale, but never wrong.
 */

import { assess } from "../../../../admin/health/assess.ts";
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { parseJsonBody } from "../../../../epoxy-client/src/transport/outcome.ts";
import { type Actor, attempt, eventually, type Work } from "../workload/work.ts";

type Shown = {
  readonly route: string;
  readonly version: number;
  readonly valueBytes: number | null;
  readonly value?: unknown;
};

export const consoleViews: Actor = async (work) => {
  const { stack, prefix } = work;
  const key = `${prefix}key`;
  const written = new Map<number, string>();
  const shown: Shown[] = [];
  const write = async () => {
    for (let count = 0; await work.rest(500); count++) {
      const value = `${count}`.padEnd(count % 50, ".");
      const tried = await attempt(work.client().put(key, value));
      if (tried.status === "ok") written.set(tried.value.version, value);
    }
  };
  const read = async () => {
    while (await work.rest(1_000)) shown.push(...(await readViews(work, key)));
  };
  await Promise.all([write(), read()]);
  return async (client) => {
    for (const { route, version, valueBytes, ...row } of shown) {
      const value = written.get(version);
      if (value === undefined) continue;
      stack.count("console: version checked");
      if (valueBytes !== value.length || ("value" in row && row.value !== value))
        stack.violation(
          `${route} showed ${valueBytes} bytes (${row.value}) as version ${version} of ${key}, which is ${value}`,
        );
    }
    let summary = null;
    const isHealthy = async () => {
      summary = await summaryAt(client);
      return summary?.state === "healthy";
    };
    if (!(await eventually(stack, isHealthy)))
      stack.violation(`after all faults have ended, the console says: ${summary?.text}`);
  };
};

/** @returns null if the request failed because of a fault */
async function get(client: Client, path: string) {
  const tried = await attempt(client.raw(path));
  return tried.status === "ok" ? parseJsonBody(tried.value) : null;
}

async function summaryAt(client: Client) {
  const overview = await get(client, "/console/overview");
  return overview === null ? null : assess(overview).summary;
}

async function readViews({ stack, prefix, client }: Work, key: string): Promise<Shown[]> {
  const [folder, history, copies, summary] = await Promise.all([
    get(client(), `/console/keys?prefix=${encodeURIComponent(prefix)}`),
    get(client(), `/v1/history?preview=true&read=local&key=${encodeURIComponent(key)}`),
    get(client(), `/console/key/datacenters?key=${encodeURIComponent(key)}`),
    summaryAt(client()),
  ]);
  stack.count(`console: ${summary?.state ?? "no overview"}`);
  const versions = history?.versions.map(({ version }) => version) ?? [];
  if (versions.some((version, i) => i > 0 && version >= versions[i - 1]))
    stack.violation(`the history of ${key} lists ${versions}`);
  const from = (route: string, rows = []) => rows.map((row) => ({ ...row, route }));
  return [
    ...from("/console/keys", folder?.rows),
    ...from("/v1/history", history?.versions),
    ...from(
      "/console/key/datacenters",
      copies?.datacenters.flatMap(({ copy }) => copy ?? []),
    ),
  ];
}
