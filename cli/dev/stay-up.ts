/**
 * Keeps a started cluster up until Ctrl-C, and accepts `epoxy dev add`, `stop` and `start`
 * meanwhile.
 */
import { once } from "node:events";
import { CommandError } from "../exit.ts";
import { line, note } from "../output.ts";
import type { LocalCluster } from "./cluster.ts";
import { type ControlServer, serveControl } from "./control-server.ts";
import { outcomeText } from "./messages.ts";
import { createOperations } from "./operations.ts";

type Staying = {
  readonly signal: AbortSignal;
  /**
   * Prints the cluster. It is called once operations are accepted, so that a script can send one as
   * soon as it has read that.
   */
  readonly announce: () => Promise<void>;
  readonly printsOperations: boolean;
};

/** Resolves when the signal aborts. The caller then stops the cluster. */
export async function stayUp(
  cluster: LocalCluster,
  { signal, announce, printsOperations }: Staying,
): Promise<void> {
  const control = await openControl(cluster, printsOperations);
  // Without a timer, Node would end when all child processes are down, because a pending promise
  // does not keep it alive.
  const alive = setInterval(() => undefined, 60_000);
  try {
    await announce();
    if (!signal.aborted) await once(signal, "abort");
  } finally {
    clearInterval(alive);
    control?.close();
  }
}

/** null if the socket cannot be created. The cluster is useful without it. */
async function openControl(
  cluster: LocalCluster,
  printsOperations: boolean,
): Promise<ControlServer | null> {
  const operations = createOperations(cluster, ({ kind }, outcome) =>
    printsOperations ? line(outcomeText(kind, outcome)) : undefined,
  );
  try {
    return await serveControl({ port: cluster.port, operations, watchdog: cluster.watchdog });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    note(`epoxy: datacenters cannot be added, stopped or started: ${error.message}`);
    return null;
  }
}
