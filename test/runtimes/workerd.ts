/** Runs a Cloudflare Worker in workerd, which may connect only to loopback. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import type { TestContext } from "node:test";
import { buildSync } from "esbuild";
import { killAtExit } from "../support/leftovers.ts";
import type { Project } from "./project.ts";

/** @returns its URL, until the test ends */
export async function serveWorker(
  t: TestContext,
  workerd: string,
  project: Project,
  source: string,
  compatibilityDate: string,
  env: Readonly<Record<string, string>> = {},
): Promise<string> {
  // Wrangler bundles with esbuild and these conditions.
  const { outputFiles } = buildSync({
    stdin: { contents: source, resolveDir: project.folder },
    conditions: ["workerd", "worker", "browser"],
    bundle: true,
    format: "esm",
    write: false,
  });
  const bindings = Object.entries(env).map(
    ([name, text]) => `(name = "${name}", text = "${text}")`,
  );
  project.write({
    "worker.js": outputFiles[0].text,
    "worker.capnp": `
      using Workerd = import "/workerd/workerd.capnp";
      const config :Workerd.Config = (
        services = [
          (name = "main", worker = (
            modules = [(name = "worker.js", esModule = embed "worker.js")],
            bindings = [${bindings.join(", ")}],
            compatibilityDate = "${compatibilityDate}",
          )),
          (name = "internet", network = (allow = ["127.0.0.1/32"])),
        ],
        sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
      );`,
  });
  const child = spawn(workerd, ["serve", "worker.capnp", "--control-fd=3"], {
    cwd: project.folder,
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  killAtExit(child);
  const ended = once(child, "close");
  t.after(() => child.kill("SIGKILL") && ended);
  for await (const line of createInterface({ input: child.stdio[3] as Readable }))
    return `http://127.0.0.1:${JSON.parse(line).port}`;
  throw new Error("workerd ended before it listened");
}
