/** Keeps a command out of epochs whose replicas may be too old to decode it (RECONFIGURE 18). */
import { FIRST_FORMAT } from "../../protocol/format.ts";
import type { Command, Expectation } from "../../protocol/types.ts";
import { assertFormat, type Context } from "../core/context.ts";

type Kind = Command["kind"] | Expectation["kind"];

const LIMITS_AND_CONDITIONS = 'limits of an add, and conditions such as "the key exists",';
/** What an error calls the kinds whose names are not in the API. */
const NAMES: Partial<Record<Kind, string>> = {
  addWithin: LIMITS_AND_CONDITIONS,
  listed: LIMITS_AND_CONDITIONS,
  permanent: "conditions with expectPermanent",
};

/** @throws EpoxyError notReady if a command or an expectation is newer than the cluster's format */
export function assertFormatAllows(ctx: Context, commands: readonly Command[]): void {
  for (const command of commands) {
    assertKind(ctx, command.kind);
    if (command.kind === "txn") {
      for (const { expect } of command.checks) assertKind(ctx, expect.kind);
      assertFormatAllows(ctx, command.commands);
    } else if ("expect" in command && command.expect !== null) assertKind(ctx, command.expect.kind);
  }
}

function assertKind(ctx: Context, kind: Kind): void {
  const format = FIRST_FORMAT[kind];
  if (format > 1) assertFormat(ctx, format, NAMES[kind] ?? `${kind} commands`);
}
