/**
 * A deleted folder that takes three proposals to restore. The first trims all of its deletions from
 * the change stream.
 */
import type { TestContext } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Key } from "../../protocol/types.ts";
import { steadyClient } from "./clients.ts";
import { numbered } from "./console-client.ts";
import { adminToken, servedCluster } from "./served-cluster.ts";
import type { MemoryCluster } from "./virtual-cluster.ts";

export async function deletedFolder(t: TestContext) {
  const { cluster, places, replicas } = await servedCluster(t);
  const [{ apiUrl }] = places;
  const [replica] = replicas;
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
  t.after(() => client.close());
  const commands = numbered("docs/", 1_100).map(
    (key) => ({ kind: "set", key, value: `was ${key}` }) as const,
  );
  for (let at = 0; at < commands.length; at += 500)
    await client.propose(commands.slice(at, at + 500));
  await client.deletePrefix("docs/");
  const { propose } = replica;
  let allowed = Number.POSITIVE_INFINITY;
  let appliesFailed = false;
  replica.propose = async (input) => {
    // A batch of an undelete fills the stream, and the single writes of a test do not.
    Object.assign(cluster.datacenter(1).disk, { changesMax: input.commands.length > 1 ? 1 : 100 });
    if (allowed-- > 0) return propose(input);
    if (appliesFailed) await propose(input);
    throw new EpoxyError("outcomeUnknown", "the outcome is unknown");
  };
  return {
    apiUrl,
    client,
    replica,
    values: Object.fromEntries(commands.map(({ key, value }) => [key, value])),
    async stored() {
      const found = {};
      for await (const { key, value } of client.listAll({ read: "linearizable" }))
        found[String(key)] = value;
      return found;
    },
    /** @returns the function that ends the fault */
    failAfterOneProposal({ isApplied = false } = {}) {
      allowed = 1;
      appliesFailed = isApplied;
      return () => {
        allowed = Number.POSITIVE_INFINITY;
      };
    },
  };
}

/**
 * Turns purging on, and purges keys that were written and deleted once, without waiting for days.
 */
export async function purge(cluster: MemoryCluster, keys: readonly string[]): Promise<void> {
  await cluster
    .replica(1)
    .upgradeFormat({ timeoutMs: 10_000, check: async () => {}, enablePurging: true });
  for (const key of keys) await cluster.propose(1, { kind: "forget", key: key as Key, version: 2 });
}
