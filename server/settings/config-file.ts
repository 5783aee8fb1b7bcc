/** The config file of a server or worker: JSON with the fields of docs/configuration.md. */
import { type Static, type TSchema, Type } from "typebox";
import { Compile } from "typebox/schema";
import { decodeText } from "../../lib/input/decode.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { parseJson } from "../../lib/input/json.ts";
import { nearestName } from "../../lib/input/nearest-name.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { quoteUrl } from "../../lib/input/without-user.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { MEMBER_NAME, MEMBER_URL_CHARACTERS_MAX } from "../../protocol/parse-member.ts";
import { PEER_SECRETS_MAX } from "../access/peer-signatures.ts";
import { SCOPES } from "../access/tokens.ts";
import { isHttpUrl } from "../http/http-url.ts";
import { entryProblem } from "./identities.ts";
import { KINDS, Text } from "./kinds.ts";
import { DECLARATIONS, type Setting } from "./table.ts";

export type ReadFile = (path: string) => Uint8Array;
/**
 * A datacenter in the list `replicas`, which the coordinator's datacenter has in its config file.
 */
export type DesiredReplica = {
  readonly id?: number;
  readonly name: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
  readonly voter?: boolean;
};

const closed = { additionalProperties: false } as const;
const MemberUrl = Type.String({ minLength: 1, maxLength: MEMBER_URL_CHARACTERS_MAX });
const ReplicaEntry = Type.Object(
  {
    id: Type.Optional(Type.Integer({ minimum: 1 })),
    name: Text,
    peerUrl: MemberUrl,
    apiUrl: MemberUrl,
    voter: Type.Optional(Type.Boolean()),
  },
  closed,
);
const TokenEntry = Type.Object(
  {
    scope: Type.Enum([...SCOPES]),
    token: Type.Optional(Text),
    issuer: Type.Optional(Text),
    audience: Type.Optional(Text),
    subject: Type.Optional(Text),
    subjectPrefix: Type.Optional(Text),
    jwksFile: Type.Optional(Text),
    jwksUrl: Type.Optional(Text),
    prefix: Type.Optional(Type.String()),
    name: Type.Optional(Text),
    idempotencyNamespace: Type.Optional(Text),
    watchers: Type.Optional(Type.Integer()),
    writeBytesPerSecond: Type.Optional(Type.Integer()),
  },
  closed,
);
const settingFields = Object.fromEntries(
  DECLARATIONS.flatMap(([setting, { kind = "text", inFile = true }]) =>
    inFile ? [[setting, Type.Optional(KINDS[kind].schema)]] : [],
  ),
);
/** The fields that have no flag and no variable of the same form. */
const listFields = {
  peerSecrets: Type.Optional(Type.Array(Text, { maxItems: PEER_SECRETS_MAX })),
  tokens: Type.Optional(Type.Array(TokenEntry)),
  replicas: Type.Optional(
    Type.Array(ReplicaEntry, { minItems: 1, maxItems: fixedLimits.membersMax }),
  ),
};
const FileSchema = Type.Object({ ...settingFields, ...listFields }, closed);
export type ConfigFile = Static<typeof FileSchema> & {
  readonly [K in Setting]?: string | number | boolean | readonly string[];
};
/** The fields that a config file may have. docs/configuration.md describes each. */
export const CONFIG_FILE_FIELDS: readonly string[] = Object.keys(FileSchema.properties);

/** Locating a syntax error is slow, and a reload runs on the thread that votes. */
const LOCATED_LENGTH_MAX = 512 * 1024;

/**
 * @param problems gets a sentence for each error. None quotes a value, since a value may be a
 *   secret.
 */
export function readConfigFile(path: string, readFile: ReadFile, problems: string[]): ConfigFile {
  let json: unknown;
  try {
    const text = decodeText(readFile(path));
    if (text.length > LOCATED_LENGTH_MAX) assertShallow(text);
    json = parseJson(text, 1, LOCATED_LENGTH_MAX);
  } catch (error) {
    problems.push(`config file ${path}: ${whyUnreadable(error)}`);
    return {};
  }
  const validator = Compile(FileSchema);
  if (validator.Check(json)) {
    const wrong = (json.tokens ?? []).flatMap((entry, at) => {
      const problem = entryProblem(entry);
      return problem === null ? [] : [`config file ${path}: tokens.${at} ${problem}`];
    });
    problems.push(...wrong.slice(0, 20));
    return wrong.length === 0 ? json : {};
  }
  const errors = validator
    .Errors(withFewReplicas(json))[1]
    .filter(({ keyword }) => keyword !== "additionalProperties");
  for (const { keyword, instancePath, message, params } of errors.slice(0, 20)) {
    const fields = instancePath.slice(1).split("/");
    const where = fields.join(".").slice(0, 80) || "the whole file";
    const { allowedValues } = params as { allowedValues?: readonly string[] };
    const complaint =
      allowedValues === undefined ? message : `must be one of ${allowedValues.join(", ")}`;
    problems.push(
      `config file ${path}: ${where} ${keyword === "boolean" ? notKnown(fields) : complaint}`,
    );
  }
  return {};
}

/** Far deeper than any valid config file. */
const DEPTH_MAX = 100;

/**
 * `JSON.parse` is very slow on nested brackets, and a reload runs on the thread that votes.
 * @throws InputError
 */
function assertShallow(text: string): void {
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (char === '"') isInString = !isInString;
    else if (isInString) at += char === "\\" ? 1 : 0;
    else if (char === "]" || char === "}") depth--;
    else if ((char === "[" || char === "{") && ++depth > DEPTH_MAX)
      throw new InputError(`it has more than ${DEPTH_MAX} levels of nesting: check its brackets`);
  }
}

/**
 * Finding errors is slow, and a reload runs on the thread that votes. One replica too many gives
 * the same error as thousands.
 */
function withFewReplicas(json: unknown): unknown {
  const { replicas } = (json ?? {}) as { readonly replicas?: unknown };
  return Array.isArray(replicas)
    ? { ...(json as object), replicas: replicas.slice(0, fixedLimits.membersMax + 1) }
    : json;
}

function notKnown(fields: readonly string[]): string {
  const entry: TSchema & { properties: object } =
    { replicas: ReplicaEntry, tokens: TokenEntry }[fields.at(-3) ?? ""] ?? FileSchema;
  const near = nearestName(fields.at(-1) ?? "", Object.keys(entry.properties));
  return `is not a known field${near === null ? "" : `; did you mean ${near}?`}`;
}

/** Checks the desired set of datacenters; null when the file has no `replicas`. */
export function desiredReplicas(
  { replicas }: ConfigFile,
  problems: string[],
): readonly DesiredReplica[] | null {
  const names = new Set<string>();
  for (const { name, peerUrl, apiUrl } of replicas ?? []) {
    if (!MEMBER_NAME.test(name))
      problems.push(`replicas: ${JSON.stringify(name.slice(0, 80))} is not a name`);
    if (names.has(name)) problems.push(`replicas: the name ${name} is there twice`);
    names.add(name);
    // The coordinator also refuses a URL with a user or a query. A server with such a list starts,
    // and logs that it was not taken.
    for (const url of [peerUrl, apiUrl])
      if (!isHttpUrl(url))
        problems.push(
          `replicas: ${name} must have URLs like http://host:port, not ${quoteUrl(url)}`,
        );
  }
  return (replicas as readonly DesiredReplica[] | undefined) ?? null;
}
