import type { Flags } from "../../server/settings/sources.ts";
import { reloadSettings, settingsOf } from "./config.ts";
import { endOnFailure } from "./end-on-failure.ts";

export async function server(flags: Flags): Promise<void> {
  const settings = settingsOf(flags);
  await endOnFailure(async () =>
    (await import("../../server/run-server.ts")).runServer(settings, () => reloadSettings(flags)),
  );
}
