/**
 * The settings that name a datacenter's store: `store`, `redis`, which takes only Redis URLs, and
 * `failover`.
 */
import type { DatabaseName } from "../../proposals/ports.ts";
import {
  type Failover,
  isPostgresUrl,
  parsePostgresUrl,
  tlsWarning,
} from "../../store/postgres/url.ts";
import { parseRedisUrl } from "../../store/redis/url.ts";
import { printableUrl } from "../telemetry/log.ts";
import type { SecretVariables } from "./secret-variables.ts";
import {
  type Candidate,
  candidatesOf,
  FROM_FILE,
  foreignConflict,
  type Origins,
} from "./sources.ts";
import { hasPassword, withPassword } from "./store-credentials.ts";
import { type Setting, variableOf } from "./table.ts";

const FAILOVER_MODES: readonly Failover[] = ["synchronous", "storage"];

export type StoreSettings = {
  /**
   * Includes the `failover` parameter. May contain a password: print it with `printableStoreUrl`
   * only.
   */
  readonly storeUrl: string;
  /** Which promotion of a PostgreSQL standby is accepted. null: none. */
  readonly failover: Failover | null;
  readonly sources: Readonly<Partial<Record<Setting | "storePassword", string>>>;
};
type StoreOrigins = Origins & { readonly secrets: SecretVariables };
type Diagnostics = { readonly problems: string[]; readonly warnings: string[] };
type Name = "store" | "redis";

/** @param fallback the URL if none is given. Without one, the result is null in that case. */
export function readStoreSettings(
  origins: StoreOrigins,
  diagnostics: Diagnostics,
  fallback: string,
): StoreSettings;
export function readStoreSettings(
  origins: StoreOrigins,
  diagnostics: Diagnostics,
): StoreSettings | null;
export function readStoreSettings(
  origins: StoreOrigins,
  diagnostics: Diagnostics,
  fallback?: string,
): StoreSettings | null {
  const chosen = chooseUrl(origins, diagnostics);
  const url = chosen?.value ?? fallback;
  if (url === undefined) return null;
  const password = origins.secrets.one("EPOXY_STORE_PASSWORD");
  const [failover] = candidatesOf("failover", origins);
  const sources = {
    ...(chosen && { [chosen.setting]: chosen.source }),
    ...(failover && { failover: failover.source }),
    ...(password && { storePassword: password.source }),
  };
  let problem = urlProblem(url, chosen?.setting === "redis" ? "redis" : "store");
  if (problem === null && password !== null && hasPassword(url))
    problem = `${password.source} is set, but the URL of the store has a password too: remove one of them`;
  if (problem !== null) {
    diagnostics.problems.push(problem);
    return { storeUrl: url, failover: null, sources };
  }
  const unverified = isPostgresUrl(url) ? tlsWarning(url) : null;
  if (unverified !== null) diagnostics.warnings.push(unverified);
  const full = password === null ? url : withPassword(url, password.value);
  return { ...withFailover(full, failover?.value, diagnostics.problems), sources };
}

/**
 * The values of `store` or `redis`. A URL from a `_FILE` variable has the precedence of the plain
 * variable.
 */
function urlsOf(setting: Name, origins: StoreOrigins): Candidate[] {
  const given = origins.secrets.one(variableOf(setting));
  const fromFile = given?.source.endsWith("_FILE")
    ? [{ setting, value: given.value.trim(), source: given.source, level: 1, isForeign: false }]
    : [];
  return [...fromFile, ...candidatesOf(setting, origins)].sort((a, b) => a.level - b.level);
}

/**
 * Both names are one setting: a flag overrides a variable, and a variable overrides the file, under
 * either name.
 */
function chooseUrl(
  origins: StoreOrigins,
  { problems, warnings }: Diagnostics,
): Candidate | undefined {
  const stores = urlsOf("store", origins);
  const allRedis = urlsOf("redis", origins);
  // Another program's variable must not move a datacenter to another database.
  const redises = stores.length === 0 ? allRedis : allRedis.filter(({ isForeign }) => !isForeign);
  const store = stores[0];
  const redis = redises[0];
  const chosen =
    store === undefined || (redis !== undefined && redis.level < store.level) ? redis : store;
  if (store !== undefined && redis !== undefined && store.value !== redis.value) {
    if (store.level === redis.level)
      problems.push(
        `${describe(store)} and ${describe(redis)} have different URLs: give only one of them`,
      );
    else if (chosen === redis) warnings.push(`${describe(redis)} overrules ${describe(store)}`);
  }
  const foreign = allRedis.find(({ isForeign }) => isForeign);
  if (chosen === undefined || foreign === undefined) return chosen;
  problems.push(...foreignConflict(chosen, origins.file));
  if (chosen.source === FROM_FILE && chosen.value !== foreign.value)
    warnings.push(`${foreign.source} is ignored, because the config file has store`);
  return chosen;
}

function describe({ setting, source }: Candidate): string {
  return source === FROM_FILE ? `${setting} of the config file` : source;
}

/** What is wrong with the URL, without its password; null if nothing is. */
export function urlProblem(url: string, name: Name): string | null {
  const isPostgres = isPostgresUrl(url);
  if (isPostgres && name === "redis")
    return "redis takes only a Redis URL: give a PostgreSQL URL as --store, EPOXY_STORE or store in the config file";
  if (!isPostgres && name === "store" && !/^(rediss?|unix):/i.test(url))
    return "store must be a URL like redis://127.0.0.1:6379 or postgres://epoxy@127.0.0.1:5432/epoxy";
  try {
    (isPostgres ? parsePostgresUrl : parseRedisUrl)(url);
    return null;
  } catch (error) {
    return (error as Error).message.replace(/^redis /, `${name} `);
  }
}

function withFailover(
  url: string,
  given: string | undefined,
  problems: string[],
): Omit<StoreSettings, "sources"> {
  const inUrl = isPostgresUrl(url) ? parsePostgresUrl(url).failover : null;
  const failover = FAILOVER_MODES.find((mode) => mode === given);
  const refuse = (problem: string) => {
    problems.push(problem);
    return { storeUrl: url, failover: inUrl };
  };
  if (given === undefined || given === inUrl) return { storeUrl: url, failover: inUrl };
  if (failover === undefined)
    return refuse(
      `failover must be ${FAILOVER_MODES.join(" or ")}: ${JSON.stringify(given.slice(0, 40))}`,
    );
  if (!isPostgresUrl(url))
    return refuse(
      "failover is only for PostgreSQL, and the store is Redis: remove failover, or correct the store",
    );
  if (inUrl !== null)
    return refuse(
      `failover is ${failover}, but the URL of the store has failover=${inUrl}: give only one of them`,
    );
  const [base = ""] = url.split("#");
  return { storeUrl: `${base}${base.includes("?") ? "&" : "?"}failover=${failover}`, failover };
}

export function databaseOf(url: string): DatabaseName {
  return isPostgresUrl(url) ? "PostgreSQL" : "Redis";
}

/**
 * The URL without user and password. Of its parameters it keeps those that tell PostgreSQL stores
 * apart.
 */
export function printableStoreUrl(url: string): string {
  // libpq allows a user without a host, which the URL class does not parse.
  const bare = isPostgresUrl(url) ? url.replace(/^(\w+:\/\/)[^/?#]*@/, "$1") : url;
  if (!isPostgresUrl(bare) || !URL.canParse(bare)) return printableUrl(bare);
  const kept = [...new URL(bare).searchParams].filter(
    ([name]) => name === "host" || name === "schema",
  );
  return `${printableUrl(bare)}${kept.map(([name, value], i) => `${i === 0 ? "?" : "&"}${name}=${value}`).join("")}`;
}

/**
 * How messages refer to the store: `noun` is what holds one replica, and `flag` is the name under
 * which the user gave the URL.
 */
export function storeTerms({ storeUrl, sources }: Pick<StoreSettings, "storeUrl" | "sources">): {
  readonly noun: string;
  readonly flag: `--${Name}`;
} {
  return {
    noun: isPostgresUrl(storeUrl) ? "PostgreSQL schema" : "Redis",
    flag: sources.store === undefined ? "--redis" : "--store",
  };
}
