/** Serves the operations of a local cluster on its control socket. */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { CommandError, messageOf } from "../exit.ts";
import {
  type ControlResponse,
  connectTo,
  controlFolders,
  controlRoots,
  folderPrefix,
  socketIn,
  socketPathBytesMax,
} from "./control-socket.ts";
import { type Operation, OperationError } from "./operation-types.ts";
import type { Operations } from "./operations.ts";
import { isStoreKind } from "./stores.ts";
import type { Watchdog } from "./watchdog.ts";

export type ControlServer = {
  /**
   * Stops accepting requests and deletes the socket. An operation in flight still gets its
   * response.
   */
  close(): void;
};
type ControlOptions = {
  readonly port: number;
  readonly operations: Operations;
  readonly watchdog: Pick<Watchdog, "add" | "remove">;
  readonly roots?: readonly string[];
};

const requestLengthMax = 4_096;

/** @throws CommandError if the socket cannot be created in any of the roots */
export async function serveControl({
  port,
  operations,
  watchdog,
  roots = controlRoots(),
}: ControlOptions): Promise<ControlServer> {
  await deleteStale(port, roots);
  const folder = createFolder(port, roots);
  watchdog.add(folder);
  const idle = new Set<Socket>();
  const server = createServer((socket) => {
    idle.add(socket);
    // A client that disconnects does not cancel its operation, which would leave a datacenter half
    // added.
    socket.on("error", () => undefined).once("close", () => idle.delete(socket));
    onFirstLine(socket, (line) => {
      idle.delete(socket);
      void respond(socket, line, operations);
    });
  });
  const close = () => {
    server.close();
    for (const socket of idle) socket.destroy();
    rmSync(folder, { recursive: true, force: true });
    watchdog.remove(folder);
  };
  try {
    await once(server.listen(socketIn(folder)), "listening");
  } catch (error) {
    close();
    throw new CommandError(`cannot listen on ${socketIn(folder)}: ${messageOf(error)}`);
  }
  return { close };
}

/** A folder stays behind if `epoxy dev` and its watchdog were both killed. */
async function deleteStale(port: number, roots: readonly string[]): Promise<void> {
  for (const folder of controlFolders(port, roots)) {
    const socket = await connectTo(folder);
    if (socket === null) rmSync(folder, { recursive: true, force: true });
    else socket.destroy();
  }
}

function createFolder(port: number, roots: readonly string[]): string {
  const reasons: string[] = [];
  for (const root of roots) {
    const prefix = join(root, folderPrefix(port));
    try {
      // mkdtemp appends six characters, and creates the folder with mode 0700.
      if (Buffer.byteLength(socketIn(`${prefix}123456`)) <= socketPathBytesMax)
        return mkdtempSync(prefix);
      reasons.push(`the path of ${root} is too long for a socket`);
    } catch (error) {
      reasons.push(messageOf(error));
    }
  }
  throw new CommandError(
    `cannot create the control socket (${reasons.join("; ")}): set TMPDIR to a writable folder with a short path`,
  );
}

function onFirstLine(socket: Socket, handle: (line: string) => void): void {
  let received = "";
  socket.setEncoding("utf8").on("data", function read(chunk: string) {
    received += chunk;
    const end = received.indexOf("\n");
    if (end === -1 && received.length <= requestLengthMax) return;
    socket.off("data", read);
    handle(end === -1 || end > requestLengthMax ? "" : received.slice(0, end));
  });
}

async function respond(socket: Socket, line: string, operations: Operations): Promise<void> {
  const send = (response: ControlResponse) =>
    void (socket.writable && socket.write(`${JSON.stringify(response)}\n`));
  let lastText = "";
  const say = (number: number, text: string) => {
    if (text !== lastText) send({ progress: { number, text } });
    lastText = text;
  };
  try {
    send({ outcome: await operations.run(parseOperation(line), say) });
  } catch (error) {
    const { code, message, startFirst } =
      error instanceof OperationError ? error : new OperationError("failed", messageOf(error));
    send({ error: { code, message, startFirst } });
  }
  socket.destroySoon();
}

function parseOperation(line: string): Operation {
  try {
    const { kind, name, region, store } = JSON.parse(line) as Record<string, unknown>;
    if (kind === "add" && (region === null || typeof region === "string")) {
      if (store === undefined) return { kind, region };
      if (isStoreKind(store)) return { kind, region, store };
    }
    if ((kind === "stop" || kind === "start") && typeof name === "string") return { kind, name };
  } catch {
    // Rejected below, like JSON of another shape.
  }
  throw new OperationError(
    "badRequest",
    "the running cluster does not understand this request: is it another version of Epoxy?",
  );
}
