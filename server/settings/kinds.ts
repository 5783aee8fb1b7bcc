/** The kinds of settings: how the text of each is parsed, and its JSON type in the config file. */
import { type TSchema, Type } from "typebox";
import { parseDuration } from "../../lib/input/time.ts";
import { MEMBER_NAME } from "../../protocol/parse-member.ts";
import { TOKEN_CHARACTERS_MAX } from "../access/tokens.ts";
import { parseAuditLog } from "../telemetry/audit-log.ts";
import { LOG_LEVELS, type LogLevel } from "../telemetry/log.ts";
import { parseListen } from "./listen.ts";
import { parseOrigins } from "./origins.ts";
import { parsePeerOverrides } from "./peer-overrides.ts";
import {
  type Declaration,
  dashed,
  type Kind,
  SETTINGS,
  type SettingWith,
  variableOf,
} from "./table.ts";

type Diagnostics = { readonly problems: string[]; readonly warnings: string[] };
/**
 * `what` names the setting in messages. A parser that reports a problem still returns a value, so
 * that all problems are found at once.
 */
type Context = Diagnostics & Declaration & { readonly what: string };

export const Text = Type.String({ minLength: 1, maxLength: TOKEN_CHARACTERS_MAX });
const List = Type.Union([Text, Type.Array(Text)]);

export const KINDS = {
  text: { schema: Text, parse: (text) => text },
  boolean: { schema: Type.Boolean(), parse: parseBoolean },
  milliseconds: { schema: Type.Integer(), parse: parseMilliseconds },
  count: { schema: Type.Integer(), parse: parseCount },
  size: { schema: Type.Union([Text, Type.Number()]), parse: parseSize },
  name: { schema: Text, parse: parseName },
  listen: { schema: Text, parse: (text, { what, problems }) => parseListen(what, text, problems) },
  hosts: { schema: List, parse: parseHosts },
  origins: { schema: List, parse: parseOrigins },
  peers: { schema: List, parse: parsePeerOverrides },
  logLevel: { schema: Text, parse: parseLogLevel },
  auditLog: { schema: Text, parse: (text, { problems }) => parseAuditLog(text, problems) },
} satisfies Record<
  Kind,
  { readonly schema: TSchema; readonly parse: (text: string, context: Context) => unknown }
>;

/** The parsed value of each setting that has a kind. */
export type Values = {
  readonly [K in SettingWith<{ kind: Kind }>]:
    | Readonly<ReturnType<(typeof KINDS)[(typeof SETTINGS)[K]["kind"]]["parse"]>>
    | (K extends SettingWith<{ default: string }> ? never : null);
};

/** @param given null selects the default */
export function parseSetting<K extends keyof Values>(
  setting: K,
  given: string | null,
  diagnostics: Diagnostics,
): Values[K] {
  const declaration: Declaration & { readonly kind: Kind } = SETTINGS[setting];
  const text = given ?? declaration.default;
  const context = { ...diagnostics, ...declaration, what: dashed(setting) };
  return (text === undefined ? null : KINDS[declaration.kind].parse(text, context)) as Values[K];
}

/**
 * The message names the variable, since neither the flag nor the config file can give other text.
 */
function parseBoolean(text: string, { what, problems }: Context): boolean {
  if (/^(1|true|yes|on)$/i.test(text)) return true;
  if (!/^(0|false|no|off)$/i.test(text))
    problems.push(
      `${variableOf(what)} must be true or false: ${JSON.stringify(text.slice(0, 40))}`,
    );
  return false;
}

/** By default, the maximum is the longest delay of a timer. */
function parseMilliseconds(text: string, context: Context): number {
  const { what, min = 0, max = 2 ** 31 - 1, problems } = context;
  const ms = parseDuration(text, "ms") ?? Number.NaN;
  if (Number.isInteger(ms) && ms >= min && ms <= max) return ms;
  const example = min > 5_000 ? "30d" : "5s";
  problems.push(
    `${what} must be a whole number from ${min} to ${max}, or a duration such as ${example}: ${JSON.stringify(text.slice(0, 40))}`,
  );
  return 0;
}

function parseCount(text: string, { what, max = 2 ** 31 - 1, problems }: Context): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  problems.push(
    `${what} must be a whole number from 1 to ${max}: ${JSON.stringify(text.slice(0, 40))}`,
  );
  return 1;
}

/**
 * A number of bytes. The units are those of Kubernetes, with an optional B: G is 10^9, and Gi is
 * 2^30.
 */
function parseSize(text: string, { what, problems }: Context): number {
  const [, digits, prefix, binary] = /^(\d+(?:\.\d+)?) ?(?:([kmgtp])(i)?)?b?$/i.exec(text) ?? [];
  const power = prefix === undefined ? 0 : "kmgtp".indexOf(prefix.toLowerCase()) + 1;
  const bytes = Math.round(Number(digits) * (binary === undefined ? 1000 : 1024) ** power);
  if (Number.isSafeInteger(bytes) && bytes > 0) return bytes;
  problems.push(
    `${what} must be a size above 0, like 50GiB, 500MB or a number of bytes: ${JSON.stringify(text.slice(0, 40))}`,
  );
  return 0;
}

function parseName(text: string, { what, problems }: Context): string {
  if (!MEMBER_NAME.test(text))
    problems.push(
      `${what} must be 1 to 63 letters, digits, '.', '_' or '-' and begin with a letter or digit: ${JSON.stringify(text.slice(0, 80))}`,
    );
  return text;
}

function parseHosts(text: string, { what, problems }: Context): string[] {
  const names = text.split(",").map((name) => name.trim().toLowerCase());
  for (const name of names)
    if (!/^\.?[a-z0-9_-]+(\.[a-z0-9_-]+)*$|^$/.test(name))
      problems.push(
        `${what} must be names without port, with commas between: ${JSON.stringify(name.slice(0, 80))}`,
      );
  return names.filter((name) => name !== "");
}

function parseLogLevel(text: string, { what, problems }: Context): LogLevel {
  const level = LOG_LEVELS.find((each) => each === text);
  if (level === undefined)
    problems.push(
      `${what} must be one of ${LOG_LEVELS.join(", ")}: ${JSON.stringify(text.slice(0, 40))}`,
    );
  return level ?? "info";
}
