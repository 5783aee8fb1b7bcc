/**
 * Flags and locks that are written before every backup and changed after it, so that a restore must
 * bring them back.
 */
import type { Rng } from "../../../../sim/random.ts";
import type { Gateways, Stack } from "../stack.ts";
import { eventually } from "../workload/work.ts";
import { connectConsul, textOf } from "./client.ts";

const FLAGS = 42;

export async function prepareRestores(stack: Stack, gateways: Gateways, rng: Rng, prefix: string) {
  const consul = connectConsul(stack, gateways, rng);
  const eachGateway = gateways.urls.map((url) =>
    connectConsul(stack, { ...gateways, urls: [url] }, rng),
  );
  const flagged = `${prefix}flagged`;
  const locked = `${prefix}locked`;
  const expiring = `${prefix}expiring`;
  const [holder, rival] = await Promise.all([consul.createSession(), consul.createSession()]);
  await consul.insist("PUT", `kv/${flagged}?flags=${FLAGS}`, "backed up");
  await consul.insist("PUT", `kv/${locked}?flags=${FLAGS}&acquire=${holder}`, "backed up");
  await consul.send(
    "PUT",
    `kv/${expiring}?acquire=${await consul.createSession({ TTL: "10s" })}`,
    "backed up",
  );
  const oldIndexes = new Set<number>();

  const isTaken = async (key: string) =>
    (await consul.insist("PUT", `kv/${key}?acquire=${rival}`, "changed")).text === "true";
  const takeOver = async (key: string) => {
    if (!(await eventually(stack, () => isTaken(key), 500)))
      stack.violation(`the lock on ${key} is not released after its session has ended`);
  };
  const expectOutdated = async (send = consul.insist) => {
    const replies = await Promise.all(
      [...oldIndexes].map((index) => send("PUT", `kv/${flagged}?cas=${index}`, "outdated")),
    );
    if (replies.some(({ text }) => text === "true"))
      stack.violation(`a cas of ${flagged} succeeded with an index from before a restore`);
  };
  /**
   * Every cluster gives the key the same two versions, so only the token base distinguishes their
   * indexes.
   */
  const change = async () => {
    const before = await consul.insist("GET", `kv/${flagged}`);
    await expectOutdated();
    await consul.insist("PUT", `kv/${flagged}?flags=${FLAGS + 1}`, "changed");
    await expectOutdated();
    oldIndexes.add(before.index);
    // This also makes every gateway read the token base of this cluster.
    for (const { insist } of eachGateway)
      oldIndexes.add((await insist("GET", `kv/${flagged}`)).index);
    await consul.insist("PUT", `session/destroy/${holder}`);
    await takeOver(locked);
  };
  return {
    change,
    /** Restarts the gateways, checks the restored keys, and changes them again. */
    async afterRestore(expiresSession: boolean): Promise<void> {
      await Promise.all(eachGateway.map(({ send }) => expectOutdated(send)));
      await Promise.all(gateways.urls.map((_, gateway) => gateways.crash(gateway, 0)));
      for (const key of [flagged, locked]) {
        const pair = await consul.read(key);
        if (
          textOf(pair) !== "backed up" ||
          pair?.Flags !== FLAGS ||
          pair.Session !== (key === locked ? holder : undefined)
        )
          stack.violation(
            `after a restore ${key} is not as in the backup: ${JSON.stringify(pair)}`,
          );
      }
      if (await isTaken(locked))
        stack.violation(`after a restore the lock on ${locked} passed on while its session lived`);
      await change();
      if (expiresSession) await takeOver(expiring);
      stack.count("consul: restore checked");
    },
  };
}
