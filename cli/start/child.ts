/** Runs a server or worker as a child of `epoxy start`, which controls it over the IPC channel. */
import { EpoxyError } from "../../protocol/errors.ts";
import { systemClock } from "../../server/clock.ts";
import { ListenError } from "../../server/http/listen.ts";
import { keep } from "../../server/settings/read-file.ts";
import type { Flags } from "../../server/settings/sources.ts";
import type { Lifecycle } from "../../server/stop-on-signals.ts";
import { exit, stackOf, UsageError } from "../exit.ts";
import type { FromChild, PassedFiles, Role, ToChild } from "./messages.ts";

export async function runChild(role: Role, flags: Flags, awaitsFiles: boolean): Promise<void> {
  if (process.send === undefined)
    throw new UsageError(`--child is internal to epoxy start: run \`epoxy ${role}\` instead`);
  const lifecycle = followSupervisor();
  if (awaitsFiles) {
    const { files } = await new Promise<PassedFiles>((resolve) => process.once("message", resolve));
    for (const [path, content] of Object.entries(files)) keep(path, Buffer.from(content, "base64"));
  }
  try {
    const { reloadSettings } = await import("../commands/config.ts");
    // The supervisor has accepted the settings, perhaps before a secret was rotated.
    const load = () => reloadSettings(flags, role);
    const settings = load();
    if (role === "server")
      await (await import("../../server/run-server.ts")).runServer(settings, load, lifecycle);
    else await (await import("../../server/run-worker.ts")).runWorker(settings, load, lifecycle);
    process.exit(exit.done);
  } catch (error) {
    send(failureOf(error), () => process.exit(exit.error));
  }
}

function followSupervisor(): () => Lifecycle {
  const stopping = new AbortController();
  const skipsDelay = new AbortController();
  let isAssembled = false;
  const stop = () => {
    // A process that still waits for its store has nothing to shut down.
    if (!isAssembled) process.exit(exit.done);
    stopping.abort();
  };
  process.on("message", (message: ToChild | PassedFiles) => {
    if (typeof message !== "string") return;
    if (message === "reload") return void process.emit("SIGHUP", "SIGHUP");
    if (message === "stop") skipsDelay.abort();
    stop();
  });
  process.on("SIGTERM", stop).on("SIGINT", stop);
  process.on("SIGHUP", () => undefined);
  // The channel closes when the supervisor is killed. The child dies at once too, so that its ports
  // are free for the next start.
  const die = () => void process.kill(process.pid, "SIGKILL");
  process.on("disconnect", die);
  if (!process.connected) die();
  return () => {
    isAssembled = true;
    return {
      stopping: stopping.signal,
      delay: (ms) => systemClock.sleep(ms, skipsDelay.signal),
      onStarted: () => send({ kind: "started" }),
    };
  };
}

/** The callback also receives the error of a closed channel, which `disconnect` handles. */
function send(message: FromChild, then: () => void = () => {}): void {
  process.send?.(message, undefined, undefined, then);
}

function failureOf(error: unknown): FromChild {
  if (error instanceof UsageError || error instanceof ListenError)
    return { kind: "failed", cause: error.message, isPermanent: true };
  // A wrong identity and a refused bootstrap are badRequest. An unavailable store has other codes.
  if (error instanceof EpoxyError)
    return { kind: "failed", cause: error.message, isPermanent: error.code === "badRequest" };
  return { kind: "failed", cause: stackOf(error), isPermanent: false };
}
