/**
 * The shared part of every command that talks to a cluster: addresses, token, timeouts, parsing of
 * arguments.
 */

import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { assembleClient } from "../epoxy-client/src/assemble.ts";
import type { Bytes, ClientOptions, Credential, FullClient } from "../epoxy-client/src/client.ts";
import { textOf } from "../epoxy-client/src/core/bytes.ts";
import { systemRuntime } from "../epoxy-client/src/core/runtime.ts";
import { keyBytesMax } from "../epoxy-client/src/locks/lock-keys.ts";
import { hedgesAnyway } from "../epoxy-client/src/transport/hedging.ts";
import { waitsForIssuerKeys } from "../epoxy-client/src/transport/transport.ts";
import { unwrapped } from "../lib/input/unwrapped.ts";
import { quoteUrl, withoutUser } from "../lib/input/without-user.ts";
import {
  type ClientTls,
  type CredentialOptions,
  followCredentials,
  tlsOf,
  tokenOf,
} from "./client-credentials.ts";
import { type ExitCode, exit, UsageError } from "./exit.ts";
import { createHttpAgent } from "./http-agent.ts";
import { io } from "./io.ts";
import { millisecondsOf } from "./time-option.ts";

export const defaultApi = "http://127.0.0.1:7110";

export type GlobalOptions = CredentialOptions & {
  readonly api?: readonly string[];
  readonly json?: boolean;
  readonly timeout?: string;
  readonly readFromLearners?: boolean;
  readonly writeMethod?: string;
};
export type Context<Options = Record<string, unknown>> = {
  readonly client: FullClient;
  readonly endpoints: readonly string[];
  /**
   * Creates a client for this address only. It sends the token only if the user gave this address,
   * since others can change those in the list of members.
   */
  readonly at: (url: string) => FullClient;
  /** Whether the user gave this address. */
  readonly isGiven: (url: string) => boolean;
  /**
   * The value of `--timeout`, if it was given. Without it, a membership change has a longer timeout
   * than other calls.
   */
  readonly timeoutOption: { readonly timeoutMs?: number };
  readonly options: Options & GlobalOptions;
  readonly json: boolean;
};

type Environment = { EPOXY_API?: string; EPOXY_WRITE_METHOD?: string };
type Act<Options> = (
  context: Context<Options>,
  args: readonly string[],
) => Promise<ExitCode | undefined>;

/**
 * Makes a command's action from `act`: creates the client, closes it, and sets the exit code that
 * `act` returns.
 *
 * @param defaultsOf derives from the command's own options the shared ones that were not given
 */
export function withClient<Options = Record<string, unknown>>(
  act: Act<Options>,
  defaultsOf?: (own: Options) => GlobalOptions,
) {
  return async (...all: unknown[]): Promise<void> => {
    const command = all.at(-1) as Command;
    refuseGarbled(command.args);
    const takesKey =
      command.registeredArguments[0]?.name() === "key" && command.opts()["prefix"] !== true;
    if (takesKey && command.args[0] === "") throw new UsageError("a key has at least one byte");
    const shared = { ...defaultsOf?.(command.opts() as Options), ...globalOptions(command) };
    const options = { ...command.opts(), ...shared } as Options & GlobalOptions;
    const common = { ...endpointOptions(shared), ...followCredentials(shared) };
    const clients: FullClient[] = [];
    const make = (options: ClientOptions<Credential>): FullClient => {
      const made = (io().createClient ?? createClient)(options);
      clients.push(made);
      return made;
    };
    // Few attempts, so that the user soon learns that no datacenter responds.
    const maxAttempts = Math.max(4, common.endpoints.length * 2);
    // The holder of a lock and its waiters must not wait for a frozen server.
    const hedging = command.name() === "lock" ? { [hedgesAnyway]: true } : {};
    const client = make({ ...common, maxAttempts, ...hedging, ...{ [waitsForIssuerKeys]: true } });
    const isGiven = (url: string) => common.endpoints.includes(url.replace(/(?<!\/)\/+$/, ""));
    const at = (url: string) =>
      make({
        ...common,
        endpoints: [url],
        token: isGiven(url) ? common.token : null,
        timeoutMs: 3_000,
        maxAttempts: 1,
      });
    const timeoutOption = shared.timeout === undefined ? {} : { timeoutMs: common.timeoutMs };
    try {
      const context = {
        client,
        endpoints: common.endpoints,
        at,
        isGiven,
        timeoutOption,
        options,
        json: options.json === true,
      };
      io().exitCode = (await act(context, command.args)) ?? exit.done;
    } finally {
      await Promise.all(clients.map((each) => each.close()));
    }
  };
}

function createClient(options: ClientOptions<Credential>): FullClient {
  return assembleClient(options, { agent: createHttpAgent(options), runtime: systemRuntime });
}

/** @throws UsageError if the key is too long, or `--base64` was given and it is not base64 */
export function parseKeyArgument(text: string, { base64 }: { readonly base64?: boolean }): Bytes {
  const key = base64 === true ? decodeKey(text) : text;
  const length = Buffer.byteLength(key);
  if (length <= keyBytesMax) return key;
  throw new UsageError(
    `the name has ${length} bytes, and a key has at most ${keyBytesMax}: choose a shorter one`,
  );
}

function decodeKey(text: string): Buffer {
  const bytes = Buffer.from(text, "base64");
  // Buffer ignores characters that are not base64.
  if (bytes.toString("base64") === text) return bytes;
  throw new UsageError(
    `${JSON.stringify(text)} is not base64: with --base64, give a key or a prefix as epoxy list --base64 shows keys`,
  );
}

/**
 * Refuses arguments that are not UTF-8. Node replaces their bytes by U+FFFD, so the command would
 * use another key, value or file.
 *
 * @throws UsageError
 */
export function refuseGarbled(args: readonly string[]): void {
  if (!args.some((each) => each.includes("\ufffd"))) return;
  let given: Uint8Array;
  try {
    given = readFileSync("/proc/self/cmdline");
  } catch {
    return;
  }
  if (textOf(given) !== null) return;
  throw new UsageError(
    "an argument is not UTF-8: give such a key with --base64, and a value or a file as -, through standard input or output",
  );
}

const sharedNames = [
  "json",
  "tokenFile",
  "caFile",
  "certFile",
  "keyFile",
  "timeout",
  "readFromLearners",
  "writeMethod",
] as const;

/** The shared options. Those nearest to the command count. */
export function globalOptions(command: Command): GlobalOptions {
  let found: GlobalOptions = {};
  for (let each: Command | null = command; each !== null; each = each.parent) {
    const own = each.opts() as GlobalOptions;
    const given = sharedNames.flatMap((name) =>
      own[name] === undefined ? [] : [[name, own[name]]],
    );
    const api = endpointsOf(each);
    found = { ...(api.length > 0 ? { api } : {}), ...Object.fromEntries(given), ...found };
  }
  return found;
}

function endpointsOf(command: Command): readonly string[] {
  const { api = [], endpoints = [] } = command.opts<{ api?: string[]; endpoints?: string[] }>();
  return [...api, ...endpoints].flatMap((list) => {
    const urls = splitAddresses(list);
    // An empty flag, as from an unset shell variable, must be refused and not select the default
    // address.
    return urls.length === 0 ? [""] : urls;
  });
}

function splitAddresses(list: string): string[] {
  // A comma in the password of a single URL separates nothing.
  const isOneUrl =
    /^https?:\/\//i.test(list) && list.split("://").length === 2 && URL.canParse(list);
  return (isOneUrl ? withoutUser(list) : list).split(/[\s,]+/).filter((url) => url !== "");
}

export function clientOptions(
  options: GlobalOptions,
): ClientTls & { endpoints: readonly string[]; token: string | null; timeoutMs: number } {
  return { ...endpointOptions(options), token: tokenOf(options), ...tlsOf(options) };
}

/** The options that need no credentials. */
export function endpointOptions(options: GlobalOptions): {
  endpoints: readonly string[];
  timeoutMs: number;
  readFromLearners?: true;
} {
  const env = io().env as Environment;
  const given = options.api ?? splitAddresses(unwrapped(env.EPOXY_API ?? ""));
  const endpoints = (given.length === 0 ? [defaultApi] : given).map((url) =>
    withoutUser(checkUrl(url)),
  );
  const timeoutMs =
    options.timeout === undefined
      ? 10_000
      : millisecondsOf("--timeout", options.timeout, 0.001, 60);
  const writeMethod = options.writeMethod ?? (unwrapped(env.EPOXY_WRITE_METHOD ?? "") || "POST");
  if (writeMethod !== "POST")
    throw new UsageError(
      `--write-method and EPOXY_WRITE_METHOD take only POST, not ${JSON.stringify(writeMethod)}, because a proxy may resend a PUT that was applied: remove the setting`,
    );
  return {
    endpoints,
    timeoutMs,
    ...(options.readFromLearners === true ? { readFromLearners: true } : {}),
  };
}

/** @throws UsageError if the text is not a whole number in the range */
export function integer(
  name: string,
  text: string,
  range: { readonly min: number; readonly max: number },
): number {
  const value = Number(text);
  if (!/^-?\d+$/.test(text) || value < range.min || value > range.max) {
    throw new UsageError(
      `${name} must be a whole number ${rangeInWords(range)}, not ${JSON.stringify(text)}`,
    );
  }
  return value;
}

function rangeInWords({ min, max }: { readonly min: number; readonly max: number }): string {
  if (max < Number.MAX_SAFE_INTEGER) return `from ${min} to ${max}`;
  return `of at least ${min}`;
}

/** @throws UsageError */
export function numberOf(name: string, text: string, min: number, max: number): number {
  const value = Number(text);
  if (text.trim() === "" || !(value >= min && value <= max))
    throw new UsageError(
      `${name} must be a number from ${min} to ${max}, not ${JSON.stringify(text)}`,
    );
  return value;
}

/** The option `--max-age`, in the client's form. @throws UsageError */
export function parseMaxAgeOption({ maxAge }: { readonly maxAge?: string }): number | undefined {
  return maxAge === undefined ? undefined : millisecondsOf("--max-age", maxAge, 0, 3_600);
}

export function checkUrl(text: string): string {
  const full = /^[a-z]+:\/\//i.test(text) ? text : `http://${text}`;
  if (!URL.canParse(full) || !/^https?:$/.test(new URL(full).protocol))
    throw new UsageError(`${quoteUrl(text)} is not an http:// or https:// address`);
  return full.replace(/(?<!\/)\/+$/, "");
}
