import type { Bytes, Client } from "../../epoxy-client/src/client.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import type { Expect, ProposalResponse } from "../../epoxy-client/src/core/types.ts";
import { integer, keyOf, withClient } from "../context.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import { note, quote, readInput } from "../output.ts";
import { printProposal } from "./print-proposal.ts";

type Options = {
  readonly base64?: boolean;
  readonly expect?: readonly string[];
  readonly absent?: boolean;
  readonly version?: string;
  readonly value?: string;
  readonly delete?: boolean;
  readonly keepTtl?: boolean;
  readonly idempotencyKey?: string;
};

/** The read before a write serves only a warning, so it must not delay an error for long. */
const READ_TIMEOUT_MS = 2_000;
const ATTEMPTS_MAX = 10;

export const cas = withClient<Options>(
  async ({ client, options, json, timeoutOption }, [text = ""]) => {
    const expect = expectation(options);
    if ((options.value === undefined) === (options.delete !== true))
      throw new UsageError("give either --value VALUE or --delete");
    const value = options.value === "-" ? await readInput("-") : (options.value ?? null);
    const key = keyOf(text, options);
    if (value !== null && options.keepTtl === true)
      return printProposal(await setKeepingLease(client, key, expect, value), json);
    const mayOverwrite = value !== null && (options.expect ?? options.version) !== undefined;
    const timeoutMs = Math.min(READ_TIMEOUT_MS, timeoutOption.timeoutMs ?? READ_TIMEOUT_MS);
    const before = mayOverwrite ? await client.get(key, { timeoutMs }).catch(() => null) : null;
    const response = await client.checkAndSet(key, expect, value, {
      idempotencyKey: options.idempotencyKey,
    });
    const [result] = response.results;
    // A retry with an idempotency key returns an earlier version, and has changed nothing.
    if (
      before?.lease !== undefined &&
      result?.ok === true &&
      (result.version ?? 0) > before.version
    )
      note(
        `${quote(toWire(key))} had a TTL (lease ${before.lease}), and is now permanent. To keep a key's TTL, use --keep-ttl`,
      );
    return printProposal(response, json);
  },
);

/**
 * The write also checks the version that was read. Another client may have written the expected
 * value with another lease meanwhile, and the old lease would then delete the key too early.
 *
 * @returns the response in the form of a checkAndSet. @throws CommandError, RequestError
 */
async function setKeepingLease(
  client: Client,
  name: Bytes,
  expect: Expect,
  value: Bytes,
): Promise<ProposalResponse> {
  const key = toWire(name);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const found = await client.get(key);
    const lease = found?.lease === undefined ? {} : { lease: found.lease };
    const response = await client.txn({
      checks: [
        { key, ...expect },
        found === null ? { key, expectOneOf: [null] } : { key, expectVersion: found.version },
      ],
      commands: [{ kind: "set", key, value: toWire(value), ...lease }],
    });
    const [result] = response.results;
    if (result?.ok === true) return { ...response, results: result.results ?? [] };
    if (result?.error !== "checkFailed") return response;
    const { failed, current, version } = result;
    if (failed === 0)
      return {
        ...response,
        results: [{ ok: false, error: "expectedValueDoesNotMatch", current, version }],
      };
  }
  const message = `other clients changed ${quote(key)} during each of ${ATTEMPTS_MAX} attempts: nothing was written, so try again`;
  throw new CommandError(message, exit.conditionNotMet);
}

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
