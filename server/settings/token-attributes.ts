/**
 * Validates the attributes of tokens. No message quotes an invalid one, since it may be a misplaced
 * token.
 */
import { unwrapped } from "../../lib/input/unwrapped.ts";
import { type ApiToken, keySourceOf } from "../access/tokens.ts";
import { SETTINGS } from "./table.ts";

const ATTRIBUTE = /^[A-Za-z0-9][\w.@-]{0,62}$/;
const RISK = "a retry can execute twice";
const RANGES = {
  watchers: [1, SETTINGS.watchersMax.max],
  writeBytesPerSecond: [1_000, 1_000_000_000],
} as const;

type Diagnostics = { readonly problems: string[]; readonly warnings: string[] };

/**
 * Gives all entries of a token the attributes that any of them has.
 * @param places where each entry is configured
 */
export function resolveAttributes(
  entries: readonly ApiToken[],
  places: readonly string[],
  { problems, warnings }: Diagnostics,
): ApiToken[] {
  const secrets = new Set(entries.map(credentialOf));
  const collect = (field: "name" | "idempotencyNamespace"): Map<string, string> => {
    const found = new Map<string, string>();
    for (const [at, entry] of entries.entries()) {
      const value = entry[field];
      const what = `the ${field} of a token of scope ${entry.scope} (${places[at]})`;
      if (value === undefined) continue;
      if (!ATTRIBUTE.test(value))
        problems.push(
          `${what} must be 1 to 63 letters, digits, '.', '_', '@' or '-' and begin with a letter or digit`,
        );
      if (secrets.has(value))
        problems.push(`${what} is itself a token: choose one that is no secret`);
      if ((found.get(credentialOf(entry)) ?? value) !== value)
        problems.push(`${what} differs between its entries: give it only one`);
      found.set(credentialOf(entry), value);
    }
    return found;
  };
  const names = collect("name");
  const namespaces = collect("idempotencyNamespace");
  const caps = collectCaps(entries, "watchers", problems);
  const rates = collectCaps(entries, "writeBytesPerSecond", problems);
  if (names.size + namespaces.size + caps.size + rates.size === 0) return [...entries];
  const tokens = entries.map((entry) => ({
    ...entry,
    name: names.get(credentialOf(entry)),
    idempotencyNamespace: namespaces.get(credentialOf(entry)),
    watchers: caps.get(credentialOf(entry)),
    writeBytesPerSecond: rates.get(credentialOf(entry)),
  }));
  // These two catch a rotation in which the new token lacks the namespace of the old one.
  const byName = new Map(tokens.map((each) => [each.name, each.idempotencyNamespace]));
  const split = tokens.find(
    ({ name, idempotencyNamespace }) =>
      name !== undefined && byName.get(name) !== idempotencyNamespace,
  )?.name;
  if (split !== undefined && ATTRIBUTE.test(split) && !secrets.has(split))
    problems.push(
      `the tokens named ${split} must have the same idempotencyNamespace, or ${RISK} after a rotation`,
    );
  const isolated = new Set(
    tokens.filter((each) => each.idempotencyNamespace !== undefined).map(permissionOf),
  );
  if (
    tokens.some(
      (each) =>
        (each.name ?? each.idempotencyNamespace) === undefined && isolated.has(permissionOf(each)),
    )
  )
    warnings.push(
      `a token has the scope and prefix of another, but not its idempotencyNamespace. If it replaces that token, give it the namespace, or ${RISK}. Otherwise give it a name`,
    );
  return tokens;
}

/** The values of a numeric attribute, by token. */
function collectCaps(
  entries: readonly ApiToken[],
  field: keyof typeof RANGES,
  problems: string[],
): Map<string, number> {
  const [min, max] = RANGES[field];
  const caps = new Map<string, number>();
  for (const entry of entries) {
    const cap = entry[field];
    if (cap === undefined) continue;
    const what = `the attribute ${field} of a token of scope ${entry.scope}`;
    if (!(cap >= min && cap <= max))
      problems.push(`${what} must be a whole number from ${min} to ${max}`);
    else if ((caps.get(credentialOf(entry)) ?? cap) !== cap)
      problems.push(`${what} differs between its entries: give it only one`);
    else caps.set(credentialOf(entry), cap);
  }
  return caps;
}

/** Whether a token, or one of the same name, has another namespace in `after`. */
export function changesNamespace(before: readonly ApiToken[], after: readonly ApiToken[]): boolean {
  return [credentialOf, ({ name }: ApiToken) => name].some((idOf) => {
    const known = new Map(before.map((each) => [idOf(each), each]));
    known.delete(undefined);
    return after.some(
      (each) => (known.get(idOf(each)) ?? each).idempotencyNamespace !== each.idempotencyNamespace,
    );
  });
}

/**
 * The same for all entries of one token or identity. Issuers may share a name, so an identity
 * includes its key source. No token has a space, so the two kinds cannot collide.
 */
function credentialOf(entry: ApiToken): string {
  if (entry.token !== undefined) return unwrapped(entry.token.reveal());
  const { issuer, audience, subject, subjectPrefix } = entry;
  return ` ${JSON.stringify([issuer, audience, subject, subjectPrefix, keySourceOf(entry)])}`;
}

function permissionOf({ scope, prefix }: ApiToken): string {
  return `${scope} ${prefix}`;
}
