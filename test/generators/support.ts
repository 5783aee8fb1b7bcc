/** A restored cluster for generated clients, and a folder to run commands in. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { noTelemetry } from "../../scripts/tools.mjs";
import { fakeApp } from "../server/fake-replica.ts";
import { restoreInto } from "../support/restore.ts";
import { createMemoryCluster, formed } from "../support/steady-cluster.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import type { MemoryCluster } from "../support/virtual-cluster.ts";
import { scaled } from "../support/wait.ts";

/** With an empty cache, Go first compiles its standard library and the generator. */
const scriptTimeoutMs = scaled(900_000);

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

/** A temporary folder, and a function that runs a shell script in it and returns the output. */
export function workFolder(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-generated-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const run = (script: string): Promise<string> =>
    promisify(execFile)("bash", ["-eo", "pipefail", "-c", script], {
      cwd: folder,
      env: { ...process.env, ...noTelemetry },
      timeout: scriptTimeoutMs,
      signal: t.signal,
    }).then(
      ({ stdout }) => stdout,
      ({ message, stdout }: Error & { stdout: string }) => assert.fail(`${message}\n${stdout}`),
    );
  return { folder, run };
}
