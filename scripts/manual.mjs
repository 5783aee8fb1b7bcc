/**
 * `npm run manual`: builds the manual as a site with a search, and serves it on 127.0.0.1 until
 * Ctrl-C. The first run installs the site's tools into the cache.
 *   --port PORT   the default is 4173, and 0 takes any free port
 *   --build-only  only builds the site, which is in .epoxy/manual; a running server then shows it
 */
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { buildSite, installSiteTools } from "./manual/build.mjs";
import { readOptions } from "./options.mjs";
import { messageOf, root } from "./setup/run.mjs";
import { interruptibly } from "./setup.mjs";

const { port, "build-only": buildsOnly } = readOptions(import.meta.url, {
  port: { type: "string", default: "4173" },
  "build-only": { type: "boolean" },
});
const site = join(root, ".epoxy", "manual");
try {
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65_535)
    throw new Error(`--port must be a number from 0 to 65535, not "${port}".`);
  // The build is slow, so a port that is in use is reported first.
  if (!buildsOnly) (await listen()).close();
  console.log("Building the manual…");
  await interruptibly((job) => buildSite(job, site));
  console.log(buildsOnly ? `The manual is in ${site}` : `The manual is at ${await serve()}`);
} catch (error) {
  console.error(`manual: ${messageOf(error)}`);
  process.exitCode = 1;
}

/** VitePress's own server is not used, because it listens on every interface. */
async function serve() {
  const sirv = createRequire(join(installSiteTools(), "package.json"))("sirv");
  /** @type {import("node:http").RequestListener} */
  const onNoMatch = async (_request, response) => {
    // The page is missing while a later build replaces the site.
    const page = await readFile(join(site, "404.html")).catch(() => "");
    response.writeHead(404, { "content-type": "text/html" }).end(page);
  };
  // With `dev`, it looks a file up for each request, so it also serves a later build.
  const server = await listen(sirv(site, { dev: true, onNoMatch }));
  const address = /** @type {import("node:net").AddressInfo} */ (server.address());
  return `http://127.0.0.1:${address.port}/`;
}

/** @param {import("node:http").RequestListener} [handler] */
async function listen(handler) {
  const server = createServer(handler);
  await once(server.listen(Number(port), "127.0.0.1"), "listening").catch((cause) => {
    throw new Error(`cannot listen on port ${port}, so choose another with --port`, { cause });
  });
  return server;
}
