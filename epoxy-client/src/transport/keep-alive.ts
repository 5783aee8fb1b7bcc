/** Keeps the connection for writes from becoming idle (spec/CLIENT.md step 17). */
import { exchange } from "./http.ts";
import { NoResponse } from "./pending.ts";
import type { Transport } from "./transport.ts";

/**
 * The agent closes an idle connection after 4 s, or after 3 s if a proxy announces a keep-alive
 * timeout of 5 s, as Apache does.
 */
const intervalMs = 2_500;

/** Runs until the client is closed. Its timer does not keep the process alive. */
export async function keepVoterConnection(transport: Transport): Promise<void> {
  const { endpoints, runtime, closed } = transport;
  const preferred = () => endpoints.order("voter")[0] as string;
  while (!closed.aborted) {
    const url = preferred();
    await ping(transport, url);
    // The first response may reveal a learner.
    if (preferred() !== url) await ping(transport, preferred());
    await runtime.sleep(intervalMs, [closed], "mayEnd");
  }
}

async function ping(transport: Transport, url: string): Promise<void> {
  try {
    const response = await exchange(transport, {
      method: "GET",
      url: `${url.replace(/(?<!\/)\/+$/, "")}/healthz`,
      headers: transport.cluster.headers(),
      timeoutMs: intervalMs,
      graceMs: 0,
      signal: transport.closed,
    });
    transport.endpoints.observe(url, response);
  } catch (error) {
    if (!(error instanceof NoResponse)) throw error;
    transport.endpoints.check(url);
  }
}
