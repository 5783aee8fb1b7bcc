/** A restored cluster for generated clients. */
import { Readable } from "node:stream";
import type { TestContext } from "node:test";
import { fakeApp } from "../server/fake-replica.ts";
import { restoreInto } from "../support/restore.ts";
import { createMemoryCluster, formed } from "../support/steady-cluster.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import type { MemoryCluster } from "../support/virtual-cluster.ts";

function serve(t: TestContext, cluster: MemoryCluster, datacenter: number) {
  const { replica, store } = cluster.process(datacenter);
  const { app } = fakeApp({ replica, store, limits: cluster.limits, formats: cluster.formats });
  t.after(() => app.close());
  return app;
}

/**
 * The URL of a datacenter of a cluster that began with a backup, so that its fencing tokens
 * need more than 32 bits.
 */
export async function restoredCluster(t: TestContext): Promise<string> {
  useSteadyTimeouts(t);
  const { rawPayload } = await serve(t, await formed(t, { datacenters: 1 }), 1).inject(
    "/v1/backup",
  );
  const cluster = await createMemoryCluster({ datacenters: 3 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, { name: "the backup", read: () => Readable.from([rawPayload]) });
  await cluster.form(3);
  return serve(t, cluster, 1).listen({ host: "127.0.0.1", port: 0 });
}
