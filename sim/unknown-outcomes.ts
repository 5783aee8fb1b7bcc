/**
 * Infers the outcomes of requests that got no response. The checker cannot search dozens of
 * operations with unknown outcomes, but once the cluster has converged, the replicas' storage shows
 * which were executed.
 */
import { instanceName } from "../protocol/ids.ts";
import type { Command, InstanceId } from "../protocol/types.ts";
import type { ClientRequest, Operation } from "./history.ts";
import type { Ledger } from "./invariants/ledger.ts";
import { violate } from "./world.ts";

export type Outcome =
  | { readonly kind: "never" }
  /**
   * Executed at some replica by `atMs`, so a client of that replica would have had its response.
   * `place`: its likely position in the execution order.
   */
  | { readonly kind: "by"; readonly atMs: number; readonly place: number }
  /** The request changes nothing, so its outcome cannot be inferred. */
  | { readonly kind: "open" };

/** Attempts with one idempotency key, in the order of time. */
export type Request = readonly [Operation, ...Operation[]];
type Executed = { readonly id: InstanceId; readonly atMs: number; readonly place: number };

/** @param requests all requests of the run, in chronological order */
export function inferOutcomes(
  ledger: Ledger,
  requests: readonly Request[],
): (request: Request) => Outcome {
  const executed = executedByText(ledger);
  const alike = new Map<string, Request[]>();
  for (const request of requests) {
    const [{ request: sent }] = request;
    // Linearizable reads sometimes propose a `get` themselves, so more gets may be executed than
    // clients proposed.
    if (!changesSomething(sent)) continue;
    const text = textOfProposal(sent);
    alike.set(text, [...(alike.get(text) ?? []), request]);
  }
  const outcomes = new Map<Request, Outcome>();
  for (const [text, identical] of alike) {
    const found = executed.get(text) ?? [];
    if (found.length > identical.length) reportTwice(ledger, identical, found);
    for (const [request, outcome] of outcomesOfIdentical(identical, found))
      outcomes.set(request, outcome);
  }
  return (request) => outcomes.get(request) ?? { kind: "open" };
}

function reportTwice(
  { world }: Ledger,
  { length: count }: readonly Request[],
  found: readonly Executed[],
): void {
  const names = found.map(({ id }) => instanceName(id)).join(", ");
  violate(
    world,
    "I13",
    `sent ${count} times and executed ${found.length} times: ${names}`,
    found.map(({ id }) => id),
  );
}

/**
 * Identical requests are indistinguishable, which does not matter: if one without a response was
 * executed, an earlier one may have been instead. Rejected requests come last, and are matched with
 * an execution only if their guarantee was broken.
 */
function outcomesOfIdentical(
  identical: readonly Request[],
  found: readonly Executed[],
): readonly (readonly [Request, Outcome])[] {
  const succeeded = identical.filter((request) =>
    request.some(({ response }) => response.kind === "done"),
  );
  const refused = identical.filter((request) =>
    request.every(({ response }) => response.kind === "refused"),
  );
  const unknown = identical.filter(
    (request) => !succeeded.includes(request) && !refused.includes(request),
  );
  const happened = [...succeeded, ...unknown, ...refused].slice(0, found.length);
  const last = found[identical.length === 1 ? 0 : found.length - 1];
  const places = placesOf(happened, found);
  return identical.map((request) => {
    if (last === undefined || !happened.includes(request)) return [request, { kind: "never" }];
    return [request, { kind: "by", atMs: last.atMs, place: places.get(request) ?? last.place }];
  });
}

/** Matches each execution with the request that had started by then and finished first. */
function placesOf(
  requests: readonly Request[],
  found: readonly Executed[],
): ReadonlyMap<Request, number> {
  const byEnd = [...requests].sort((a, b) => endOf(a) - endOf(b));
  const places = new Map<Request, number>();
  for (const { atMs, place } of found) {
    const next = byEnd.find((request) => !places.has(request) && request[0].startMs <= atMs);
    if (next !== undefined) places.set(next, place);
  }
  return places;
}

function endOf(request: Request): number {
  return Math.min(
    ...request.map(({ response, endMs }) =>
      response.kind === "done" && endMs !== null ? endMs : Number.MAX_VALUE,
    ),
  );
}

type Proposal = Extract<ClientRequest, { kind: "propose" }>;

function changesSomething(sent: ClientRequest): sent is Proposal {
  return sent.kind === "propose" && sent.commands.some(({ kind }) => kind !== "get");
}

function executedByText(ledger: Ledger): Map<string, Executed[]> {
  const byText = new Map<string, Executed[]>();
  let place = 0;
  for (const [id, atMs] of ledger.executed) {
    const value = ledger.decided.get(id)?.value ?? "nop";
    if (value === "nop") continue;
    for (const [at, { commands, idempotency }] of value.entries.entries()) {
      // A request and its retry may share an instance. The retry is served from the first one's
      // idempotency record.
      if (
        idempotency !== null &&
        value.entries.findIndex((entry) => entry.idempotency?.key === idempotency.key) < at
      )
        continue;
      // The entry had no effect: it was served from an earlier idempotency record, or its key had
      // expired.
      if (idempotency !== null && ledger.idempotencyKeys.get(idempotency.key) !== id) {
        ledger.world.coverage.count(
          "idempotency key",
          ledger.idempotencyKeys.has(idempotency.key) ? "several instances" : "lapsed",
        );
        continue;
      }
      const text = textOf(commands, idempotency?.key ?? null);
      byText.set(text, [...(byText.get(text) ?? []), { id, atMs, place: place++ }]);
    }
  }
  return byText;
}

function textOfProposal(sent: Proposal): string {
  return textOf(sent.commands, sent.idempotencyKey);
}

function textOf(commands: readonly Command[], idempotencyKey: string | null): string {
  const plain = JSON.stringify(commands, (_key, inner) => {
    if (inner instanceof Uint8Array) return Buffer.from(inner).toString("latin1");
    return typeof inner === "bigint" ? `${inner}` : inner;
  });
  return `${plain}|${idempotencyKey ?? ""}`;
}
