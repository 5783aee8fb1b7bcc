/** Finds each setting in the flags, the environment or the config file, in this order. */
import { unwrapped } from "../../lib/input/unwrapped.ts";
import type { ConfigFile } from "./config-file.ts";
import {
  type Declaration,
  dashed,
  SETTINGS,
  type Setting,
  type SettingWith,
  variableOf,
} from "./table.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export const FROM_FILE = "the config file";

export type Flags = {
  readonly [K in SettingWith<{ help: string }>]?:
    | (K extends SettingWith<{ kind: "boolean" }> ? boolean : string)
    | undefined;
};

/** A variable's text without line ends and quotes around it; null when it is missing or empty. */
export function variable(environment: Environment, name: string): string | null {
  return unwrapped(environment[name] ?? "") || null;
}

export type Origins = {
  readonly flags: Flags;
  readonly environment: Environment;
  readonly file: ConfigFile;
};

/** A value that was given for a setting. */
export type Candidate = {
  readonly setting: Setting;
  readonly value: string;
  /** The flag, the variable, or `FROM_FILE`. */
  readonly source: string;
  /** 0 for a flag, 1 for a variable and 2 for the file. The lowest one takes precedence. */
  readonly level: number;
  /** Whether it comes from a variable of another program. */
  readonly isForeign: boolean;
};

/** All values that were given for a setting, in order of precedence. */
export function candidatesOf(setting: Setting, { flags, environment, file }: Origins): Candidate[] {
  const { foreignVariable }: Declaration = SETTINGS[setting];
  const variables = [variableOf(setting), foreignVariable].filter((name) => name !== undefined);
  const all = [
    {
      source: `--${dashed(setting)}`,
      level: 0,
      given: (flags as Partial<Record<Setting, string | boolean>>)[setting],
    },
    ...variables.map((name) => ({ source: name, level: 1, given: variable(environment, name) })),
    { source: FROM_FILE, level: 2, given: file[setting] },
  ];
  return all.flatMap(({ source, level, given }) =>
    given == null
      ? []
      : [{ setting, value: String(given), source, level, isForeign: source === foreignVariable }],
  );
}

/**
 * The problem if another program's variable, such as TEMPORAL_ADDRESS, would override the config
 * file. Neither may win: the variable may be set by accident, or may be what the datacenter has
 * used all along.
 */
export function foreignConflict(
  { setting, source, value, isForeign }: Candidate,
  file: ConfigFile,
): string[] {
  return isForeign && file[setting] !== undefined && file[setting] !== value
    ? [`${source} differs from ${setting} of the config file: remove the one that is wrong`]
    : [];
}

/** @param problems gets each `foreignConflict` */
export function createSources(origins: Origins, problems: string[]) {
  const sources: Partial<Record<Setting, string>> = {};
  const settingValue = (setting: Setting): string | null => {
    const [chosen] = candidatesOf(setting, origins);
    if (chosen === undefined) return null;
    sources[setting] = chosen.source;
    problems.push(...foreignConflict(chosen, origins.file));
    return chosen.value;
  };
  return { settingValue, sources };
}
