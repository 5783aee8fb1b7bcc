/**
 * Three datacenters in virtual time, a temporary folder, and a command line whose lists and
 * transactions a test can intercept.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { runCli } from "./api-stub.ts";

export const DAY_MS = 86_400_000;

/** An export without its header and trailer. */
export const keyLinesOf = (text: string) => text.replace(/^\{"(epoxyExport|end)":.*\n/gm, "");

export async function importStage(t: TestContext, deps = {}, token?: string) {
  // The virtual clock would run on while the commands are loaded.
  await Promise.all(
    [
      "run",
      "commands/import",
      "commands/cas",
      "commands/put",
      "commands/del",
      "commands/export",
      "commands/history",
      "commands/move",
      "commands/undelete",
    ].map((name) => import(`../../cli/${name}.ts`)),
  );
  // An import must request previous values, since older servers record none by default.
  const { cluster, servers, urlOf } = await virtualDatacenters(t, deps, undefined, {
    omitPreviousValues: true,
  });
  const root = mkdtempSync(join(tmpdir(), "epoxy-import-"));
  t.after(() => rmSync(root, { recursive: true }));
  const client = virtualClient(t, { endpoints: [urlOf(2)], token });
  const txns = [];
  const paths = [];
  const reads = [];
  return {
    cluster,
    servers,
    urlOf,
    client,
    root,
    txns,
    /** Of the requests for which the client has no method. */
    paths,
    /** The number of keys in each request that reads by name. */
    reads,
    /** In `words`, `./` stands for the temporary folder. */
    run(
      words: string,
      {
        input = "",
        env = {},
        aroundTxn = (send) => send(),
        aroundPut = (send) => send(),
        aroundPropose = (send) => send(),
        aroundSnapshot = (snapshot, query) => snapshot(query),
        aroundList = (list, query) => list(query),
      } = {},
    ) {
      const createClient = (options) => {
        const real = virtualClient(t, options);
        return {
          ...real,
          get: (...args) => reads.push(1) && real.get(...args),
          getMany: (keys, given) => reads.push(keys.length) && real.getMany(keys, given),
          list: (query) => aroundList(real.list, query),
          put: (...args) => aroundPut(() => real.put(...args)),
          snapshot: (query) => aroundSnapshot(real.snapshot, query),
          propose: (...args) => aroundPropose(() => real.propose(...args)),
          raw: (path, options) => paths.push(path) && real.raw(path, options),
          txn: (txn) => txns.push(txn) && aroundTxn(() => real.txn(txn)),
        };
      };
      const args = words.split(/ +/).map((word) => word.replace(/^\.\//, `${root}/`));
      return runCli(args, { env: { EPOXY_API: urlOf(1), ...env }, input, createClient });
    },
    save(files: Record<string, string | Uint8Array>) {
      for (const [name, content] of Object.entries(files)) {
        mkdirSync(dirname(join(root, name)), { recursive: true });
        writeFileSync(join(root, name), content);
      }
    },
    fill: (keys: object) =>
      client.propose(Object.entries(keys).map(([key, value]) => ({ kind: "set", key, value }))),
    async stored(prefix = "") {
      const { entries } = await client.list({ prefix, read: "linearizable", limit: 1_000 });
      return Object.fromEntries(entries.map(({ key, value }) => [key.base64 ?? key, value]));
    },
  };
}
