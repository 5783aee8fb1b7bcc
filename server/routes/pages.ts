/** Pagination: page size and cursors. */
import { Type } from "typebox";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { expected } from "../http/json.ts";

const PAGE_DEFAULT = 100;

/** No schema has a `default`, because generated clients would send it with every request. */
export const pageParameters = {
  limit: Type.Optional(
    Type.Integer({
      minimum: 1,
      description: `The default is ${PAGE_DEFAULT}. A page has at most ${fixedLimits.listEntriesMax} entries, even if more are requested.`,
    }),
  ),
  cursor: Type.Optional(Type.String()),
};

/** @throws EpoxyError badRequest */
export function parsePageLimit(given: string | undefined): number {
  const count =
    given === undefined || given === "" ? PAGE_DEFAULT : /^\d+$/.test(given) ? Number(given) : 0;
  if (count < 1) throw expected("query.limit", "an integer from 1");
  return Math.min(count, fixedLimits.listEntriesMax);
}

export function cursorOf(next: Key | null): string | null {
  return next === null ? null : Buffer.from(next, "latin1").toString("base64url");
}

/** @throws EpoxyError badRequest */
export function keyOfCursor(cursor: string): Key | null {
  if (cursor === "") return null;
  const bytes = Buffer.from(cursor, "base64url");
  if (bytes.toString("base64url") !== cursor || bytes.length > fixedLimits.keyBytesMax)
    throw expected("query.cursor", "the `cursor` of an earlier response");
  return bytes.toString("latin1") as Key;
}

/** @throws EpoxyError badRequest */
export function parsePrefixParameter(prefix = ""): string {
  if (prefix.length > fixedLimits.keyBytesMax)
    throw expected("query.prefix", `at most ${fixedLimits.keyBytesMax} bytes`);
  return prefix;
}
