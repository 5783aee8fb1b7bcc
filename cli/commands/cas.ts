import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import type { Expect } from "../../epoxy-client/src/core/types.ts";
import { consulValueOf, describeHeader } from "../../lib/input/consul-entries.ts";
import { integer, parseKeyArgument, withClient } from "../context.ts";
import { UsageError } from "../exit.ts";
import { note, quote, readInput } from "../output.ts";
import { printProposal } from "./print-proposal.ts";
import { type KeepOptions, rewrite } from "./rewrite.ts";

type Options = KeepOptions & {
  readonly base64?: boolean;
  readonly expect?: readonly string[];
  readonly absent?: boolean;
  readonly version?: string;
  readonly value?: string;
  readonly delete?: boolean;
  readonly idempotencyKey?: string;
};

/** The read before a write serves only a warning, so it must not delay an error for long. */
const READ_TIMEOUT_MS = 2_000;

export const cas = withClient<Options>(
  async ({ client, options, json, timeoutOption }, [text = ""]) => {
    const expect = expectation(options);
    if ((options.value === undefined) === (options.delete !== true))
      throw new UsageError("give either --value VALUE or --delete");
    const value = options.value === "-" ? await readInput("-") : (options.value ?? null);
    const key = parseKeyArgument(text, options);
    if (value !== null && (options.keepTtl || options.keepConsulHeader))
      return printProposal(await rewrite(client, key, expect, value, options), json);
    const mayOverwrite = value !== null && (options.expect ?? options.version) !== undefined;
    const timeoutMs = Math.min(READ_TIMEOUT_MS, timeoutOption.timeoutMs ?? READ_TIMEOUT_MS);
    const before = mayOverwrite ? await client.get(key, { timeoutMs }).catch(() => null) : null;
    const response = await client.checkAndSet(key, expect, value, {
      idempotencyKey: options.idempotencyKey,
    });
    const [result] = response.results;
    // A retry with an idempotency key returns an earlier version, and has changed nothing.
    const isReplaced =
      before !== null && result?.ok === true && (result.version ?? 0) > before.version;
    const header =
      isReplaced && consulValueOf(toWire(value ?? "")) === null && consulValueOf(before.value);
    if (header)
      note(
        `${quote(toWire(key))} has lost its header (${describeHeader(header)}). To keep a key's header, use --keep-consul-header`,
      );
    if (isReplaced && before.lease !== undefined)
      note(
        `${quote(toWire(key))} had a TTL (lease ${before.lease}), and is now permanent. To keep a key's TTL, use --keep-ttl`,
      );
    return printProposal(response, json);
  },
);

function expectation(options: Options): Expect {
  const values = [
    ...(options.expect ?? []).map(toWire),
    ...(options.absent === true ? [null] : []),
  ];
  if (options.version !== undefined) {
    if (values.length > 0) throw new UsageError("--version does not go with --expect or --absent");
    return {
      expectVersion: integer("--version", options.version, {
        min: 0,
        max: Number.MAX_SAFE_INTEGER,
      }),
    };
  }
  if (values.length === 0)
    throw new UsageError("say what is expected: --expect VALUE, --absent or --version V");
  return { expectOneOf: values };
}
