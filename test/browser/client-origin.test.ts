/** From where a page can use `epoxy-client`: docs/guides/browsers.md. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { buildApp } from "../../server/app.ts";
import { fakeDeps, fakeReplica } from "../server/fake-replica.ts";
import { noBrowser, openPage, startBrowser } from "../support/browser.ts";
import { bundle, installPacked } from "../support/client-package.ts";
import { freePort } from "../support/ports.ts";
import { noNginx, startNginx } from "../support/proxies.ts";

const TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
const program = `
import { createClient } from "epoxy-client";
export async function main(url, token) {
  const client = createClient({ endpoints: [url], timeoutMs: 2_000, token, traceparent: () => "${TRACE}" });
  return client.put("from a page", "hello", { ifVersion: null }).then(() => "written", ({ name }) => name);
}
export async function headers(url) {
  const { headers } = await fetch(url + "/v1/kv/from%20a%20page");
  return ["etag", "epoxy-joins", "epoxy-cluster", "date"].filter((name) => headers.has(name)).join();
}`;

test("a page writes through the proxy that it came from, and at another address only if its origin is allowed there", {
  skip: noBrowser || noNginx,
}, async (t) => {
  const app = buildApp(fakeDeps());
  t.after(() => app.close());
  const api = await app.listen({ host: "127.0.0.1", port: 0 });
  const port = await freePort();
  const page = "default_type text/html; return 200 '<link rel=icon href=data:,>';";
  await startNginx(
    t,
    port,
    `server { listen 127.0.0.1:${port}; location / { ${page} } location /v1/ { proxy_pass ${api}; } }`,
  );
  const folder = mkdtempSync(join(tmpdir(), "epoxy-page-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  installPacked(folder);
  const made = await bundle(folder, program, {
    format: "iife",
    globalName: "program",
    platform: "browser",
  });
  const browser = await startBrowser();
  t.after(() => browser.close());
  const opened = await openPage(browser, `http://127.0.0.1:${port}/`);
  const run = (call: string) =>
    opened.page.evaluate(`${readFileSync(made, "utf8")}\nprogram.${call}`);
  assert.equal(await run(`main("http://127.0.0.1:${port}")`), "written");
  assert.equal(await run(`main("${api}")`), "OutcomeUnknown");

  const token = "a-token-that-the-page-has";
  for (const tokens of [[], [{ scope: "write" as const, token: new Secret(token) }]]) {
    const replica = fakeReplica();
    const allowing = buildApp(
      fakeDeps({ replica, tokens, allowedOrigins: live([`http://127.0.0.1:${port}`]) }),
    );
    t.after(() => allowing.close());
    const there = await allowing.listen({ host: "127.0.0.1", port: 0 });
    assert.equal(await run(`main("${there}", "${token}")`), "written");
    assert.equal(replica.proposed[0].trace, TRACE);
    if (tokens.length === 0)
      assert.equal(await run(`headers("${there}")`), "etag,epoxy-joins,epoxy-cluster,date");
  }
});
