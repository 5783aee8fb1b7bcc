/** The worker thread that runs the servers of `startTestServer`. */
import { type MessagePort, parentPort } from "node:worker_threads";
import { EpoxyError } from "../../protocol/errors.ts";
import { asObject, onlyFields } from "../http/fields.ts";
import { expected } from "../http/json.ts";
import { ListenError } from "../http/listen.ts";
import { type MemoryServer, startMemoryServer } from "./memory-server.ts";
import type { ThreadMessage, ThreadRequest } from "./messages.ts";

/**
 * The thread outlives its last server by this time, so that the next test finds the code loaded.
 * Then it ends, because Jest reloads the package for each file, and threads would pile up.
 */
const IDLE_MS = 2_000;
const PORT_MAX = 65_535;

const parent = parentPort as MessagePort;
const servers = new Map<number, MemoryServer>();
const post = (message: ThreadMessage) => parent.postMessage(message);
const idleTimer = setTimeout(() => {
  if (servers.size === 0) post({ kind: "idle" });
}, IDLE_MS);

parent.on("message", async (request: ThreadRequest) => {
  const { id, method } = request;
  try {
    post({ kind: "done", id, url: (await handle(request)).url });
  } catch (error) {
    const remedy = error instanceof ListenError ? ". Choose another port, or 0 for a free one" : "";
    const message = `${(error as Error).message}${remedy}`;
    const isMisuse = error instanceof EpoxyError && error.code === "badRequest";
    const call = method === "start" ? "startTestServer" : method;
    post({ kind: "failed", id, message: isMisuse ? `${call}: ${message}` : message, isMisuse });
  }
  idleTimer.refresh();
});

async function handle(request: ThreadRequest): Promise<MemoryServer> {
  if (request.method === "start") {
    const started = await startMemoryServer({ port: portOf(request.options) });
    servers.set(request.id, started);
    return started;
  }
  const server = servers.get(request.server) as MemoryServer;
  if (request.method === "close") {
    servers.delete(request.server);
    await server.close();
  } else await server[request.method](request.options);
  return server;
}

/** @throws EpoxyError badRequest */
function portOf(options: unknown): number {
  const { port = 0 } = onlyFields(asObject(options, "the argument"), ["port"], "the argument");
  if (typeof port !== "number" || !Number.isInteger(port) || port < 0 || port > PORT_MAX)
    throw expected("port", `an integer from 0 to ${PORT_MAX}`);
  return port;
}
