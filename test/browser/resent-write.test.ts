/** spec/CLIENT.md step 20, in Chromium, which resends a request whose reused connection breaks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { EpoxyError } from "../../protocol/errors.ts";
import { useFetch } from "../../scripts/bundle-client.mjs";
import { fakeApp } from "../server/fake-replica.ts";
import { noBrowser, openPage, startBrowser } from "../support/browser.ts";

const entry = fileURLToPath(new URL("../../epoxy-client/src/client.ts", import.meta.url));

test("CLIENT 20: Chromium's copy of a request is refused", { skip: noBrowser }, async (t) => {
  const { outputFiles } = await build({
    entryPoints: [entry],
    bundle: true,
    write: false,
    globalName: "epoxy",
    plugins: [useFetch],
  });
  const { app, replica } = fakeApp();
  let refusal = null;
  let copies = 0;
  // The connection breaks after the first copy was executed, and the server refuses the second.
  app.addHook("onRequest", async ({ method }) => {
    if (method === "POST" && ++copies > 1) throw new EpoxyError(refusal, "refused");
  });
  app.addHook("onSend", async ({ method, raw }) => {
    if (method === "POST" && copies === 1) raw.socket.destroy();
  });
  t.after(() => app.close());
  const api = await app.listen({ host: "127.0.0.1", port: 0 });
  const browser = await startBrowser();
  try {
    const { page } = await openPage(browser, `${api}/healthz`);
    /** The client makes one attempt, so a second request is Chromium's. */
    const errorOf = (code: string, call: string) => {
      [refusal, copies] = [code, 0];
      return page.evaluate(`(async () => {
        ${outputFiles[0].text}
        const client = epoxy.createClient({ endpoints: ["${api}"], maxAttempts: 1 });
        await client.get("n");
        return client.${call}.catch(({ name, code }) => name + " " + code);
      })()`);
    };

    await t.test("an applied write has an unknown outcome", async () => {
      const error = await errorOf("storageFull", 'add("n", 5)');
      const stored = Buffer.from(replica.state.get("n").value).toString();
      assert.deepEqual([error, copies, stored], ["OutcomeUnknown storageFull", 2, "5"]);
    });
    await t.test("a membership change has an unknown outcome", async () => {
      const error = await errorOf("generationMismatch", "cancelReconfiguration(1)");
      assert.deepEqual([error, copies], ["OutcomeUnknown generationMismatch", 2]);
    });
  } finally {
    await browser.close();
  }
});
