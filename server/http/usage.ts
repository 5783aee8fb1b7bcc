/**
 * Counts the bytes that each token writes. Results count too, because the log and the idempotency
 * record keep them, and the result of a failed condition has the key's whole value.
 */
import type { ProposeInput } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { outcomeBytes } from "../../protocol/results.ts";
import type { Command, EntryOutcome } from "../../protocol/types.ts";
import { entryWeight } from "../../protocol/wire/weight.ts";
import { type ApiToken, describeToken, type TokenPermissions } from "../access/tokens.ts";
import type { AppDeps } from "./app-deps.ts";

/** About the size of an idempotency record without its results. */
const RECORD_BYTES = 256;

type Write = Pick<ProposeInput, "commands" | "idempotencyKey" | "timeoutMs">;
export type Usage = {
  /** Calls `propose`, and counts the write unless it was refused. */
  write<T extends { readonly outcome: EntryOutcome }>(
    permissions: TokenPermissions,
    write: Write,
    propose: () => Promise<T>,
  ): Promise<T>;
  /** Counts a command that the replica has proposed by itself for a request of this token. */
  count(permissions: TokenPermissions, command: Command): void;
};
export type WriteDeps = AppDeps & { readonly usage: Usage };

/** Every label under which a request can be counted with these entries. */
export function tokenLabelsOf(entries: readonly ApiToken[]): string[] {
  return entries.length === 0 ? [describeToken([])] : entries.map((each) => describeToken([each]));
}

export function createUsage(deps: AppDeps): Usage {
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
      try {
        const result = await propose();
        count(permissions, ownBytes + outcomeBytes(result.outcome));
        return result;
      } catch (error) {
        if (error instanceof EpoxyError && error.code === "outcomeUnknown")
          count(permissions, ownBytes);
        throw error;
      }
    },
    count: (permissions, command) => count(permissions, weightOf([command])),
  };
}

function weightOf(commands: readonly Command[]): number {
  return entryWeight({ commands, idempotency: null });
}
