/**
 * Runs the clients of Consul's API in a temporary folder, without the user's settings and without
 * update checks.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { cacheBin, findConsulClient, findPyConsul, noTelemetry } from "../../../scripts/tools.mjs";
import { temporaryFolder } from "../../support/dev-process.ts";
import { killAtExit } from "../../support/leftovers.ts";
import { scaled, until } from "../../support/wait.ts";
import { paste, withoutZsh } from "../../support/zsh.ts";

/** The options of a test that needs zsh and these programs. The timeout guards against a hang. */
export function needs(...names: ("consul" | "tofu" | "traefik" | "py-consul")[]): {
  skip: string | false;
  timeout: number;
} {
  const missing = names.find(
    (name) => (name === "py-consul" ? findPyConsul() : findConsulClient(name)) === null,
  );
  return {
    skip:
      missing === undefined
        ? withoutZsh
        : `${missing} is missing: npm run setup -- --test-tools installs it`,
    timeout: scaled(600_000),
  };
}

export function createShell(t: TestContext, variables: Readonly<Record<string, string>> = {}) {
  const running = new Set<number>();
  t.after(() => {
    for (const pid of running) process.kill(-pid, "SIGKILL");
  });
  const cwd = temporaryFolder(t);
  const env = {
    PATH: `${cacheBin()}:/usr/bin:/bin`,
    HOME: cwd,
    TMPDIR: cwd,
    ...noTelemetry,
    ...variables,
  };

  function start(script: string) {
    const child = spawn("bash", ["-euo", "pipefail", "-c", script], {
      cwd,
      env,
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    killAtExit(child);
    running.add(child.pid);
    child.once("exit", () => running.delete(child.pid));
    const closed = once(child, "close");
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => (output += chunk));
    const explain = (what: string) => `${what}: ${script}\n${output.slice(-4_000)}`;
    /** As `until`, with the program's output in a failure. */
    const waitFor = (what: string, holds: () => boolean | Promise<boolean>) =>
      until(
        what,
        async () => (await holds()) || (child.exitCode !== null && assert.fail("it has exited")),
      ).catch(({ message }) => assert.fail(explain(message)));
    return {
      waitFor,
      kill: () => child.kill("SIGKILL"),
      output: () => output,
      prints: (text: string) => waitFor(`it prints ${text}`, () => output.includes(text)),
      /** @returns its output */
      async exits(expected = 0): Promise<string> {
        const [code] = await closed;
        assert.equal(code, expected, explain(`exit code ${code}`));
        return output.trim();
      },
    };
  }
  return {
    start,
    run: (script: string, exitCode = 0) => start(script).exits(exitCode),
    paste: (text: string) => paste(text, { cwd, env }),
    write: (name: string, text = "") => writeFileSync(join(cwd, name), text),
  };
}

/**
 * A command that prints `holding`, and runs until the file exists. It also ends with its folder, as
 * `consul lock` detaches it.
 */
export const holdUntil = (file: string): string =>
  `echo holding; while test -d $HOME -a ! -e ${file}; do sleep 0.1; done`;
