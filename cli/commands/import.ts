/** `epoxy import FILE`: writes the keys of an export of Epoxy, Consul or etcd. Nothing is written before the whole file was checked. */

import { setTimeout as sleep } from "node:timers/promises";
import { fromWire, toShortWire, toWire } from "../../epoxy-client/src/bytes.ts";
import type { WireBytes } from "../../epoxy-client/src/client.ts";
import { NothingHappened } from "../../epoxy-client/src/errors.ts";
import { createImportReader } from "../../epoxy-client/src/import-reads.ts";
import { EntryDecoder } from "../../input/entries.ts";
import type { Entry, EntryFormat } from "../../input/entry-formats.ts";
import { adviceAfter, type ImportCounts, nameOf, writeEntries } from "../../input/import-writes.ts";
import { InputError } from "../../input/input-error.ts";
import { jsonValuesOf } from "../../input/json-values.ts";
import { RepeatedKeys, repeatedKeysWarning } from "../../input/repeated-keys.ts";
import { uncompressed } from "../../input/uncompressed.ts";
import { whyUnreadable } from "../../input/unreadable.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { keyOf, refuseGarbled, withClient } from "../context.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import { openSource, type Source } from "../input-file.ts";
import { io } from "../io.ts";
import { json, line, note, showKey } from "../output.ts";
import { createWaitLine } from "../wait-line.ts";

type Options = {
  readonly ifAbsent?: boolean;
  readonly overwrite?: boolean;
  readonly strict?: boolean;
  readonly format?: EntryFormat;
  readonly allowIncomplete?: boolean;
  readonly prefix?: string;
  readonly base64?: boolean;
};

/** The maximum number of batches in flight. More would only queue in the datacenter, and delay its other clients. */
const REQUESTS_MAX = 4;
/** How long an import that has begun keeps retrying until a datacenter accepts its requests. */
const RETRY_TIMEOUT_MS = 60_000;
const BACKOFF_MS = 500;
/** An input that is wrong from its first character is another kind of file, such as etcdctl's plain output, and not broken JSON. */
const NOT_JSON_AT_ALL = /^it is not JSON: line 1, column 1:/;
const HOW_TO_EXPORT = ". Import the output of `epoxy export`, `consul kv export` or `etcdctl get -w json`";
const TOO_MANY_REPEATS =
  "The file is too large to find every key that it repeats. With --if-absent, such a key may have got its first value instead of its last.";

const encoding = { toShortWire: (bytes: WireBytes): WireBytes => toShortWire(fromWire(bytes)) };

export const importKeys = withClient<Options>(async ({ client, options, json: isJson }, [file = "-"]) => {
  // An unset shell variable must not send the keys to their names in the file, where they would overwrite others.
  if (options.prefix === "") throw new UsageError("--prefix is empty: give at least one character, or leave the option out");
  refuseGarbled([options.prefix ?? ""]);
  const source = await openSource(file);
  const progress = !isJson && io().stderr.isTTY ? createWaitLine(io().stderr) : null;
  const ifAbsent = options.ifAbsent ?? (options.prefix !== undefined && options.overwrite !== true);
  const warnings: string[] = [];
  const repeats = new RepeatedKeys();
  let counts: ImportCounts = { written: 0, kept: 0, different: { count: 0, keys: [] } };
  let [total, leased, repeated] = [0, 0, 0];
  async function* toWrite(): AsyncGenerator<readonly Entry[]> {
    let index = 0;
    const isWritten = ({ key, isLeased }: Entry): boolean => {
      const isSuperseded = !isLeased && repeats.isSuperseded(nameOf(key, encoding), index);
      index++;
      repeated += Number(isSuperseded);
      leased += Number(isLeased);
      // The last value counts. Without a condition, it simply overwrites the others.
      return !isLeased && !(isSuperseded && ifAbsent);
    };
    for await (const entries of entriesOf(source, options, [])) yield entries.filter(isWritten);
  }
  try {
    for await (const entries of entriesOf(source, options, warnings)) {
      for (const [at, { key, isLeased }] of entries.entries()) if (!isLeased) repeats.add(nameOf(key, encoding), total + at);
      total += entries.length;
      progress?.say(`${total} keys checked`);
    }
    const read = createImportReader(client, { prefix: keyOf(options.prefix ?? "", options), keyCount: total });
    await writeEntries(toWrite(), {
      ...encoding,
      ifAbsent,
      commandsMax: fixedLimits.commandsMax,
      requestsMax: REQUESTS_MAX,
      read: (keys) => retrying(() => read(keys), counts.written > 0),
      propose: async (commands) => (await retrying(() => client.propose(commands), counts.written > 0)).results,
      onProgress(latest) {
        counts = latest;
        progress?.say(`${counts.written + counts.kept + leased + (ifAbsent ? repeated : 0)} of ${total} keys`);
      },
    });
  } catch (error) {
    if (counts.written > 0) note(`${counts.written} of ${total} keys were written. ${adviceAfter(error)}`);
    throw error;
  } finally {
    progress?.done();
    await source.close();
  }
  if (repeated > 0) warnings.push(repeatedKeysWarning(repeated));
  if (ifAbsent && !repeats.isComplete) warnings.push(TOO_MANY_REPEATS);
  if (isJson) json({ ...counts, leased });
  else line(`${counts.written} keys written${counts.kept > 0 ? `, ${counts.kept} were there already` : ""}`);
  // An export that fails in a pipeline leaves an empty input, which would otherwise look like success.
  if (total === 0) note("The input has no keys. Check that the export succeeded, and that its prefix and credentials are right.");
  for (const warning of warnings) note(warning);
  noteDifferent(counts, options);
  return options.strict === true && (counts.different.count > 0 || total === 0) ? exit.conditionNotMet : exit.done;
});

function noteDifferent({ different: { count, keys } }: ImportCounts, options: Options): void {
  if (count === 0) return;
  note(`${count} keys exist with another value than in the file, and were not changed. To replace them, use --overwrite:`);
  for (const key of keys) note(`  ${showKey(toWire(fromWire(key)), options)}`);
  if (count > keys.length) note(`  and ${count - keys.length} more`);
}

/** @param warnings receives what cannot be imported, at the end of the file. @throws UsageError, CommandError */
async function* entriesOf({ name, read }: Source, options: Options, warnings: string[]): AsyncGenerator<readonly Entry[]> {
  const prefix = toWire(keyOf(options.prefix ?? "", options));
  const decoder = new EntryDecoder({ limits: fixedLimits, format: options.format, allowIncomplete: options.allowIncomplete, prefix });
  try {
    for await (const values of jsonValuesOf(uncompressed(read()))) yield values.flatMap((value) => decoder.decode(value));
    warnings.push(...decoder.finish());
  } catch (error) {
    if (error instanceof InputError)
      throw new UsageError(`${name}: ${error.message}${NOT_JSON_AT_ALL.test(error.message) ? HOW_TO_EXPORT : ""}`);
    throw new CommandError(`${name} cannot be read: ${whyUnreadable(error)}`, exit.error, { cause: error });
  }
}

/** @param hasBegun once keys have been written, an import also waits out a datacenter that is unavailable for a while */
async function retrying<Response>(request: () => Promise<Response>, hasBegun: boolean): Promise<Response> {
  for (const startMs = performance.now(); ; ) {
    try {
      return await request();
    } catch (error) {
      const isTransient = error instanceof NothingHappened && (error.status === 429 || (hasBegun && (error.status ?? 503) === 503));
      if (!isTransient || performance.now() - startMs > RETRY_TIMEOUT_MS) throw error;
      await sleep(BACKOFF_MS);
    }
  }
}
