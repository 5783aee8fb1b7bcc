/**
 * Reads the peer secrets, the API's tokens, the passphrases of keys and Temporal's API key from the
 * environment and files.
 */
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { PEER_SECRET_BYTES_MIN, PEER_SECRETS_MAX } from "../access/peer-signatures.ts";
import { Secret } from "../access/secret.ts";
import {
  type ApiToken,
  type Identity,
  isWellFormedToken,
  METRICS_PREFIX,
  SCOPES,
  TOKEN_CHARACTERS_MAX,
  TOKEN_CHARACTERS_MIN,
} from "../access/tokens.ts";
import type { ConfigFile, ReadFile } from "./config-file.ts";
import {
  commentsOf,
  lacksToken,
  parseTokenLine,
  secretLinesOf,
  withoutComments,
} from "./secret-lines.ts";
import { areSameSecrets, differsFromFile, type SecretVariables } from "./secret-variables.ts";
import { type Environment, FROM_FILE, variable } from "./sources.ts";
import { passphraseVariable } from "./tls.ts";
import { resolveAttributes } from "./token-attributes.ts";

type Input = {
  readonly environment: Environment;
  readonly file: ConfigFile;
  readonly readFile: ReadFile;
  readonly secrets: SecretVariables;
};
/** `source` says where they come from. It is undefined if there are none. */
type Found<T> = { readonly values: readonly T[]; readonly source: string | undefined };
type Diagnostics = { readonly problems: string[]; readonly warnings: string[] };

const TOKEN_VARIABLES = [
  ...SCOPES.map((scope) => ({ name: `EPOXY_${scope.toUpperCase()}_TOKEN`, scope, prefix: "" })),
  { name: "EPOXY_METRICS_TOKEN", scope: "read", prefix: METRICS_PREFIX },
] as const;

export function readSecrets(input: Input, diagnostics: Diagnostics) {
  const { one } = input.secrets;
  const peers = peerSecrets(input, diagnostics);
  const tokens = apiTokens(input, diagnostics);
  const api = one(passphraseVariable("api"));
  const peer = one(passphraseVariable("peer"));
  const temporal = one("TEMPORAL_API_KEY");
  const temporalApiKey = temporal && new Secret(temporal.value.trim());
  // Only a warning, since reads and writes need no Temporal.
  const keyProblem = temporalKeyProblem(temporalApiKey);
  if (keyProblem !== null) diagnostics.warnings.push(keyProblem);
  const sources = {
    peerSecrets: peers.source,
    tokens: tokens.source,
    apiTlsKeyPassphrase: api?.source,
    peerTlsKeyPassphrase: peer?.source,
    temporalApiKey: temporal?.source,
  };
  return {
    settings: {
      peerSecrets: peers.values,
      tokens: tokens.values,
      temporalApiKey,
    },
    passphrases: { api: api?.value ?? null, peer: peer?.value ?? null },
    sources: Object.fromEntries(
      Object.entries(sources).filter(([, source]) => source !== undefined),
    ),
  };
}

/** gRPC cannot send such a key. */
export function temporalKeyProblem(key: Secret | null): string | null {
  return /[^ -~]/.test(key?.reveal() ?? "")
    ? "the API key for Temporal has a character that is not printable ASCII: copy it again"
    : null;
}

/** Keeps line ends and quotes around a secret, since other datacenters may sign with them. */
function peerSecrets(
  { environment, file, readFile }: Input,
  { problems, warnings }: Diagnostics,
): Found<Secret> {
  const current = asGiven(environment, "EPOXY_PEER_SECRET");
  const previous = asGiven(environment, "EPOXY_PEER_SECRET_PREVIOUS");
  let texts = [...current, ...previous];
  if (current.length < previous.length)
    problems.push(
      "EPOXY_PEER_SECRET_PREVIOUS needs EPOXY_PEER_SECRET beside it: in a file, the previous secret is the second line",
    );
  const path = variable(environment, "EPOXY_PEER_SECRET_FILE");
  let source = "EPOXY_PEER_SECRET";
  if (path !== null) {
    const given = texts;
    source = "EPOXY_PEER_SECRET_FILE";
    try {
      texts = secretsIn(readFile(path));
      if (/[\0\ufffd]/.test(texts.join()))
        warnings.push(
          `EPOXY_PEER_SECRET_FILE ${path} is not text in UTF-8: the other datacenters need the same bytes`,
        );
      if (texts.length === 0) problems.push(`EPOXY_PEER_SECRET_FILE ${path} is empty`);
      else if (current.length > 0 && !areSameSecrets(given, texts))
        problems.push(differsFromFile("EPOXY_PEER_SECRET", path));
    } catch (error) {
      problems.push(`EPOXY_PEER_SECRET_FILE ${path}: ${whyUnreadable(error)}`);
    }
  }
  if (texts.length === 0) {
    texts = [...(file.peerSecrets ?? [])];
    source = FROM_FILE;
  }
  if (texts.length > PEER_SECRETS_MAX)
    problems.push(
      `there are ${texts.length} peer secrets: give at most ${PEER_SECRETS_MAX}, first the one that signs`,
    );
  if (!texts.every(isLong))
    problems.push(
      `a peer secret must have at least ${PEER_SECRET_BYTES_MIN} bytes (try: openssl rand -hex 32)`,
    );
  return {
    values: texts.map((text) => new Secret(text)),
    source: texts.length === 0 ? undefined : source,
  };
}

/**
 * The secrets of a file, one a line. Bytes that are not UTF-8 count as they are, because the other
 * datacenters may sign with such a secret.
 *
 * @throws InputError
 */
function secretsIn(bytes: Uint8Array): string[] {
  const raw = Buffer.from(bytes)
    .toString()
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
  const lines = withoutComments(raw);
  const hasUtf16Comment =
    commentsOf(lines.map((line) => line.replace(/[\0\ufffd]/g, ""))).length > 0;
  const areSecrets = lines.length <= PEER_SECRETS_MAX && lines.every(isLong) && !hasUtf16Comment;
  return areSecrets ? lines : secretLinesOf(bytes).map((line) => line.trim());
}

/**
 * The variable with its quotes and line ends. Empty when there is nothing inside them, as for every
 * other variable.
 */
function asGiven(environment: Environment, name: string): string[] {
  return variable(environment, name) === null ? [] : [environment[name] as string];
}

function isLong(text: string): boolean {
  return Buffer.byteLength(text) >= PEER_SECRET_BYTES_MIN;
}

function apiTokens({ file, secrets }: Input, { problems, warnings }: Diagnostics): Found<ApiToken> {
  const named = TOKEN_VARIABLES.flatMap(({ name, scope, prefix }) => {
    return secrets.all(name).map(({ value, source }, at) => ({
      scope,
      ...parseTokenLine(value),
      prefix,
      source,
      place: `number ${at + 1} in ${source}`,
    }));
  });
  const given = [
    ...named,
    ...(file.tokens ?? []).map((entry, at) => ({
      ...entry,
      source: FROM_FILE,
      place: `tokens.${at} in the config file`,
    })),
  ];
  const all = given.filter(({ token = "" }) => !lacksToken(token));
  const ignored = new Set(
    given.filter(({ token = "" }) => lacksToken(token)).map(({ source }) => source),
  );
  // A server without any token would accept every request.
  for (const source of ignored)
    if (all.length === 0)
      problems.push(
        `${missingTokenMessage(source)}. No other token remains, so the API would be open`,
      );
    else warnings.push(missingTokenMessage(source));
  const values = all.map(({ scope, token, prefix = "", source, place, ...fields }): ApiToken => {
    if (scope === "admin" && prefix !== "")
      problems.push(
        "a token of scope admin is for everything: leave its prefix out, or give it the scope read or write",
      );
    const entry = { scope, prefix: Buffer.from(prefix).toString("latin1"), ...fields };
    // `readConfigFile` has checked the fields of an identity.
    if (token === undefined) return entry as Identity;
    const text = token.trim();
    const what = `the ${scope} token${source.endsWith("_FILE") ? ` in ${source}` : ""}`;
    const hint =
      source.endsWith("_FILE") && /\s[^\s=]*=/.test(text)
        ? ", and only name=…, idempotencyNamespace=…, watchers=… and writeBytesPerSecond=… may follow it"
        : "";
    if (!isWellFormedToken(text))
      problems.push(
        `${what} must have at least ${TOKEN_CHARACTERS_MIN} printable characters without spaces${hint}`,
      );
    if (text.length > TOKEN_CHARACTERS_MAX)
      problems.push(`${what} has ${text.length} characters; at most ${TOKEN_CHARACTERS_MAX}`);
    return { ...entry, token: new Secret(text) };
  });
  return {
    values: resolveAttributes(
      values,
      all.map(({ place }) => place),
      { problems, warnings },
    ),
    source: [...new Set(all.map(({ source }) => source))].join(", ") || undefined,
  };
}

/** It does not quote the line, in which a token may follow the attribute. */
function missingTokenMessage(source: string): string {
  const [what, remedy] = source.endsWith("_FILE")
    ? ["a line", "write the token first, and its attributes after it on the same line"]
    : ["a token", "replace it with the token itself"];
  return `${what} in ${source} begins with name=, idempotencyNamespace=, watchers= or writeBytesPerSecond=, so it grants nothing, and no token gets that attribute: ${remedy}`;
}
