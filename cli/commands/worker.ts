import type { Flags } from "../../server/settings/sources.ts";
import { reloadSettings, settingsOf } from "./config.ts";
import { endOnFailure } from "./end-on-failure.ts";

export async function worker(flags: Flags): Promise<void> {
  const settings = settingsOf(flags, "worker");
  await endOnFailure(async () =>
    (await import("../../server/run-worker.ts")).runWorker(settings, () =>
      reloadSettings(flags, "worker"),
    ),
  );
}
