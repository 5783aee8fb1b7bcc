/**
 * Records and messages that the tests of the acceptor share. Replica `self` votes on instance `x`,
 * which conflicts with `y`.
 */
import { keyFootprint } from "../../protocol/conflict.ts";
import { blankInstance, putInstance } from "../../protocol/instance.ts";
import type { AcceptorReply, AcceptorRequest } from "../../protocol/messages.ts";
import type { Deps, Frontier, InstanceRecord, Payload, Write } from "../../protocol/types.ts";
import { id, key } from "./arbitrary.ts";
import { ballot, deps, epoch, payload } from "./voters.ts";

export const x = id(1, 1);
export const y = id(2, 1);
export const self = 3;
export const record = (changes: Partial<InstanceRecord> = {}): InstanceRecord => ({
  ...blankInstance(epoch(1), x),
  ...changes,
});
export const preaccepted: Partial<InstanceRecord> = {
  phase: "preaccepted",
  value: payload(1),
  deps: deps(y),
  initPayload: payload(1),
  initDeps: deps(),
};
export const progress = (executed: Frontier, globalFloor: Frontier = []): Write => ({
  kind: "progress",
  id: "",
  record: { executed, globalFloor },
});
export const at = (column: number, slot: number): Frontier =>
  [[column, slot]] as unknown as Frontier;
/** `y` is known here and writes `k`, as all payloads here do. */
export const knowsY: readonly Write[] = [
  putInstance({
    ...blankInstance(epoch(1), y),
    phase: "preaccepted",
    value: payload(2),
    initPayload: payload(2),
    initDeps: deps(),
  }),
  { kind: "index", id: keyFootprint(key("k")), record: { entries: [{ id: y, access: "write" }] } },
];
export const preAccept: AcceptorRequest = {
  kind: "preAccept",
  epoch: epoch(1),
  id: x,
  payload: payload(1),
  deps: deps(),
};
export const accept = (
  counter: number,
  replica: number,
  value: Payload | "nop" = payload(1),
  chosen: Deps = deps(),
): AcceptorRequest => ({
  kind: "accept",
  epoch: epoch(1),
  id: x,
  ballot: ballot(counter, replica),
  value,
  deps: chosen,
});
export const recover = (counter: number, replica: number): AcceptorRequest => ({
  kind: "recover",
  epoch: epoch(1),
  id: x,
  ballot: ballot(counter, replica),
});
export const validate = (
  counter: number,
  replica: number,
  initDeps: Deps = deps(),
): AcceptorRequest => ({
  kind: "validate",
  epoch: epoch(1),
  id: x,
  ballot: ballot(counter, replica),
  payload: payload(1),
  deps: initDeps,
});
export const commit = (value: Payload | "nop", chosen: Deps = deps()): AcceptorRequest => ({
  kind: "commit",
  epoch: epoch(1),
  id: x,
  value,
  deps: chosen,
});
export const nack = (counter: number, replica: number): AcceptorReply => ({
  kind: "nack",
  id: x,
  ballot: ballot(counter, replica),
});
