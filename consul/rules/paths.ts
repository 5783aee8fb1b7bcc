/**
 * Consul normalizes the path of a URL, so its clients can read `app/db` as `app//db`, `/app/db` or
 * `app/./db`.
 */
import { posix } from "node:path";
import { CONSUL_PREFIX } from "../../lib/input/consul-value.ts";

const ROOT = "/v1/kv/";

/**
 * The names that a read tries in turn: the literal one, and then the normalized one if that differs
 * (spec/CONSUL.md step 1a).
 */
export function namesOf(literal: string, isPrefix: boolean): string[] {
  // The last segment of a prefix is incomplete: `app/.` selects the names that begin with a dot.
  const end = isPrefix ? literal.lastIndexOf("/") + 1 : literal.length;
  const path = posix.normalize(ROOT + literal.slice(0, end)) + literal.slice(end);
  const name = path.slice(ROOT.length);
  const isValid =
    path.startsWith(ROOT) && !name.startsWith(CONSUL_PREFIX) && (isPrefix || name !== "");
  return isValid && name !== literal ? [literal, name] : [literal];
}
