import { quantity } from "../../lib/input/quantity.ts";
import { integer } from "../context.ts";
import { type LocalCluster, startCluster } from "../dev/cluster.ts";
import { invocationOf } from "../dev/invocation.ts";
import { limits } from "../dev/layout.ts";
import { lastCause } from "../dev/logs.ts";
import { banner } from "../dev/messages.ts";
import type { ProcessKind } from "../dev/processes.ts";
import { createProgress, createProgressLine, type Progress } from "../dev/progress.ts";
import { sizeOfFolder, type Wanted } from "../dev/state.ts";
import { stayUp } from "../dev/stay-up.ts";
import { stopOnSignals } from "../dev/stop-on-signals.ts";
import { parseStore } from "../dev/stores.ts";
import type { Died } from "../dev/supervised.ts";
import { parseRegions, regions } from "../dev/wan.ts";
import { exit } from "../exit.ts";
import { json, line, note, table } from "../output.ts";

type Options = {
  readonly datacenters?: string;
  readonly servers?: string;
  readonly learners?: string;
  readonly port?: string;
  readonly wan?: string;
  readonly store?: string;
  readonly tls?: boolean;
  readonly consul?: boolean;
  readonly restart: boolean;
  readonly json?: boolean;
  readonly verbose?: boolean;
  readonly data?: string;
};

export async function dev(options: Options): Promise<void> {
  if (options.wan === "list") {
    line(table(["region", "where"], Object.entries(regions)));
    return;
  }
  const wanted = wantedOf(options);
  const size = sizeOfFolder(wanted);
  const addedRegions = size.added.map(({ region }) => region);
  const wan =
    options.wan === undefined
      ? null
      : parseRegions(options.wan, size.datacenters + size.learners, addedRegions);
  const { signal } = stopOnSignals();
  const invocation = invocationOf("dev");
  const asJson = options.json === true;
  const count = size.datacenters + size.learners + size.added.length;
  const datacenters = quantity(count, "datacenter");
  const progress = progressOf(options, `Starting ${datacenters}`);
  let isUp = false;
  let cluster: LocalCluster;
  try {
    cluster = await startCluster(
      {
        ...wanted,
        regions: wan,
        restart: options.restart,
        consul: options.consul === true,
        signal,
        invocation,
      },
      {
        onProgress: progress.say,
        // On a terminal, the cursor is at the end of the progress line.
        onWarning: (text) => note(`${process.stderr.isTTY ? "\n" : ""}epoxy: warning: ${text}`),
        // A start that fails reports the last cause itself.
        onDied: (died) => (isUp || options.verbose === true ? reportDeath(died, isUp) : undefined),
        // With --json, the first line must describe the cluster. Restarts before it are not
        // printed.
        onRestarted: (event) => (isUp ? reportRestart(event, asJson) : undefined),
      },
    );
  } catch (error) {
    progress.done();
    if (!signal.aborted) throw error;
    note("epoxy: stopped before the cluster was up");
    process.exitCode = exit.error;
    return;
  }
  progress.done(`Started ${datacenters}`);
  // A reader may want only the first line, as `head -1`. The cluster continues then.
  process.stdout.removeAllListeners("error").on("error", () => undefined);
  const announce = async () => {
    const view = await cluster.describe();
    isUp = true;
    const { port, folder } = cluster;
    if (asJson) json(view);
    else
      line(
        banner(
          { view, port, folder, isTemporary: wanted.data === undefined, regions: wan },
          invocation,
        ),
      );
  };
  try {
    await stayUp(cluster, { signal, announce, printsOperations: !asJson });
    if (!asJson) note("stopping");
  } finally {
    await cluster.stop();
  }
  process.exitCode = exit.done;
}

function progressOf(options: Options, title: string): Progress {
  if (options.verbose === true) return createProgress(process.stderr);
  return createProgressLine(
    options.json === true ? { write: () => undefined } : process.stderr,
    title,
  );
}

function wantedOf(options: Options): Wanted {
  const number = (name: string, text: string | undefined, min: number, max: number) =>
    text === undefined ? undefined : integer(name, text, { min, max });
  const found = {
    datacenters: number("--datacenters", options.datacenters, 1, limits.datacenters),
    servers: number("--servers", options.servers, 1, limits.servers),
    learners: number("--learners", options.learners, 0, limits.learners),
    port: number("--port", options.port, 1_024, 65_500),
    stores: options.store?.split(",").map(parseStore),
    tls: options.tls,
    data: options.data,
  };
  return Object.fromEntries(
    Object.entries(found).filter(([, value]) => value !== undefined),
  ) as Wanted;
}

function reportDeath(died: Died, isUp: boolean): void {
  const cause = isUp ? "" : lastCause(died.tail);
  note(
    `${died.name} ended unexpectedly (${died.how})${isUp ? "" : " while starting"}: see its log, ${died.logFile}${cause}`,
  );
}

function reportRestart(
  event: { datacenter: number; process: ProcessKind; pid: number },
  asJson: boolean,
): void {
  if (asJson) json({ event: "restarted", ...event });
  else
    line(
      `${event.process === "temporal" ? "temporal" : `dc-${event.datacenter} ${event.process}`} was started again, process ${event.pid}`,
    );
}
