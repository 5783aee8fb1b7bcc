/** Validates the entries of `tokens` that accept JWTs, and reads their key files. */
import { dirname, resolve } from "node:path";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { type KeySet, parseJwks } from "../access/jwks.ts";
import type { ApiToken } from "../access/tokens.ts";

const CLAIMS = ["issuer", "audience", "subject", "subjectPrefix"] as const;
const KEY_SOURCES = ["jwksFile", "jwksUrl"] as const;
/** Prefixes that end before a subject names its owner. Other platforms may have more of them. */
const WHOLE_PLATFORMS = [
  // A single word is the kind of the subject, as in `repo:`, `project_path:` and `spiffe://`.
  /^[:/]*([^:/]+[:/]+)?$/,
  // Kubernetes, as in `system:serviceaccount:`.
  /^system:[^:/]*[:/]+$/,
  // A host or a SPIFFE trust domain, also with all its Kubernetes namespaces.
  /^[^:/]+:\/\/[^/]+(\/ns)?\/+$/,
  // An ARN of AWS without an account.
  /^arn:\D*$/,
];

type Entry = {
  readonly [K in "scope" | "token" | (typeof CLAIMS | typeof KEY_SOURCES)[number]]?: string;
};

/** Why the entry is neither a static token nor an identity; null if it is one of them. */
export function entryProblem(entry: Entry): string | null {
  const has = (field: keyof Entry) => entry[field] !== undefined;
  const first = [...CLAIMS, ...KEY_SOURCES].find(has);
  if (has("token"))
    return first === undefined ? null : `has both token and ${first}: make two entries of it`;
  if (first === undefined) return "must have either token, or issuer, audience and subject";
  const subject = has("subjectPrefix") ? "subjectPrefix" : "subject";
  const missing = (["issuer", "audience", subject] as const).filter((field) => !has(field));
  if (missing.length > 0) return `must also have ${missing.join(" and ")}`;
  const inexact = CLAIMS.find((field) => /^\s|[\s*]$/.test(entry[field] ?? ""));
  if (inexact !== undefined)
    return `must have the exact ${inexact} of the tokens, without a wildcard or surrounding spaces${inexact === "subject" ? ", or a subjectPrefix" : ""}`;
  const problem = subjectPrefixProblem(entry);
  if (problem !== null) return problem;
  if (KEY_SOURCES.filter(has).length !== 1) return "must have either jwksFile or jwksUrl";
  if (entry.jwksUrl === undefined) return null;
  const url = URL.canParse(entry.jwksUrl) ? new URL(entry.jwksUrl) : null;
  return url?.protocol === "https:" && url.username + url.password === ""
    ? null
    : "must have a jwksUrl like https://host/path, without user or password";
}

function subjectPrefixProblem({ scope, subject, subjectPrefix }: Entry): string | null {
  if (subjectPrefix === undefined) return null;
  if (subject !== undefined) return "has both subject and subjectPrefix: leave one out";
  if (!/^[^*]*[:/]$/.test(subjectPrefix))
    return "must have a subjectPrefix without a wildcard that ends in ':' or '/', so that it admits no longer name";
  if (WHOLE_PLATFORMS.some((pattern) => pattern.test(subjectPrefix)))
    return "has a subjectPrefix that admits a whole platform: include your namespace or organization, as in system:serviceaccount:shop:";
  return scope === "admin" ? "has the scope admin, which needs an exact subject" : null;
}

/** A relative path begins at the folder of the config file. */
export function readJwksFiles(
  tokens: readonly ApiToken[],
  configFile: string | null,
  readFile: (path: string) => Uint8Array,
  problems: string[],
) {
  const keySets: (readonly [string, KeySet])[] = [];
  const paths: string[] = [];
  for (const name of new Set(tokens.flatMap(({ jwksFile }) => jwksFile ?? []))) {
    const path = resolve(dirname(configFile ?? ""), name);
    paths.push(path);
    try {
      keySets.push([name, parseJwks(readFile(path))]);
    } catch (error) {
      problems.push(`jwksFile ${path}: ${whyUnreadable(error)}`);
    }
  }
  return { keySets, paths };
}
