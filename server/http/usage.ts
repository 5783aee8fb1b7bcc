/**
 * Counts the bytes that each token writes. Results count too, because the log and the idempotency
 * record keep them, and the result of a failed condition has the key's whole value.
 */
import { EpoxyError } from "../../protocol/errors.ts";
import { outcomeBytes } from "../../protocol/results.ts";
import type { Command, EntryOutcome } from "../../protocol/types.ts";
import { entryWeight } from "../../protocol/wire/weight.ts";
import { type ApiToken, describeToken, type TokenPermissions } from "../access/tokens.ts";
import type { AppDeps } from "./app-deps.ts";
import { createWriteLimit, type Write } from "./write-limit.ts";

/** About the size of an idempotency record without its results. */
const RECORD_BYTES = 256;
/** The errors that follow a proposal. Only the grant of a lease throws the second one here. */
const PROPOSED: ReadonlySet<string> = new Set(["outcomeUnknown", "idempotencyKeyReused"]);

export type Usage = {
  /**
   * Calls `propose`, and counts the write unless it was refused.
   * @throws EpoxyError overloaded if the write exceeds the token's limit
   */
  write<T extends { readonly outcome: EntryOutcome }>(
    permissions: TokenPermissions,
    write: Write,
    propose: () => Promise<T>,
  ): Promise<T>;
  /** Counts a command of a renewal or a revocation, which no limit refuses. */
  count(permissions: TokenPermissions, command: Command): void;
};
export type WriteDeps = AppDeps & { readonly usage: Usage };

/** Every label under which a request can be counted with these entries. */
export function tokenLabelsOf(entries: readonly ApiToken[]): string[] {
  return entries.length === 0 ? [describeToken([])] : entries.map((each) => describeToken([each]));
}

export function createUsage(deps: AppDeps): Usage {
  const reserve = createWriteLimit(deps);
  const count = (permissions: TokenPermissions, bytes: number) =>
    deps.meter.count(
      "epoxy_token_written_bytes_total",
      { token: describeToken(permissions) },
      bytes,
    );
  return {
    async write(permissions, write, propose) {
      const { commands, idempotencyKey } = write;
      const ownBytes = weightOf(commands) + (idempotencyKey === null ? 0 : RECORD_BYTES);
      const [entry] = permissions;
      const settle =
        entry?.writeBytesPerSecond === undefined ? null : await reserve(entry, write, ownBytes);
      try {
        const result = await propose();
        const bytes = ownBytes + outcomeBytes(result.outcome);
        count(permissions, bytes);
        settle?.(bytes);
        return result;
      } catch (error) {
        // A write that is in the log, or may still get there, keeps its whole reservation.
        const isProposed = error instanceof EpoxyError && PROPOSED.has(error.code);
        if (isProposed) count(permissions, ownBytes);
        settle?.(isProposed ? "unknown" : 0);
        throw error;
      }
    },
    count: (permissions, command) => count(permissions, weightOf([command])),
  };
}

function weightOf(commands: readonly Command[]): number {
  return entryWeight({ commands, idempotency: null });
}
