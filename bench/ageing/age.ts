/** Gives a cluster a history through its APIs, and leaves its live keys as they were. */
import { until } from "../../cli/dev/join.ts";
import { repeat } from "../consul/cluster.ts";
import { keyOf, value, writeKeys } from "../write-keys.ts";
import { DELETED_PREFIX, LIVE_KEYS, type Measured, TIMEOUT_MS } from "./cluster.ts";

export type Age = { readonly deletes: number; readonly leases: number; readonly epochs: number };

const CLIENTS = 16;
const TTL_MS = 2_000;

export async function age(measured: Measured, { deletes, leases, epochs }: Age): Promise<void> {
  const { client, gateway } = measured;
  console.error(`passing about ${epochs} epochs`);
  await passEpochs(measured, epochs);
  console.error(`deleting ${deletes} keys, and ending ${leases} TTLs, locks and sessions`);
  await writeKeys(client, DELETED_PREFIX, 0, deletes);
  await client.deletePrefix(DELETED_PREFIX);
  const useLeases = async (n: number): Promise<void> => {
    await client.put(keyOf("jobs/expired-", n), value, { ttlMs: TTL_MS });
    await client.lock(keyOf("jobs/lock-", n), { ordered: n % 2 === 0 }, async () => {});
    const { ID } = JSON.parse(
      (await gateway("PUT", "/v1/session/create", '{"TTL":"600s","LockDelay":"0s"}')).text,
    ) as { ID: string };
    const path = `/v1/kv/${keyOf("jobs/held-", n)}`;
    await gateway("PUT", `${path}?acquire=${ID}`, value);
    await gateway("DELETE", path);
    await gateway("PUT", `/v1/session/destroy/${ID}`);
  };
  await repeat(CLIENTS, (n) => n < leases, useLeases);
  await waitFor(measured, async () => (await client.count({ prefix: "jobs/expired-" })) === 0);
  await untilPruned(measured);
  const others = (await client.count()) - LIVE_KEYS;
  console.log(
    `aged to epoch ${(await client.cluster()).epoch}; locks and sessions have left ${others} live keys`,
  );
}

/** A second datacenter joins, is demoted and promoted in turn, and leaves. */
async function passEpochs(measured: Measured, epochs: number): Promise<void> {
  const { cluster, first, client } = measured;
  const place = await cluster.startAnother();
  await cluster.admit(place, first, () => {});
  const { replicas } = await client.cluster();
  const members = replicas.map(({ status: _, ...member }) => member);
  const settle = ({ generation }: { readonly generation: number }): Promise<void> =>
    waitFor(measured, async () => {
      const { reconfiguration } = await client.cluster();
      return reconfiguration?.phase === "settled" && reconfiguration.generation >= generation;
    });
  // The join has taken an epoch, and the removal may take another.
  for (let epoch = 3; epoch < epochs; epoch++) {
    const wanted = members.map((member) => ({
      ...member,
      voter: epoch % 2 === 0 || member.name === first.name,
    }));
    await settle(await client.setReplicas({ replicas: wanted }));
  }
  await settle(
    await client.setReplicas({ replicas: members.filter(({ name }) => name === first.name) }),
  );
  await cluster.killDatacenter(place.number);
}

/** Otherwise the pruning of the last minute's log would be charged to the first measurements. */
async function untilPruned(measured: Measured): Promise<void> {
  const { instance } = await measured.client.propose([
    { kind: "delete", key: keyOf(DELETED_PREFIX, 0) },
  ]);
  await waitFor(measured, async () => (await measured.client.instance(instance)) === null);
}

function waitFor({ scope }: Measured, check: () => Promise<boolean>): Promise<void> {
  return until({ deadlineMs: performance.now() + TIMEOUT_MS, signal: scope.signal }, check);
}
