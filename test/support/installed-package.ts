/**
 * What every way to install the package must give: the client with its types, the command, the
 * documents.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { startStub } from "../cli/api-stub.ts";
import { bundle, nodeBundles } from "./client-package.ts";

export const root = fileURLToPath(new URL("../..", import.meta.url));
const tsc = join(root, "node_modules", "typescript", "bin", "tsc");

/**
 * Uses every export, and types of what they take and give. It has no top-level await, which a
 * CommonJS bundle cannot have.
 */
const program = `
import {
  type Client, createClient, fromWire, NothingHappened, OutcomeUnknown, type ProposalResponse, RequestError, type Reservation, toWire, type WatchEvent,
} from "epoxy/client";

async function main(): Promise<void> {
  const client: Client = createClient({ endpoints: [process.argv[2] ?? ""], token: process.env["NO_TOKEN"], timeoutMs: 1_000 });
  const answer: ProposalResponse = await client.add("n", 1n);
  const reservation: Reservation = await client.reserve("k", "v");
  const watched = async (): Promise<WatchEvent | undefined> => (await client.watch({ prefix: "a" }).next()).value;
  try {
    await client.put("refused", "v");
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    const outcome: "nothing" | "unknown" = error.outcome;
    console.log(JSON.stringify([answer.path, reservation.isMine, new TextDecoder().decode(fromWire(toWire("bytes"))), outcome,
      error instanceof NothingHappened, error instanceof OutcomeUnknown, typeof watched]));
  }
  await client.close();
}
void main();
`;

/** Tests of one way. `install` puts the package into the `node_modules` of an empty project. */
export function describeInstalled(name: string, install: (folder: string) => void): void {
  describe(name, () => {
    let folder = "";
    before(() => {
      folder = mkdtempSync(join(tmpdir(), "epoxy-package-"));
      writeFileSync(
        join(folder, "package.json"),
        JSON.stringify({ name: "fresh", type: "module", private: true }),
      );
      install(folder);
      writeFileSync(join(folder, "main.ts"), program);
    });
    after(() => rmSync(folder, { recursive: true, force: true }));

    // As strict as what `tsc --init` writes.
    const strict = ["--strict", "--exactOptionalPropertyTypes", "--noUncheckedIndexedAccess"];
    const compile = (...options: string[]) =>
      spawnSync(
        process.execPath,
        [tsc, ...strict, "--target", "es2023", "--types", "node", ...options, "main.ts"],
        {
          cwd: folder,
          encoding: "utf8",
        },
      );

    test("its types compile under Node and bundler resolution", () => {
      const node = compile("--module", "nodenext");
      assert.equal(node.status, 0, node.stdout);
      const bundler = compile("--module", "preserve", "--moduleResolution", "bundler", "--noEmit");
      assert.equal(bundler.status, 0, bundler.stdout);
    });

    async function run(t: TestContext, file: string): Promise<void> {
      const stub = await startStub(({ body, method }) => {
        if (body.includes("refused"))
          return { status: 403, body: { error: { code: "forbidden", message: "no" } } };
        if (method === "GET")
          return {
            status: 404,
            body: { error: { code: "notFound", message: "absent", version: 0 } },
          };
        return {
          status: 200,
          body: { instance: "1.7", path: "fast", results: [{ ok: true, version: 1 }] },
        };
      });
      t.after(() => stub.close());
      // An asynchronous child, because this process has to serve its requests.
      const child = spawn(process.execPath, [file, stub.url], {
        cwd: folder,
        stdio: ["ignore", "pipe", "inherit"],
      });
      let said = "";
      for await (const chunk of child.stdout) said += chunk;
      assert.deepEqual(JSON.parse(said), [
        "fast",
        true,
        "bytes",
        "nothing",
        true,
        false,
        "function",
      ]);
    }

    test("its exports work as an ES module", (t) => run(t, "main.js"));

    const bundles = { ...nodeBundles, browser: { platform: "browser", format: "esm" } } as const;
    for (const [kind, options] of Object.entries(bundles)) {
      test(`its client runs without the package in a bundle: ${kind}`, async (t) => {
        const made = await bundle(folder, readFileSync(join(folder, "main.js"), "utf8"), options);
        const elsewhere = mkdtempSync(join(tmpdir(), "epoxy-bundles-"));
        t.after(() => rmSync(elsewhere, { recursive: true, force: true }));
        copyFileSync(made, join(elsewhere, basename(made)));
        await run(t, join(elsewhere, basename(made)));
      });
    }

    test("its command runs, and nothing else of it can be imported", () => {
      const node = (...args: string[]) =>
        spawnSync(process.execPath, args, { cwd: folder, encoding: "utf8" });
      const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
        version: string;
      };
      assert.equal(
        node(join(folder, "node_modules", "epoxy", "cli", "epoxy.mjs"), "--version").stdout,
        `${version}\n`,
      );
      assert.match(
        node("--input-type=module", "-e", 'await import("epoxy/server")').stderr,
        /ERR_PACKAGE_PATH_NOT_EXPORTED/,
      );
      for (const file of [
        "README.md",
        "LICENSE",
        "CHANGELOG.md",
        "docs/guides/retries.md",
        "dist/console-bundle/index.html",
      ]) {
        assert.ok(
          existsSync(join(folder, "node_modules", "epoxy", file)),
          `${file} is in the package`,
        );
      }
    });
  });
}
