/** Forms a cluster by the steps that the workflows would take. */
import type { Clock } from "../../../proposals/ports.ts";
import type { Members, ReplicaId } from "../../../protocol/types.ts";
import type { Datacenter } from "./datacenter.ts";

const TIMEOUT_MS = 60_000;
const RETRY_MS = 100;

export async function formCluster(clock: Clock, datacenters: readonly Datacenter[]): Promise<void> {
  /**
   * Retries, since a replica refuses a step until its background loops have seen the one before.
   */
  async function until(step: () => Promise<boolean>): Promise<void> {
    const deadlineMs = clock.monotonicMs() + TIMEOUT_MS;
    const retry = (error: unknown): Promise<boolean> =>
      clock.monotonicMs() < deadlineMs ? Promise.resolve(false) : Promise.reject(error);
    while (!(await step().catch(retry))) await clock.sleep(RETRY_MS);
  }
  const [first, ...others] = datacenters as [Datacenter, ...Datacenter[]];
  const fieldsOf = ({ name, peerUrl, apiUrl }: Datacenter) => ({ name, peerUrl, apiUrl });
  const founder = first.replica;
  const source = 1 as ReplicaId;
  await founder.bootstrap({
    clusterName: "benchmark",
    ...fieldsOf(first),
    others: others.map(fieldsOf),
  });
  for (const [index, { replica, peerUrl: url }] of others.entries()) {
    const id = (index + 2) as ReplicaId;
    const { incarnation } = await founder.healthCheck(url);
    const register = (now: Members): Members => ({
      ...now,
      members: now.members.map((one) => (one.id === id ? { ...one, incarnation } : one)),
    });
    await until(() => founder.changeMembers(register, TIMEOUT_MS).then(Boolean));
    await founder.requestLearning({ id, url, learnId: `learn-${id}`, sources: [source] });
    let cursor = "";
    await until(async () => {
      const page = await replica.learnPage({ source, cursor });
      cursor = page.cursor;
      return page.done;
    });
  }
  const voters = datacenters.map((_, index) => (index + 1) as ReplicaId);
  await founder.changeVoters(voters, { timeoutMs: TIMEOUT_MS });
  await until(async () =>
    datacenters.every(({ replica }) => replica.report().problems.length === 0),
  );
}
