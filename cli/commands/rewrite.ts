/** The write of `epoxy put` and `epoxy cas` that keeps a key's lease or its Consul header. */
import type { Bytes, Client } from "../../epoxy-client/src/client.ts";
import { toWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import type { Expect, ProposalResponse } from "../../epoxy-client/src/core/types.ts";
import { CommandError, exit } from "../exit.ts";
import { createHolderCheck, keepingHeader } from "../keep-header.ts";
import { quote } from "../output.ts";

export type KeepOptions = { readonly keepTtl?: boolean; readonly keepConsulHeader?: boolean };

const ATTEMPTS_MAX = 10;

/**
 * The write also checks the version that was read. Another client may have written the expected
 * value with another lease or header meanwhile, and the old lease would then delete the key too
 * early, or the old header would hide the lock's holder.
 *
 * @param expect null for a write without a condition
 * @returns the response in the form of a checkAndSet. @throws CommandError, RequestError
 */
export async function rewrite(
  client: Client,
  name: Bytes,
  expect: Expect | null,
  given: Bytes,
  { keepTtl = false, keepConsulHeader = false }: KeepOptions,
): Promise<ProposalResponse> {
  const key = toWire(name);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const found = await client.get(key);
    const lease = keepTtl && found?.lease !== undefined ? { lease: found.lease } : {};
    const stored = keepConsulHeader ? (found?.value ?? null) : null;
    const withHeader = keepingHeader(toWire(given), stored);
    const { value, holderCheck } =
      stored === null ? { value: withHeader } : await createHolderCheck(client)(withHeader);
    const response = await client.txn({
      checks: [
        ...(expect === null ? [] : [{ key, ...asStored(expect, stored) }]),
        found === null ? { key, expectOneOf: [null] } : { key, expectVersion: found.version },
        ...(holderCheck === undefined ? [] : [holderCheck]),
      ],
      commands: [{ kind: "set", key, value, ...lease }],
    });
    const [result] = response.results;
    if (result?.ok === true) return { ...response, results: result.results ?? [] };
    if (result?.error !== "checkFailed") return response;
    const { failed, current, version } = result;
    // The expected values have the header that was read, so a newer one is no mismatch.
    const hasHeaderChanged = keepConsulHeader && current !== null && version !== found?.version;
    if (expect !== null && failed === 0 && !hasHeaderChanged)
      return {
        ...response,
        results: [{ ok: false, error: "expectedValueDoesNotMatch", current, version }],
      };
  }
  const message = `other clients changed ${quote(key)} during each of ${ATTEMPTS_MAX} attempts: nothing was written, so try again`;
  throw new CommandError(message, exit.conditionNotMet);
}

/** The user expects values without their header. */
function asStored(expect: Expect, stored: WireBytes | null): Expect {
  if (!("expectOneOf" in expect)) return expect;
  return {
    expectOneOf: expect.expectOneOf.map((value) =>
      typeof value === "string" ? keepingHeader(value, stored) : value,
    ),
  };
}
