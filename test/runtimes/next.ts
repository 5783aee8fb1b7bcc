/** Builds and serves a Next.js application that uses the client in every kind of route. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { apiAt } from "../support/api.ts";
import { killAtExit } from "../support/leftovers.ts";
import { freePort } from "../support/ports.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { documented, scenarioFiles } from "./programs.ts";
import { createProject, installTool } from "./project.ts";
import { expected, type Servers, withoutTls } from "./servers.ts";

const node = 'import { run } from "../../node/run.mjs";';
const edge = 'import { run } from "../../edge/run.mjs";';
const shared = 'import { run } from "../../lib/refuse.js";';
const appRoute = "export const GET = async () => Response.json(await run());";
const pagesRoute = "export default async (_request, response) => response.json(await run());";
const dynamic = 'export const dynamic = "force-dynamic";';

/** The Edge routes are not marked as dynamic, which would turn off their cache of `fetch`. */
const application = {
  "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
  "app/node/route.js": `${node} ${dynamic} ${appRoute}`,
  "app/shared/route.js": `${shared} ${dynamic} ${appRoute}`,
  "app/edge/route.js": `${edge} export const runtime = "edge"; ${appRoute}`,
  "app/page/page.js": `${edge} export const runtime = "edge";
    export default async function Page() {
      return <output>{btoa(JSON.stringify(await run()))}</output>;
    }`,
  "pages/api/node.js": `${node} ${pagesRoute}`,
  "pages/api/shared.js": `${shared} ${pagesRoute}`,
  "pages/api/edge.js": `${edge} export const config = { runtime: "edge" };
    export default async () => Response.json(await run());`,
  // Each router has its own copy of the package, and only the first one creates the client.
  "lib/refuse.js": `
    import { NothingHappened } from "epoxy-client";
    import { client } from "./epoxy.js";
    export const run = () =>
      client.put("shared", "1", { ifVersion: 7 }).catch((error) => error instanceof NothingHappened);`,
};

const within = (folder: string, files: Record<string, string>) =>
  Object.fromEntries(Object.entries(files).map(([path, text]) => [`${folder}/${path}`, text]));

export async function checkNext(t: TestContext, tool: string, servers: Servers): Promise<void> {
  const project = createProject();
  t.after(project.remove);
  // Turbopack follows no link that leaves the project.
  const modules = join(project.folder, "node_modules");
  const undici = realpathSync(join(modules, "undici"));
  rmSync(join(modules, "undici"));
  cpSync(undici, join(modules, "undici"), { recursive: true });
  cpSync(join(installTool(tool), "node_modules"), modules, {
    recursive: true,
    verbatimSymlinks: true,
  });
  project.write({
    ...application,
    ...within("node", scenarioFiles(servers)),
    ...within("edge", scenarioFiles(withoutTls(servers))),
    "lib/epoxy.js": documented("globalThis."),
  });

  const next = join(modules, "next", "dist", "bin", "next");
  const env = { ...project.env, EPOXY_API: servers.url };
  const { stdout, stderr } = await project.run("node", [next, "build"], env);
  assert.doesNotMatch(`${stdout}${stderr}`, /not supported in the Edge Runtime/);

  const port = await freePort();
  const child = spawn(process.execPath, [next, "start", "-H", "127.0.0.1", "-p", `${port}`], {
    cwd: project.folder,
    env,
    stdio: ["ignore", "ignore", "inherit"],
  });
  killAtExit(child);
  const ended = once(child, "close");
  t.after(() => child.kill("SIGKILL") && ended);
  const site = apiAt(`http://127.0.0.1:${port}`);
  const get = async (path: string) =>
    (await site.request("GET", path, { timeoutMs: hangTimeoutMs })).text;
  await eventually("Next.js listens", hangTimeoutMs, () => get("/").then(Boolean, () => false));

  const [inNode, inEdge] = [servers, withoutTls(servers)].map((each) =>
    JSON.stringify(expected(each)),
  );
  const responses = {
    "/node": inNode,
    "/api/node": inNode,
    "/edge": inEdge,
    "/api/edge": inEdge,
    "/shared": "true",
    "/api/shared": "true",
  };
  for (const [path, text] of Object.entries(responses))
    await t.test(path, async () => assert.equal(await get(path), text));
  await t.test("a server component", async () =>
    assert.equal(atob(/<output>(.*?)</.exec(await get("/page"))?.[1] ?? ""), inEdge),
  );
}
