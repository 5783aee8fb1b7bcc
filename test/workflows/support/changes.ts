/** The updates and signals that change the desired set, with the types of their arguments. */
import type { SignalDefinition, UpdateDefinition } from "@temporalio/common";
import { defineSignal, defineUpdate } from "@temporalio/workflow";
import type { Accepted, ChangeName, Changes } from "../../../workflows/messages.ts";

export function changeUpdate<N extends ChangeName>(
  name: N,
): UpdateDefinition<Accepted, [Changes[N]]> {
  return defineUpdate<Accepted, [Changes[N]]>(name);
}

export function changeSignal<N extends ChangeName>(name: N): SignalDefinition<[Changes[N]]> {
  return defineSignal<[Changes[N]]>(name);
}
