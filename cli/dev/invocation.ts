/** How the user ran this program, so that messages suggest commands that work for them. */
import { basename } from "node:path";
import { shellWord } from "../../lib/input/shell-word.ts";
import { launcher } from "../package-root.ts";

export type Invocation = {
  readonly command: "dev" | "demo";
  /** What runs the CLI in another terminal: `epoxy`, or `node` with a path. */
  readonly epoxy: string;
  /** The command that the user typed, with these options: `npm start -- --port N`. */
  withOptions(options: string): string;
};
export type Launch = {
  readonly env: NodeJS.ProcessEnv;
  readonly script: string;
};

const npmScripts = {
  dev: { start: "npm start", dev: "npm run dev" },
  demo: { demo: "npm run demo" },
} as const;

export function invocationOf(
  command: Invocation["command"],
  launch: Launch = { env: process.env, script: process.argv[1] ?? "" },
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
 * npm puts `epoxy` on PATH only for its own scripts. npx is never suggested, because outside a
 * project that has Epoxy it would download an unrelated package.
 */
function cliCommand({ env, script }: Launch): string {
  return basename(script) === "epoxy" && env["npm_command"] === undefined ? "epoxy" : directCommand;
}

/** Runs the CLI from any directory. */
export const directCommand = `node ${shellWord(launcher)}`;
