/** `epoxy import FILE`: writes the keys of an export of Epoxy, Consul or etcd. Nothing is written before the whole file was checked. */

import { setTimeout as sleep } from "node:timers/promises";
import { fromWire, toShortWire } from "../../epoxy-client/src/bytes.ts";
import type { Client, WireBytes } from "../../epoxy-client/src/client.ts";
import { NothingHappened } from "../../epoxy-client/src/errors.ts";
import type { CommandJson, ResultJson } from "../../epoxy-client/src/types.ts";
import { EntryDecoder } from "../../input/entries.ts";
import type { Entry, EntryFormat } from "../../input/entry-formats.ts";
import { InputError } from "../../input/input-error.ts";
import { jsonValuesOf } from "../../input/json-values.ts";
import { uncompressed } from "../../input/uncompressed.ts";
import { whyUnreadable } from "../../input/unreadable.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { keyFromJson } from "../../server/http/json.ts";
import { withClient } from "../context.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import { openSource, type Source } from "../input-file.ts";
import { io } from "../io.ts";
import { json, line, note } from "../output.ts";
import { createWaitLine } from "../wait-line.ts";

type Options = { readonly ifAbsent?: boolean; readonly format?: EntryFormat; readonly allowIncomplete?: boolean };
type Counts = { written: number; kept: number; leased: number };

/** The maximum number of requests in flight. More would only queue in the datacenter, and delay its other clients. */
const REQUESTS_MAX = 4;
/** The maximum size of a batch's keys and values. Batches have as many keys as a request allows, which minimizes the CPU time per key. */
const BATCH_CHARS = 256 * 1024;
/** How long an import that has begun keeps retrying until a datacenter accepts its writes. */
const RETRY_TIMEOUT_MS = 60_000;
const BACKOFF_MS = 500;
/** An input that is wrong from its first character is another kind of file, such as etcdctl's plain output, and not broken JSON. */
const NOT_JSON_AT_ALL = /^it is not JSON: line 1, column 1:/;
const HOW_TO_EXPORT = ". Import the output of `epoxy export`, `consul kv export` or `etcdctl get -w json`";

export const importKeys = withClient<Options>(async ({ client, options, json: isJson }, [file = "-"]) => {
  const source = await openSource(file);
  const progress = !isJson && io().stderr.isTTY ? createWaitLine(io().stderr) : null;
  const counts: Counts = { written: 0, kept: 0, leased: 0 };
  const warnings: string[] = [];
  let total = 0;
  try {
    for await (const entries of entriesOf(source, options, warnings)) {
      total += entries.length;
      progress?.say(`${total} keys checked`);
    }
    const onProgress = () => progress?.say(`${counts.written + counts.kept + counts.leased} of ${total} keys`);
    await writeAll(client, entriesOf(source, options, []), { counts, onProgress, ifAbsent: options.ifAbsent === true });
  } catch (error) {
    if (counts.written > 0)
      note(`${counts.written} of ${total} keys were written. The same command can be run again: it writes all of them.`);
    throw error;
  } finally {
    progress?.done();
    await source.close();
  }
  if (isJson) json(counts);
  else line(`${counts.written} keys written${counts.kept > 0 ? `, ${counts.kept} were there already` : ""}`);
  // An export that fails in a pipeline leaves an empty input, which would otherwise look like success.
  if (total === 0) note("The input has no keys. Check that the export succeeded, and that its prefix and credentials are right.");
  for (const warning of warnings) note(warning);
  return exit.done;
});

/** @param warnings receives what cannot be imported, at the end of the file. @throws UsageError, CommandError */
async function* entriesOf({ name, read }: Source, options: Options, warnings: string[]): AsyncGenerator<readonly Entry[]> {
  const decoder = new EntryDecoder({ limits: fixedLimits, format: options.format, allowIncomplete: options.allowIncomplete });
  try {
    for await (const values of jsonValuesOf(uncompressed(read()))) yield values.flatMap((value) => decoder.decode(value));
    warnings.push(...decoder.finish());
  } catch (error) {
    if (error instanceof InputError)
      throw new UsageError(`${name}: ${error.message}${NOT_JSON_AT_ALL.test(error.message) ? HOW_TO_EXPORT : ""}`);
    throw new CommandError(`${name} cannot be read: ${whyUnreadable(error)}`, exit.error, { cause: error });
  }
}

/** Most values are text that JSON need not escape. They are sent as they are. */
const UNESCAPED = /^[ !#-[\]-~]*$/;

function shortest(given: WireBytes): WireBytes {
  return typeof given === "string" && UNESCAPED.test(given) ? given : toShortWire(fromWire(given));
}

function lengthOf(bytes: WireBytes): number {
  return (typeof bytes === "string" ? bytes : bytes.base64).length;
}

type Writing = { readonly counts: Counts; readonly onProgress: () => void; readonly ifAbsent: boolean };

async function writeAll(client: Client, pieces: AsyncIterable<readonly Entry[]>, { counts, onProgress, ifAbsent }: Writing): Promise<void> {
  const inFlight = new Map<Promise<void>, ReadonlyMap<Key, CommandJson>>();
  const send = async (commands: ReadonlyMap<Key, CommandJson>): Promise<void> => {
    while (inFlight.size >= REQUESTS_MAX) await Promise.race(inFlight.keys());
    const sent = write(client, [...commands.values()], counts.written > 0).then((results) => {
      inFlight.delete(sent);
      for (const { ok } of results) counts[ok ? "written" : "kept"]++;
      onProgress();
    });
    // A failed request stays in `inFlight`, where the next wait finds it.
    sent.catch(() => undefined);
    inFlight.set(sent, commands);
  };
  const isBusy = (name: Key) => {
    for (const commands of inFlight.values()) if (commands.has(name)) return true;
    return false;
  };
  let commands = new Map<Key, CommandJson>();
  let chars = 0;
  try {
    for await (const entries of pieces) {
      for (const entry of entries) {
        if (entry.isLeased) {
          counts.leased++;
          continue;
        }
        const [key, value] = [shortest(entry.key), shortest(entry.value)];
        const name = keyFromJson(key, "key");
        const length = lengthOf(key) + lengthOf(value);
        if (commands.size > 0 && (commands.size >= fixedLimits.commandsMax || chars + length > BATCH_CHARS || commands.has(name))) {
          await send(commands);
          [commands, chars] = [new Map(), 0];
        }
        // If a key comes twice, its last entry counts. The previous one may be in the batch that was just sent.
        if (isBusy(name)) await Promise.all(inFlight.keys());
        commands.set(name, ifAbsent ? { kind: "checkAndSet", key, expectOneOf: [null], newValue: value } : { kind: "set", key, value });
        chars += length;
      }
    }
    if (commands.size > 0) await send(commands);
    await Promise.all(inFlight.keys());
  } finally {
    await Promise.allSettled(inFlight.keys());
  }
}

/** @param hasBegun once keys have been written, an import also waits out a datacenter that is unavailable for a while */
async function write(client: Client, commands: readonly CommandJson[], hasBegun: boolean): Promise<readonly ResultJson[]> {
  for (const startMs = performance.now(); ; ) {
    try {
      return (await client.propose(commands)).results;
    } catch (error) {
      const isTransient = error instanceof NothingHappened && (error.status === 429 || (hasBegun && (error.status ?? 503) === 503));
      if (!isTransient || performance.now() - startMs > RETRY_TIMEOUT_MS) throw error;
      await sleep(BACKOFF_MS);
    }
  }
}
