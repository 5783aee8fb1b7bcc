/** Finds and reads the files that settings name. */
import { dirname, resolve } from "node:path";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import type { ReadFile } from "./config-file.ts";
import { FROM_FILE } from "./sources.ts";
import type { Setting } from "./table.ts";

export type OpenedFile = { readonly path: string } & (
  | { readonly bytes: Uint8Array }
  | { readonly error: string }
);

type Input = {
  readonly configFile: string | null;
  readonly readFile: ReadFile;
  readonly settingValue: (setting: Setting) => string | null;
  readonly sources: Readonly<Partial<Record<Setting, string>>>;
};

/**
 * A relative path in the config file is tried in the working directory, as released versions do,
 * and then beside the config file.
 */
export function createPathResolver(
  { configFile, readFile, settingValue, sources }: Input,
  warnings: string[],
) {
  const open = (path: string): OpenedFile => {
    try {
      return { path, bytes: readFile(path) };
    } catch (error) {
      return { path, error: whyUnreadable(error) };
    }
  };
  return (setting: Setting): OpenedFile | null => {
    const path = settingValue(setting);
    if (path === null) return null;
    const given = open(path);
    if (configFile === null || sources[setting] !== FROM_FILE) return given;
    const besidePath = resolve(dirname(configFile), path);
    if (besidePath === resolve(path)) return given;
    const beside = open(besidePath);
    if ("error" in given)
      return "error" in beside
        ? {
            path,
            error: `${given.error} in the working directory, and ${beside.error} at ${besidePath}`,
          }
        : beside;
    if ("bytes" in beside && Buffer.compare(given.bytes, beside.bytes) !== 0)
      warnings.push(
        `${setting} is read from ${resolve(path)}, and not from ${besidePath} beside the config file: give an absolute path`,
      );
    return given;
  };
}
