import { type Mutant, mutant } from "./mutant.ts";

const JWT = "server/access/jwt.ts";
const KEYS = "server/access/issuer-keys.ts";

/** docs/operating/reference.md, "JWTs": each mutant omits a rule of their verification. */
export const identities: readonly Mutant[] = [
  mutant(
    "the keys of one entry verify a token for all entries of its issuer",
    JWT,
    "entries.filter((entry) => signers.has(keySourceOf(entry)))",
    "entries.filter(() => signers.size > 0)",
    "server/jwt: only its own keys",
  ),
  mutant(
    "an entry grants a token for another audience",
    JWT,
    "return entries.filter((entry) => specificity",
    "return ofSubject.filter((entry) => specificity",
    "server/jwt: only its own keys",
  ),
  mutant(
    "a subjectPrefix matches anywhere in the subject",
    JWT,
    "sub.startsWith(subjectPrefix)",
    "sub.includes(subjectPrefix)",
    "server/jwt: admits a team",
  ),
  mutant(
    "the permissions of a shorter subjectPrefix are added",
    JWT,
    "specificity(entry) === highest",
    "specificity(entry) <= highest",
    "server/jwt: the longest subjectPrefix",
  ),
  mutant(
    "a subjectPrefix may end within a name",
    "server/settings/identities.ts",
    "/^[^*]*[:/]$/",
    "/^[^*]*$/",
    "server/jwt: a wrong entry",
  ),
  mutant(
    "a token has the namespace of whichever entry verifies it first",
    JWT,
    "entry.idempotencyNamespace)).size > 1",
    "entry.idempotencyNamespace)).size > 2",
    "server/jwt: different namespaces",
  ),
  mutant(
    "a cached token never expires",
    JWT,
    " && clock.wallMs() < known.jwt.expiresAtMs",
    "",
    "server/jwt: verified once",
  ),
  mutant(
    "a removed key stays in the cache of tokens",
    JWT,
    "for (const source of [tokens, keys])",
    "for (const source of [tokens])",
    "server/jwt: rotation",
  ),
  mutant(
    "a verification outlives the removal of its entry",
    JWT,
    "if (state !== began) return verify(screen(token), id);",
    "",
    "server/jwt: during its verification",
  ),
  mutant(
    "a server with only identities is open",
    "server/access/tokens.ts",
    "if (tokens.now().length === 0) return EVERYTHING;",
    "if (known.exact.length === 0) return EVERYTHING;",
    "server/jwt: every route",
  ),
  mutant(
    "a watch outlives its token",
    "server/routes/watch/watch.ts",
    "if (watcher.jwt?.isValid() === false) return;",
    "",
    "server/jwt: a watch ends",
  ),
  mutant(
    "a failed fetch discards the last good keys",
    KEYS,
    "remote.problem = problem;",
    "Object.assign(remote, { keys: null, problem }); publish();",
    "server/jwt: outage",
  ),
  mutant(
    "every unknown key id causes a fetch",
    KEYS,
    "clock.sleep(FETCH_GAP_MS, signal),",
    "",
    "server/jwt: made-up key ids",
  ),
  mutant(
    "an early fetch adds keys, and removes none",
    KEYS,
    "{ keys, fetchedAtMs, problem: null }",
    "{ keys: [...keys, ...(remote.keys ?? [])], fetchedAtMs, problem: null }",
    "server/jwt: never access",
  ),
  mutant(
    "a failed fetch makes the keys count as fresh",
    KEYS,
    "remote.problem = problem;",
    "Object.assign(remote, { fetchedAtMs, problem });",
    "server/jwt: stale keys",
  ),
  mutant(
    "the refusal of a removed key never becomes final",
    KEYS,
    " || remote.fetchedAtMs >= wallMs",
    "",
    "server/jwt: never access",
  ),
  mutant(
    "a token from the future wakes a fetch",
    JWT,
    " && iat <= nowMs / 1_000 + SKEW_SECONDS",
    "",
    "server/jwt: no fetch can help",
  ),
  mutant(
    "a request goes on after its connection has closed",
    "server/access/guards.ts",
    "request.socket.writable === false",
    "false",
    "server/jwt: closes during",
  ),
];
