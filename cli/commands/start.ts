import type { Flags } from "../../server/settings/sources.ts";
import { exit } from "../exit.ts";
import type { Role } from "../start/messages.ts";
import type { Service } from "../start/service.ts";

/**
 * A terminal sends Ctrl-C to npm and to its children, and npm sends it to them again. Only a later
 * signal is a second one.
 */
const SAME_CTRL_C_MS = 1_000;

type Options = Flags & { readonly child?: Role; readonly awaitsFiles?: boolean };

export async function start({ child, awaitsFiles = false, ...flags }: Options): Promise<void> {
  if (child !== undefined)
    return (await import("../start/child.ts")).runChild(child, flags, awaitsFiles);
  let service: Service | null = null;
  let interruptedMs = Number.NEGATIVE_INFINITY;
  const onSignal = (signal: NodeJS.Signals) => {
    if (signal === "SIGINT" && performance.now() - interruptedMs < SAME_CTRL_C_MS) return;
    if (signal === "SIGINT") interruptedMs = performance.now();
    if (service !== null) service.onSignal(signal);
    else if (signal !== "SIGHUP") process.exit(exit.done);
  };
  // Before anything else is loaded, because the kernel discards the signals for which PID 1 has no
  // handler.
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, onSignal);
  service = (await import("../start/service.ts")).startService(flags);
  process.exitCode = await service.exitCode;
}
