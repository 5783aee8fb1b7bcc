/** Servers with `--bootstrap`, in this process, on real Redis and real ports. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import { runServer } from "../../server/run-server.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { fakeDeps, listenForPeers } from "../server/fake-replica.ts";
import { freePorts } from "./ports.ts";
import { until } from "./steady-cluster.ts";

/**
 * Starts the datacenter "dc-1" and stops it again.
 *
 * @param config the fields of its config file
 * @param whileServing gets the URL of its API
 * @returns "serves", or the message with which it refused to start
 */
export async function startWithBootstrap(
  t: TestContext,
  redis: string,
  config: object,
  whileServing?: (url: string) => Promise<void>,
): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "epoxy.json");
  const [apiListen, peerListen, temporal] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  writeFileSync(
    file,
    JSON.stringify({
      name: "dc-1",
      bootstrap: true,
      redis,
      apiListen,
      peerListen,
      temporal,
      ...config,
    }),
  );
  let outcome = "";
  const running = runServer(
    loadSettings({ flags: { config: file, logLevel: "silent" }, environment: {} }),
  ).catch((error: Error) => {
    outcome = error.message;
  });
  await until("it serves or refuses", async () => {
    if ((await fetch(`http://${apiListen}/readyz`).catch(() => null))?.status === 200)
      outcome = "serves";
    return outcome !== "";
  });
  if (outcome === "serves") await whileServing?.(`http://${apiListen}`);
  process.emit("SIGTERM");
  await running;
  return outcome;
}

/** The URL of a peer port for this replica. */
export function peerPortOf(t: TestContext, replica: Replica): Promise<string> {
  return listenForPeers(t, fakeDeps({ replica }));
}
