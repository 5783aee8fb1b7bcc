/**
 * The headers If-Match and If-None-Match as RFC 9110 has them (sections 8.8.3 and 13). The tag of a
 * value is its version.
 */

import type { IncomingHttpHeaders } from "node:http";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Expectation } from "../../protocol/types.ts";
import type { Guard } from "../access/guards.ts";
import { expected } from "./json.ts";

/** `version` is null for a tag that Epoxy never gives. */
type Tag = { readonly isWeak: boolean; readonly version: number | null };
type Tags = "*" | readonly Tag[];

/**
 * Elements of a list may be empty. The trailing whitespace is inside the group, because two
 * adjacent runs would backtrack quadratically.
 */
const ELEMENT = /[\t ]*(?:(W\/)?"([\x21\x23-\x7e\x80-\xff]*)"[\t ]*)?(?:,|$)/y;

/** null: the header is absent, or is no list of tags. */
function tagsOf(text: string | undefined): Tags | null {
  if (text === undefined) return null;
  if (text.trim() === "*") return "*";
  const tags: Tag[] = [];
  ELEMENT.lastIndex = 0;
  while (ELEMENT.lastIndex < text.length) {
    const element = ELEMENT.exec(text);
    if (element === null) return null;
    const [, weak, opaque] = element;
    if (opaque !== undefined) tags.push({ isWeak: weak !== undefined, version: versionOf(opaque) });
  }
  return tags.length === 0 ? null : tags;
}

function versionOf(opaque: string): number | null {
  const version = /^(?:0|[1-9]\d{0,15})$/.test(opaque) ? Number(opaque) : Number.NaN;
  return Number.isSafeInteger(version) ? version : null;
}

/**
 * If-Match compares strongly: no weak tag is the same as any other. If-None-Match compares weakly.
 */
function versionsOf(tags: readonly Tag[], comparison: "strong" | "weak"): number[] {
  const same = tags.filter(({ isWeak }) => comparison === "weak" || !isWeak);
  return [...new Set(same.flatMap(({ version }) => version ?? []))];
}

/** The condition of a PUT or DELETE; null without one. @throws EpoxyError badRequest */
export function parsePreconditions(headers: IncomingHttpHeaders): Expectation | null {
  const match = parse("If-Match", headers["if-match"]);
  const none = parse("If-None-Match", headers["if-none-match"]);
  if (match !== null && none !== null)
    throw new EpoxyError("badRequest", "If-Match and If-None-Match cannot be given together");
  if (none === "*") return { kind: "oneOf", values: [null] };
  if (match === "*") return { kind: "listed", isListed: false, values: [null], versions: [] };
  if (match !== null) {
    const versions = versionsOf(match, "strong");
    // Clusters of every format know these two.
    if (versions.length === 0) return { kind: "oneOf", values: [] };
    if (versions.length === 1) return { kind: "version", version: versions[0] as number };
    return { kind: "listed", isListed: true, values: [], versions };
  }
  const versions = none === null ? [] : versionsOf(none, "weak");
  return versions.length === 0 ? null : { kind: "listed", isListed: false, values: [], versions };
}

/** @throws EpoxyError badRequest */
function parse(name: string, text: string | undefined): Tags | null {
  const tags = tagsOf(text);
  if (tags === null && text !== undefined)
    throw expected(`header ${name}`, '*, or versions in quotes, as ETag has them: "VERSION"');
  if (tags !== null && tags.length > fixedLimits.expectValuesMax)
    throw expected(`header ${name}`, `at most ${fixedLimits.expectValuesMax} tags`);
  return tags;
}

export const ONE_KEY_ROUTE = "/v1/kv/*";
/**
 * Other routes write no key, so a lease that a client sends with every request is harmless there.
 */
const MANY_KEYS_ROUTES: ReadonlySet<string> = new Set(["/v1/kv", "/v1/proposals", "/v1/joined"]);

export const refuseIgnoredHeaders: Guard = ({ method, headers }, _reply, { url }) =>
  void checkIgnoredHeaders(method, url, headers);

/**
 * @throws EpoxyError badRequest for a write with a condition or a lease in a header that its route
 *   would ignore
 */
export function checkIgnoredHeaders(
  method: string,
  route: string | undefined,
  headers: IncomingHttpHeaders,
): void {
  const isRead =
    method === "GET" || method === "HEAD" || method === "OPTIONS" || route === "/v1/reads";
  if (isRead || route === undefined || route === ONE_KEY_ROUTE) return;
  if (headers["if-match"] !== undefined) throw unsupported(method, route, "If-Match");
  if (headers["if-none-match"] !== undefined) throw unsupported(method, route, "If-None-Match");
  if (headers["epoxy-lease"] !== undefined && MANY_KEYS_ROUTES.has(route))
    throw unsupported(method, route, "Epoxy-Lease");
}

function unsupported(method: string, route: string, header: string): EpoxyError {
  const message = `${method} ${route} does not support the header ${header}, so nothing was done: it applies only to /v1/kv/{key}. In a proposal, give the condition or lease in the command`;
  return new EpoxyError("badRequest", message, { where: `header ${header}` });
}

/**
 * A hint for a client whose If-Match fails because a proxy has weakened its ETag; "" if there is no
 * weak tag.
 */
export function weakTag({ "if-match": match }: IncomingHttpHeaders): string {
  const weak = match === undefined ? null : /W\/("\d{1,16}")/.exec(match);
  return weak === null
    ? ""
    : `. If-Match never matches a weak tag, which a proxy makes when it compresses: send ${weak[1]} without the W/`;
}

/**
 * The status of a conditional GET for a value with this version. Malformed headers are ignored.
 *
 * @throws EpoxyError preconditionFailed
 */
export function statusOfRead(headers: IncomingHttpHeaders, version: number): 200 | 304 {
  const match = tagsOf(headers["if-match"]);
  const none = tagsOf(headers["if-none-match"]);
  if (match !== null && match !== "*" && !versionsOf(match, "strong").includes(version))
    throw new EpoxyError(
      "preconditionFailed",
      `the key has version ${version}${weakTag(headers)}`,
      { version },
    );
  return none === "*" || (none !== null && versionsOf(none, "weak").includes(version)) ? 304 : 200;
}
