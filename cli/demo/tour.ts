/**
 * `npm run demo`: starts a cluster of 3 datacenters, and shows what it can do and which failures it
 * survives.
 */
import { type LocalCluster, startCluster } from "../dev/cluster.ts";
import { type Invocation, invocationOf } from "../dev/invocation.ts";
import { lastCause } from "../dev/logs.ts";
import { banner } from "../dev/messages.ts";
import { createProgress, createProgressLine } from "../dev/progress.ts";
import { stayUp } from "../dev/stay-up.ts";
import { stopOnSignals } from "../dev/stop-on-signals.ts";
import type { Died } from "../dev/supervised.ts";
import { type ExitCode, exit, stackOf } from "../exit.ts";
import { note } from "../output.ts";
import { createStage, DemoFailure, type Stage, say, title } from "./stage.ts";
import {
  addDatacenter,
  loseAndHeal,
  passLock,
  raceForKeys,
  readNearby,
  verifyAll,
  writeEverywhere,
} from "./steps.ts";

const steps = [
  writeEverywhere,
  raceForKeys,
  readNearby,
  addDatacenter,
  loseAndHeal,
  passLock,
  verifyAll,
];
const regions = ["CA", "VA", "EU"] as const;

type DemoOptions = { readonly port?: number; readonly stay: boolean; readonly verbose: boolean };

export async function runDemo(options: DemoOptions): Promise<ExitCode> {
  const { signal } = stopOnSignals(new DemoFailure("stopped"));
  const invocation = invocationOf("demo");
  title("Epoxy: one key-value store in several datacenters, and no leader");
  say(
    "   Each datacenter runs on this machine, with a Redis, a server and a worker. They share one Temporal.",
  );
  say(
    "   Messages between them are delayed as between California (dc-1), Virginia (dc-2) and Ireland (dc-3).",
  );
  const cluster = await start(options, signal, invocation);
  const stage = createStage(cluster, signal);
  let hasFailed = true;
  try {
    const code = await tour(stage);
    hasFailed = code !== exit.done && !signal.aborted;
    if (!options.stay || signal.aborted) return code;
    const announce = async () => {
      const { port, folder } = cluster;
      title("The cluster stays up for you");
      say(
        banner(
          {
            view: await cluster.describe(),
            port,
            folder,
            isTemporary: !hasFailed,
            regions: cluster.regions(),
          },
          invocation,
        ),
      );
    };
    await stayUp(cluster, { signal, announce, printsOperations: true });
    return code;
  } finally {
    say("   Stopping.");
    await Promise.all([...stage.clients.values()].map((client) => client.close()));
    // After a failure, the folder with the logs is kept.
    await cluster.stop({ keepFolder: hasFailed });
  }
}

async function start(
  { port, verbose }: DemoOptions,
  signal: AbortSignal,
  invocation: Invocation,
): Promise<LocalCluster> {
  const progress = verbose
    ? createProgress(process.stdout)
    : createProgressLine(process.stdout, "   Starting 3 datacenters");
  let isUp = false;
  // A start that fails reports the last cause itself.
  const onDied = ({ name, how, tail }: Died) =>
    isUp || verbose ? note(`   ${name} ended unexpectedly (${how})${lastCause(tail)}`) : undefined;
  try {
    const wanted = {
      ...(port === undefined ? {} : { port }),
      datacenters: regions.length,
      regions,
    };
    const cluster = await startCluster(
      { ...wanted, restart: true, signal, invocation },
      { onProgress: progress.say, onDied },
    );
    isUp = true;
    return cluster;
  } finally {
    progress.done(isUp ? "   Started 3 datacenters" : undefined);
  }
}

async function tour(stage: Stage): Promise<ExitCode> {
  for (const step of steps) {
    if (stage.signal.aborted) return exit.error;
    try {
      await step(stage);
    } catch (error) {
      if (stage.signal.aborted) return exit.error;
      say(`   FAILED: ${error instanceof Error ? error.message : String(error)}`);
      if (!(error instanceof DemoFailure) && error instanceof Error) note(stackOf(error));
      note(`   The logs are in ${stage.cluster.folder}/logs`);
      return exit.error;
    }
  }
  title("Every step succeeded.");
  return exit.done;
}
