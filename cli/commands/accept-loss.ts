/**
 * `epoxy accept-loss`: lets one datacenter serve without its lost records, so that the others can
 * rejoin from it.
 */
import type { Command } from "commander";
import { localServerOf } from "../config-option.ts";
import { clientOptions, globalOptions } from "../context.ts";
import { request } from "../direct-request.ts";
import { UsageError } from "../exit.ts";
import { json, line } from "../output.ts";
import { createProgressLine } from "../wait-line.ts";
import { explainOlderServer } from "./verify.ts";

export async function acceptLoss(
  { yes, config }: { readonly yes?: boolean; readonly config?: string },
  command: Command,
): Promise<void> {
  const options = { ...localServerOf({ config }), ...globalOptions(command) };
  const { endpoints, token, timeoutMs: _, ...tls } = clientOptions(options);
  const [url] = endpoints;
  if (url === undefined || endpoints.length > 1)
    throw new UsageError(
      "give --api with one address: that of the datacenter whose data is to stay",
    );
  if (yes !== true)
    throw new UsageError(
      `this gives up the records that ${url} has lost, even if another datacenter has them: save every store and the output of epoxy verify, as docs/operating/lost-records.md says, then add --yes`,
    );
  const send = async (): Promise<string> => {
    const body = await request({ url, token, tls }, "/v1/verify/accept-loss", {}).catch(
      explainOlderServer,
    );
    return ((await body.json()) as { readonly status: string }).status;
  };
  const progress = createProgressLine(options.json !== true);
  let status = await send();
  const isNeeded = status !== "notNeeded";
  try {
    for (; status === "inProgress"; status = await send())
      progress.say("counting the records that are left");
  } finally {
    progress.done();
  }
  if (options.json === true) json({ accepted: isNeeded });
  else if (isNeeded)
    line(
      `${url} serves again, without its lost records. Import those from the backups of the other datacenters, and then let these rejoin one at a time.`,
    );
  else line(`${url} knows of no lost records; nothing was changed`);
}
