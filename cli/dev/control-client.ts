/** Sends an operation to the `epoxy dev` that runs on a port, through its control socket. */
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { type ControlResponse, connectTo, controlFolders, controlRoots } from "./control-socket.ts";
import { type Operation, OperationError, type Outcome } from "./operation-types.ts";

/** @returns null if this user runs no cluster on the port. @throws OperationError */
export async function sendOperation(
  port: number,
  operation: Operation,
  say: (number: number, text: string) => void,
  roots: readonly string[] = controlRoots(),
): Promise<Outcome | null> {
  for (const folder of controlFolders(port, roots)) {
    const socket = await connectTo(folder);
    if (socket !== null) return exchange(socket, operation, say).finally(() => socket.destroy());
  }
  return null;
}

function exchange(
  socket: Socket,
  operation: Operation,
  say: (number: number, text: string) => void,
): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    const lost = () =>
      reject(new OperationError("failed", "the cluster ended before the operation had finished"));
    socket.once("close", lost).write(`${JSON.stringify(operation)}\n`);
    createInterface({ input: socket })
      .on("error", lost)
      .on("line", (line) => {
        let response: ControlResponse;
        try {
          response = JSON.parse(line) as ControlResponse;
        } catch {
          // The last line is incomplete if the cluster was killed while it wrote.
          return lost();
        }
        if ("progress" in response) say(response.progress.number, response.progress.text);
        else if ("outcome" in response) resolve(response.outcome);
        else
          reject(
            new OperationError(
              response.error.code,
              response.error.message,
              response.error.startFirst,
            ),
          );
      });
  });
}
