/**
 * `epoxy backup FILE`: writes a replica's snapshot to FILE. It succeeds only if every byte was
 * checked.
 */

import type { Command } from "commander";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { followToken, tlsOf } from "../client-credentials.ts";
import { endpointOptions, globalOptions } from "../context.ts";
import { CommandError, exit, messageOf } from "../exit.ts";
import { io } from "../io.ts";
import { json, line, note } from "../output.ts";
import { resolvePlace } from "../output-file.ts";
import { type Download, download, reportSavedBackup } from "./backup-download.ts";
import { fileTarget, streamTarget } from "./backup-target.ts";

/**
 * `refusal`: why this address gave no fresh backup. An attempt that has one accepts a stale backup.
 */
type Attempt = { readonly url: string; readonly refusal?: RequestError };

type Options = {
  readonly strict?: boolean;
  readonly incomplete?: boolean;
  readonly confirm?: boolean;
};

export async function backup(
  file: string,
  { strict = false, incomplete = false, confirm: confirms = true }: Options,
  command: Command,
): Promise<void> {
  const options = globalOptions(command);
  const { endpoints } = endpointOptions(options);
  // A download may outlast its token.
  const token = followToken(options);
  const tls = tlsOf(options);
  const place = await resolvePlace(file, 1);
  const name = file === "-" ? "standard output" : file;
  const target = place.kind === "file" ? fileTarget(place, strict) : streamTarget(place);
  // If the reader of a pipe ends early, this process ends, and the backup is not complete. So the
  // exit code is an error until the end.
  io().exitCode = exit.error;
  let last: unknown = null;
  // An address that refuses a fresh backup is appended, so a stale backup is accepted only after
  // all addresses were tried.
  const attempts: Attempt[] = endpoints.map((url) => ({ url }));
  for (const { url, refusal } of attempts) {
    const allowsStale = refusal !== undefined;
    let coming: Download | null = null;
    try {
      coming = await download(
        { url, token: token(), tls },
        { allowsStale, incomplete, showsProgress: options.json !== true, isClean: target.isClean },
      );
      const { head, keys } = await target.keep(coming.chunks, url);
      const of = `${quantity(keys, "key")}, deleted ones included, of cluster ${head.cluster} (${head.clusterId}), from replica ${head.replica} in epoch ${head.epoch}`;
      if (options.json === true) json({ file, ...head, keys });
      else line(`${name}: ${of}${target.proviso}`);
      if (head.incomplete === true)
        note(
          "Warning: this backup is marked as incomplete. If the datacenter has lost records, it lacks them.",
        );
      else if (head.stale === true) {
        note(
          "Warning: this backup is marked as stale, and may lack acknowledged writes of any age.",
        );
        if (allowsStale) note(messageOf(refusal));
        note(
          "Give --api the address of a datacenter that has a quorum. With --strict, a stale backup is an error and replaces no file.",
        );
      }
      io().exitCode = exit.done;
      if (confirms) await reportSavedBackup({ url, token: token(), tls }, head);
      return;
    } catch (error) {
      // The exit code is that of the last address, whether or not earlier ones were tried again.
      if (!allowsStale || coming !== null || url === endpoints.at(-1)) last = error;
      if (!target.isClean() || error instanceof CommandError) break;
      if (
        !strict &&
        !incomplete &&
        !allowsStale &&
        error instanceof RequestError &&
        error.status !== null
      )
        attempts.push({ url, refusal: error });
    } finally {
      coming?.end();
    }
  }
  const { syscall } = last as NodeJS.ErrnoException;
  if (syscall !== undefined)
    throw new CommandError(`${name} cannot be written: ${whyUnreadable(last)}`);
  if (!target.isClean()) note(`The data written to ${name} is not a complete backup: delete it.`);
  throw last;
}
