/** `epoxy dev add`, `stop` and `start`: change the local cluster that runs in another terminal. */
import { integer } from "../context.ts";
import { sendOperation } from "../dev/control-client.ts";
import { invocationOf } from "../dev/invocation.ts";
import { defaultPort } from "../dev/layout.ts";
import { controlCommand, outcomeText } from "../dev/messages.ts";
import {
  type Operation,
  type OperationCode,
  OperationError,
  type Outcome,
} from "../dev/operation-types.ts";
import { portIsTaken } from "../dev/processes.ts";
import { createProgressLine, type Progress } from "../dev/progress.ts";
import { CommandError, type ExitCode, exit } from "../exit.ts";
import { io } from "../io.ts";
import { json, line } from "../output.ts";

const exitCodes: Partial<Record<OperationCode, ExitCode>> = {
  badRequest: exit.usage,
  unknownDatacenter: exit.usage,
  noCluster: exit.unreachable,
  noQuorum: exit.unreachable,
  coordinatorDown: exit.unreachable,
};

export async function control(
  operation: Operation,
  options: { readonly port?: string; readonly json?: boolean },
): Promise<void> {
  const port =
    options.port === undefined
      ? defaultPort
      : integer("--port", options.port, { min: 1_024, max: 65_500 });
  const asJson = options.json === true;
  try {
    const outcome = await perform(operation, port, !asJson);
    if (asJson) json(outcome);
    else line(outcomeText(operation.kind, outcome));
  } catch (error) {
    if (!(error instanceof OperationError)) throw error;
    if (asJson) json({ error: { code: error.code, message: error.message } });
    const { epoxy } = invocationOf("dev");
    const commands = error.startFirst
      .map((name) => `\n  ${controlCommand(epoxy, `start ${name}`, port)}`)
      .join("");
    throw new CommandError(
      `${error.message}${commands === "" ? "" : `. First run:${commands}`}`,
      exitCodes[error.code] ?? exit.error,
    );
  }
}

async function perform(
  operation: Operation,
  port: number,
  showsProgress: boolean,
): Promise<Outcome> {
  // Created at the first step, so that a rejected operation prints only its error.
  let progress = null as Progress | null;
  const say = (number: number, text: string) => {
    if (!showsProgress) return;
    progress ??= createProgressLine(
      io().stderr,
      `${operation.kind === "add" ? "Adding" : "Starting"} dc-${number}`,
    );
    progress.say(number, text);
  };
  const outcome = await sendOperation(port, operation, say).finally(() => progress?.done());
  if (outcome === null) throw new OperationError("noCluster", await whyNoCluster(port));
  return outcome;
}

async function whyNoCluster(port: number): Promise<string> {
  // Temporal's port is the first that a starting cluster opens.
  if (await portIsTaken(port + 1))
    return `no local cluster accepts commands on --port ${port}, but its ports are in use: it may still be starting, or belong to another user`;
  const start = invocationOf("dev").withOptions(port === defaultPort ? "" : `--port ${port}`);
  return `no local cluster is running on --port ${port}: give the --port of a running one, or start one with: ${start}`;
}
