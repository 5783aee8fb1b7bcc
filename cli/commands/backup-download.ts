/** The requests of `epoxy backup` to one address. */

import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { staleByDefault } from "../../server/backup/mark-stale.ts";
import type { Head } from "../../server/backup/write.ts";
import { type Body, nothingHappenedAt, request, type Server } from "../direct-request.ts";
import { messageOf } from "../exit.ts";
import { note } from "../output.ts";
import { createTerminalLine } from "../wait-line.ts";

type Chunks = AsyncIterable<Uint8Array>;
/** `end` must be called, even if writing failed: it closes the connection. */
export type Download = { readonly chunks: Chunks; end(): void };
type DownloadOptions = {
  readonly allowsStale: boolean;
  readonly incomplete: boolean;
  readonly showsProgress: boolean;
  isClean(): boolean;
};

/** @throws NothingHappened. `chunks` throw it too, if the connection breaks */
export async function download(
  server: Server,
  { allowsStale, incomplete, showsProgress, isClean }: DownloadOptions,
): Promise<Download> {
  const { url } = server;
  const path = incomplete ? "/v1/backup?incomplete=true" : "/v1/backup";
  const body = await (allowsStale || incomplete ? request(server, path) : getFresh(server));
  const progress = createTerminalLine(showsProgress);
  async function* received() {
    let bytes = 0;
    try {
      for await (const chunk of body as Chunks) {
        bytes += chunk.length;
        progress.say(`${(bytes / 1_000_000).toFixed(1)} MB from ${url}`);
        yield chunk;
      }
    } catch (error) {
      const kept = isClean() ? "Nothing of it was kept: try" : "Try";
      const message = `the backup from ${url} broke off (${(error as Error).message}). ${kept} again, or choose another datacenter with --api URL`;
      throw nothingHappenedAt(
        url,
        { code: "brokenOff", message, status: null, details: {} },
        error as Error,
      );
    }
  }
  const end = () => {
    progress.done();
    body.destroy();
  };
  return { chunks: allowsStale ? staleByDefault(received(), `what ${url} sent`) : received(), end };
}

/**
 * Reports a saved backup for the server's metrics. Never rejects, because the backup is good either
 * way.
 */
export async function reportSavedBackup(server: Server, head: Head): Promise<void> {
  // Servers up to 0.3.0 have neither this field nor the route.
  if (head.stale !== false) return;
  try {
    await (await request(server, "/v1/backup/confirm", head)).dump();
  } catch (error) {
    note(
      `Warning: the backup is complete, but the server has not recorded it, so an alert on its age may fire: ${messageOf(error)}`,
    );
  }
}

async function getFresh(server: Server): Promise<Body> {
  try {
    return await request(server, "/v1/backup?read=linearizable");
  } catch (error) {
    if (!isUnknownParameter(error)) throw error;
  }
  // Servers up to 0.3.0 run the read barrier only for a linearizable list.
  const page = await request(server, "/v1/kv?read=linearizable&limit=1&keysOnly=true").catch(
    (error: unknown) => {
      if (!isUnknownParameter(error)) throw error;
      throw nothingHappenedAt(server.url, {
        ...error,
        message: `${server.url} is too old to confirm that it is up to date: upgrade it`,
      });
    },
  );
  await page.dump();
  return request(server, "/v1/backup");
}

function isUnknownParameter(error: unknown): error is NothingHappened {
  return error instanceof NothingHappened && error.status === 400 && error.code === "badRequest";
}
