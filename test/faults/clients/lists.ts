/** Lists of the registers in the default read mode, for the history. */
import { type Driver, unlessFailed } from "./driver.ts";
import { type History, REGISTERS } from "./workload.ts";

const nowNs = () => Math.round(performance.now() * 1e6);

/** Adds a linearizable read of each register to the history. Returns false if the list fails. */
export async function recordList({ operations }: History, driver: Driver): Promise<boolean> {
  const startNs = nowNs();
  const reply = await driver.call({ op: "list", key: "watched/" }).catch(unlessFailed);
  if (reply === undefined) return false;
  const call = {
    op: "get",
    status: "ok",
    client: driver.language,
    startNs,
    endNs: nowNs(),
  } as const;
  for (const key of REGISTERS) {
    const { value = null, version } = reply.entries?.find((entry) => entry.key === key) ?? {};
    operations.push({ ...call, key, result: { value, version } });
  }
  return true;
}
