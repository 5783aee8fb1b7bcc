import { createHash } from "node:crypto";
import { unreachable } from "../../protocol/assert.ts";
import type { Command, Expectation, LeaseId } from "../../protocol/types.ts";

/**
 * SHA-256 of a request's commands, in hex. Only equal commands have equal fingerprints, except for
 * the id of a lease that the request grants: each attempt draws a new one, and a retry must return
 * the first attempt's result (LEASES 31).
 */
export function fingerprintOf(commands: readonly Command[]): string {
  const hash: Hash = { sum: createHash("sha256"), text: "", granted: null };
  for (const command of commands) addCommand(hash, command);
  return hash.sum.update(hash.text, "latin1").digest("hex");
}

/** `text` buffers short parts, because each `update` of `sum` costs more than concatenation. */
type Hash = { readonly sum: ReturnType<typeof createHash>; text: string; granted: LeaseId | null };

function add(hash: Hash, part: string | Uint8Array | null): void {
  if (part === null) hash.text += "n;";
  else if (typeof part === "string") hash.text += `${part.length}:${part}`;
  else {
    hash.sum.update(`${hash.text}${part.length}:`, "latin1").update(part);
    hash.text = "";
  }
}

function addExpectation(hash: Hash, expect: Expectation): void {
  if (expect.kind === "version") return add(hash, `v${expect.version}`);
  if (expect.kind === "permanent") return add(hash, "p");
  const { kind, values } = expect;
  add(
    hash,
    kind === "oneOf"
      ? `o${values.length}`
      : `${expect.isListed ? "l" : "n"}${values.length}.${expect.versions}`,
  );
  for (const value of values) add(hash, value);
}

function addCommand(hash: Hash, command: Command): void {
  add(hash, command.kind);
  switch (command.kind) {
    case "closeBucket":
      return add(hash, `${command.hour}.${command.bucket}`);
    case "txn":
      add(hash, `${command.checks.length}.${command.commands.length}`);
      for (const check of command.checks) {
        add(hash, check.key);
        addExpectation(hash, check.expect);
      }
      for (const inner of command.commands) addCommand(hash, inner);
      return;
    case "above":
      return add(hash, `${command.version}.${command.day}`);
    case "grantLease":
      hash.granted = command.lease;
      return add(hash, String(command.ttlMs));
    case "renewLease":
      return add(hash, command.lease);
    case "endLease":
      return add(hash, `${command.lease}${command.renewals}`);
    case "releaseLease":
      return add(hash, `${command.lease}${command.renewals}.${command.attachments}`);
    // The version of a `forget` is left out, because no request with an idempotency key has that
    // command.
    case "get":
    case "delete":
    case "forget":
      return add(hash, command.key);
    case "set":
      add(hash, command.key);
      return add(hash, command.value);
    case "checkAndSet":
      add(hash, command.key);
      addExpectation(hash, command.expect);
      return add(hash, command.newValue);
    case "add":
      add(hash, command.key);
      return add(hash, String(command.delta));
    case "addWithin":
      add(hash, command.key);
      return add(hash, `${command.delta}.${command.min}.${command.max}`);
    case "attach":
      add(hash, command.key);
      add(hash, command.lease === hash.granted ? null : command.lease);
      if (command.expect === null) add(hash, null);
      else addExpectation(hash, command.expect);
      return add(hash, command.value);
    case "deleteLeased":
      add(hash, command.key);
      return add(hash, command.lease);
    default:
      return unreachable(command);
  }
}
