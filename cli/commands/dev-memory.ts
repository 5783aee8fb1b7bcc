/** `epoxy dev --memory`: the test server, for programs in any language. */
import { once } from "node:events";
import { startTestServer } from "../../server/test-server/index.ts";
import { integer } from "../context.ts";
import { invocationOf } from "../dev/invocation.ts";
import { defaultPort, portsPerDatacenter } from "../dev/layout.ts";
import { stopOnSignals } from "../dev/stop-on-signals.ts";
import { json, line, note } from "../output.ts";

type Options = { readonly port?: string; readonly json?: boolean };

const KEEPS_NOTHING =
  "This server keeps nothing: its data is in memory, and is lost when it stops.";

const putGreeting = (url: string) => `${invocationOf("dev").epoxy} --api ${url} put greeting hello`;

/** @param firstCommand what the banner suggests trying against the server at this URL */
export async function devMemory(options: Options, firstCommand = putGreeting): Promise<void> {
  const port = apiPortOf(options.port);
  const { signal } = stopOnSignals();
  const { url, close } = await startTestServer({ port });
  // A reader may want only the first line, as `head -1`. The server continues then.
  process.stdout.removeAllListeners("error").on("error", () => undefined);
  if (options.json === true) {
    note(KEEPS_NOTHING);
    json({ datacenters: [{ id: 1, name: "dc-1", status: "active", api: url }], console: url });
  } else line(banner(url, firstCommand(url)));
  if (!signal.aborted) await once(signal, "abort");
  await close();
}

/** The port of a local cluster's first datacenter, so that programs find either at one address. */
function apiPortOf(given: string | undefined): number {
  if (given === "0") return 0;
  const base =
    given === undefined ? defaultPort : integer("--port", given, { min: 1_024, max: 65_500 });
  return base + portsPerDatacenter;
}

function banner(url: string, command: string): string {
  return [
    KEEPS_NOTHING,
    "",
    `API and console: ${url}`,
    `Try in another terminal: ${command}`,
    "Press Ctrl-C to stop the server.",
  ].join("\n");
}
