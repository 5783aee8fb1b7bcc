/** `epoxy init NAME=PEER_URL…`: forms a cluster from datacenters that wait with empty stores. */
import { setTimeout as sleep } from "node:timers/promises";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import type { FoundingMember, InitResponse } from "../../epoxy-client/src/core/types.ts";
import { type Context, withClient } from "../context.ts";
import { CommandError, exit, messageOf, tlsHintOf, UsageError } from "../exit.ts";
import { io } from "../io.ts";
import { json, line, note } from "../output.ts";
import { createWaitLine } from "../wait-line.ts";

type Options = {
  readonly single?: boolean;
  readonly wait?: boolean;
  readonly ifNew?: boolean;
  readonly purgeTombstones?: boolean;
};

const POLL_MS = 1_000;
/** The statuses after which the same request may succeed. Null is no response. */
const RETRIED = new Set([null, 429, 502, 503, 504]);
const NOT_PURGING =
  "Purging was not turned on, because an existing cluster keeps its setting, and a restored one keeps its backup's. Run epoxy members purge-tombstones to see what it changes, and how to turn it on.";

export const init = withClient<Options>(async (context, args) => {
  const datacenters = args
    .flatMap((arg) => arg.split(/[\s,]+/))
    .flatMap((word) => (word === "" ? [] : [parseListed(word)]));
  const { single = false, wait = false, ifNew = false, purgeTombstones = true } = context.options;
  const request = () =>
    context.client.init(datacenters, { single, purgeTombstones, ...context.timeoutOption });
  const response = wait ? await untilServing(context, request) : await request();
  if (context.json) json(response);
  if (response.outside.length > 0 && !ifNew)
    throw new CommandError(
      `nothing was changed, because cluster ${response.clusterId} exists already. ${response.outside.join(". ")}`,
    );
  if (!context.json) print(response);
  if (context.options.purgeTombstones === true && !response.purgesTombstones) note(NOT_PURGING);
  return exit.done;
});

/** @throws UsageError */
function parseListed(word: string): FoundingMember {
  const [, name, peerUrl] = /^([^=]+)=(https?:\/\/.+)$/.exec(word) ?? [];
  if (name !== undefined && peerUrl !== undefined) return { name, peerUrl };
  throw new UsageError(
    "give each datacenter as NAME=PEER_URL, with http:// or https://, such as paris=https://10.1.0.1:7111",
  );
}

/**
 * Repeats the request, which is idempotent. It waits for an existing cluster only if that one was
 * still being formed.
 */
async function untilServing(
  context: Context<Options>,
  request: () => Promise<InitResponse>,
): Promise<InitResponse> {
  const progress = createWaitLine(io().stderr);
  let first: InitResponse | null = null;
  try {
    for (; ; await sleep(POLL_MS)) {
      const response = await request().catch(reasonToRetry);
      if (typeof response !== "string") {
        first ??= response;
        const isAwaited = (first.created || first.forming) && response.outside.length === 0;
        if (!isAwaited || (!response.forming && response.waitingFor.length === 0))
          return { ...first, ...response, created: first.created };
      }
      const text = typeof response === "string" ? response : await progressOf(context, response);
      if (!context.json) progress.say(text);
    }
  } finally {
    progress.done();
  }
}

function reasonToRetry(error: unknown): string {
  if (
    !(error instanceof RequestError) ||
    !RETRIED.has(error.status) ||
    error.code === "badRequest" ||
    tlsHintOf(error) !== null
  )
    throw error;
  return `waiting: ${messageOf(error)}`;
}

/** The coordinator knows why a datacenter has not joined, for example that its Temporal is down. */
async function progressOf(
  { client }: Context<Options>,
  { waitingFor }: InitResponse,
): Promise<string> {
  const detail = (await client.cluster().catch(() => null))?.reconfiguration?.detail;
  return `forming: ${detail || waitingFor.join("; ")}`;
}

function print({
  clusterId,
  created,
  restoredFrom,
  forming,
  purgesTombstones,
  outside,
  waitingFor,
}: InitResponse): void {
  const origin =
    restoredFrom === undefined ? "" : ` from the backup that was restored in ${restoredFrom}`;
  const done = created
    ? `cluster ${clusterId} was formed${origin}`
    : `cluster ${clusterId} exists already; nothing was changed`;
  line(created && forming ? `cluster ${clusterId} is being formed${origin}` : done);
  if (purgesTombstones) note("The cluster purges tombstones.");
  for (const reason of [...outside, ...(forming ? [] : waitingFor)]) note(reason);
  if (forming)
    note(
      "It serves once all datacenters vote. That continues by itself; the same command with --wait shows the progress.",
    );
}
