/** How the user ran this program, so that messages suggest commands that work for them. */
import { basename, sep } from "node:path";
import { launcher, packageRoot } from "../package-root.ts";

export type Invocation = {
  readonly command: "dev" | "demo";
  /** What runs the CLI in another terminal: `epoxy`, `npx epoxy`, or `node` with a path. */
  readonly epoxy: string;
  /** The command that the user typed, with these options: `npm start -- --port N`. */
  withOptions(options: string): string;
};
export type Launch = {
  readonly env: NodeJS.ProcessEnv;
  readonly script: string;
  readonly cwd: string;
};

const npmScripts = {
  dev: { start: "npm start", dev: "npm run dev" },
  demo: { demo: "npm run demo" },
} as const;

export function invocationOf(
  command: Invocation["command"],
  launch: Launch = { env: process.env, script: process.argv[1] ?? "", cwd: process.cwd() },
): Invocation {
  const { npm_lifecycle_event: event, npm_package_name: name } = launch.env;
  const epoxy = cliCommand(launch);
  // Another project's `start` script may run `epoxy dev` without passing options on.
  const script =
    name === "epoxy"
      ? Object.entries(npmScripts[command]).find(([each]) => each === event)?.[1]
      : undefined;
  const typed = script ?? `${epoxy} ${command}`;
  const separator = script === undefined ? " " : " -- ";
  return {
    command,
    epoxy,
    withOptions: (options) => (options === "" ? typed : `${typed}${separator}${options}`),
  };
}

/**
 * Outside a project that has Epoxy, `npx epoxy` would download an unrelated package, so it is not
 * suggested there.
 */
function cliCommand({ env, script, cwd }: Launch): string {
  if (basename(script) === "epoxy") return env["npm_command"] === undefined ? "epoxy" : "npx epoxy";
  return `${cwd}${sep}`.startsWith(`${packageRoot}${sep}`) ? "npx epoxy" : directCommand;
}

/** Quotes a word for a POSIX shell, if it needs quoting. */
export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Runs the CLI from any directory, without the startup time of npx. */
export const directCommand = `node ${shellWord(launcher)}`;
