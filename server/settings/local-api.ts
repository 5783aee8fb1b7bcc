/**
 * Where the server of the local settings listens, for `epoxy health`. It reads no secret, and other
 * wrong settings do not fail it.
 */
import { readFileSync } from "node:fs";
import { decodeText } from "../../lib/input/decode.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { parseJson } from "../../lib/input/json.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import type { ConfigFile } from "./config-file.ts";
import { parseListen } from "./listen.ts";
import { createSources, type Environment, type Flags, type Origins, variable } from "./sources.ts";
import { SETTINGS } from "./table.ts";

const LOOPBACK_OF: Readonly<Partial<Record<string, string>>> = {
  "0.0.0.0": "127.0.0.1",
  "::": "::1",
};

/** @throws InputError if the config file cannot be read, or the listen address is invalid */
export function localApiUrl(flags: Flags, environment: Environment): string {
  const path = flags.config ?? variable(environment, "EPOXY_CONFIG");
  return listenUrl({ flags, environment, file: path === null ? {} : readUnchecked(path) });
}

/** @throws InputError if the listen address is invalid */
export function listenUrl(origins: Origins): string {
  const { settingValue } = createSources(origins, []);
  const problems: string[] = [];
  const listen = parseListen(
    "api-listen",
    settingValue("apiListen") ?? SETTINGS.apiListen.default,
    problems,
  );
  if (problems.length > 0) throw new InputError(problems.join("; "));
  const host = LOOPBACK_OF[listen.host] ?? listen.host;
  return `${settingValue("apiTlsCert") === null ? "http" : "https"}://${host.includes(":") ? `[${host}]` : host}:${listen.port}`;
}

function readUnchecked(path: string): ConfigFile {
  try {
    return (parseJson(decodeText(readFileSync(path))) ?? {}) as ConfigFile;
  } catch (error) {
    throw new InputError(`config file ${path}: ${whyUnreadable(error)}`);
  }
}
