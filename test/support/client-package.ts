/**
 * What every way to install `epoxy-client` must give: a package that runs in Node and in bundles,
 * with its types.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { type BuildOptions, build } from "esbuild";
import { startFront } from "../client/front.ts";
import { npmPack } from "./npm-pack.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
export const packageFolder = join(root, "epoxy-client");
const tsc = join(root, "node_modules", "typescript", "bin", "tsc");

/** The ways in which users bundle a program for Node. Nothing is marked as external. */
export const nodeBundles: Readonly<Record<string, BuildOptions>> = {
  "ES module": { platform: "node", format: "esm" },
  CommonJS: { platform: "node", format: "cjs" },
  "minified ES module with its own conditions and require": {
    platform: "node",
    format: "esm",
    minify: true,
    conditions: ["production"],
    banner: {
      js: 'import { createRequire } from "node:module"; const require = createRequire(import.meta.url);',
    },
  },
};

const body = `
async function main(url) {
  const client = createClient({ endpoints: [url] });
  await client.put("greeting", "hello");
  const bytes = new Uint8Array([0, 255]);
  await client.put("a/b", bytes);
  const found = await Promise.all(["greeting", "a/b", "absent"].map((key) => client.get(key)));
  const refused = await client.put("greeting", "again", { ifAbsent: true }).catch((error) => error);
  const misspelt = await client.put("greeting", "again", { ifversion: 7 }).catch((error) => error);
  await client.close();
  return [found[0].value, [...fromWire(found[1].value)], found[2], refused instanceof NothingHappened, refused.code, misspelt.message];
}`;
const names = "{ createClient, fromWire, NothingHappened }";
const print = "main(process.argv[2]).then((said) => console.log(JSON.stringify(said)));";
const expected = [
  "hello",
  [0, 255],
  null,
  true,
  "preconditionFailed",
  'put has no option "ifversion". Did you mean ifVersion?',
];

/** Every type that a program meets, and none of Node's. */
const typed = `
import { type Client, createClient, fromWire, type KeyResponse, NothingHappened, type ProposalResponse, type WatchEvent, type WireBytes } from "epoxy-client";
export const client: Client = createClient({ endpoints: ["http://127.0.0.1:7110"], timeoutMs: 1_000 });
export const found = async (): Promise<KeyResponse | null> => client.get("k", { read: "local" });
export const length = async (): Promise<number> => fromWire((await client.get("k"))?.value ?? "").length + fromWire((await client.update("k", () => "v")).value).length;
export const deleted = async (): Promise<WireBytes | null> => (await client.update("k", (value) => (value === "old" ? null : value))).value;
export const putValue = (event: WatchEvent): WireBytes | null => (event.event === "put" ? fromGet(event.data) : event.event === "delete" ? event.data.value : event.data);
const fromGet = ({ value }: KeyResponse): WireBytes => value;
export const ownClient: Pick<Client, "get"> = { get: async (key): Promise<KeyResponse | null> => ({ key: String(key), value: "v", version: 1 }) };
export const added = async (): Promise<ProposalResponse> => client.add("n", 1n);
export const watched = async (): Promise<WatchEvent | undefined> => (await client.watch({ prefix: "a" }).next()).value;
export const isNothing = (error: unknown): boolean => error instanceof NothingHappened && error.outcome === "nothing";
`;

/** Bundles `text`, a program in `folder`, and returns the path of the result. */
export async function bundle(folder: string, text: string, options: BuildOptions): Promise<string> {
  const outfile = join(
    mkdtempSync(join(folder, "bundle-")),
    options.format === "cjs" ? "main.cjs" : "main.mjs",
  );
  await build({
    stdin: { contents: text, resolveDir: folder },
    bundle: true,
    outfile,
    logLevel: "silent",
    ...options,
  });
  return outfile;
}

/**
 * Packs the package as `npm pack` does, and unpacks it into the `node_modules` of `folder`, beside
 * its dependency.
 */
export function installPacked(folder: string): void {
  const target = join(folder, "node_modules", "epoxy-client");
  mkdirSync(target, { recursive: true });
  execFileSync("tar", [
    "-xzf",
    npmPack(packageFolder, folder),
    "-C",
    target,
    "--strip-components=1",
  ]);
  symlinkSync(join(root, "node_modules", "undici"), join(folder, "node_modules", "undici"));
}

/** Tests of one way. `install` puts the package into the `node_modules` of an empty project. */
export function describeClientPackage(name: string, install: (folder: string) => void): void {
  describe(name, () => {
    let folder = "";
    let elsewhere = "";
    before(() => {
      folder = mkdtempSync(join(tmpdir(), "epoxy-client-"));
      elsewhere = mkdtempSync(join(tmpdir(), "epoxy-bundles-"));
      writeFileSync(join(folder, "package.json"), JSON.stringify({ name: "fresh", private: true }));
      install(folder);
    });
    after(() => {
      for (const each of [folder, elsewhere]) rmSync(each, { recursive: true, force: true });
    });

    /**
     * Runs the program in a child process, against a server in this one. Node 22.12 warns that
     * requiring an ES module is new.
     */
    async function run(t: Parameters<typeof startFront>[0], file: string): Promise<void> {
      const { url } = await startFront(t);
      const child = spawn(process.execPath, ["--disable-warning=ExperimentalWarning", file, url], {
        cwd: elsewhere,
        stdio: ["ignore", "pipe", "pipe"],
      });
      let said = "";
      let complaints = "";
      child.stderr.on("data", (chunk) => {
        complaints += chunk;
      });
      for await (const chunk of child.stdout) said += chunk;
      assert.equal(complaints, "");
      assert.deepEqual(JSON.parse(said), expected);
    }
    const save = (file: string, text: string) => {
      writeFileSync(join(folder, file), text);
      return join(folder, file);
    };

    test("brings no package except undici", () => {
      const installed = readdirSync(join(folder, "node_modules")).filter(
        (each) => !each.startsWith("."),
      );
      assert.deepEqual(installed, ["epoxy-client", "undici"]);
    });

    test("runs in Node, imported and required", async (t) => {
      await run(t, save("main.mjs", `import ${names} from "epoxy-client";${body}${print}`));
      await run(t, save("main.cjs", `const ${names} = require("epoxy-client");${body}${print}`));
    });

    test("uses the installed undici in Node, so that an update of it takes effect", () => {
      const probe =
        'require("epoxy-client"); console.log(require.resolve("undici") in require.cache);';
      const args = ["--disable-warning=ExperimentalWarning", save("probe.cjs", probe)];
      assert.equal(execFileSync(process.execPath, args, { encoding: "utf8" }), "true\n");
    });

    for (const [kind, options] of Object.entries(nodeBundles)) {
      test(`runs without its package in a bundle for Node: ${kind}`, async (t) => {
        const made = await bundle(
          folder,
          `import ${names} from "epoxy-client";${body}${print}`,
          options,
        );
        const moved = join(elsewhere, basename(made));
        copyFileSync(made, moved);
        await run(t, moved);
      });
    }

    test("is bundled for browsers without anything of Node", async (t) => {
      const browser = {
        format: "esm",
        platform: "browser",
        define: { Buffer: "undefined" },
      } as const;
      const made = await bundle(
        folder,
        `import ${names} from "epoxy-client";${body}${print}`,
        browser,
      );
      assert.doesNotMatch(readFileSync(made, "utf8"), /\bfrom "|\brequire\(/);
      // Node has fetch too.
      await run(t, made);
    });

    test("has types that compile under Node and bundler resolution, without Node's types", () => {
      mkdirSync(join(folder, "typed"));
      writeFileSync(join(folder, "typed", "package.json"), '{ "type": "module" }');
      writeFileSync(join(folder, "typed", "main.ts"), typed);
      const strict = [
        "--strict",
        "--exactOptionalPropertyTypes",
        "--noUncheckedIndexedAccess",
        "--noEmit",
        "--target",
        "es2023",
      ];
      const lib = ["--lib", "es2023,dom", "--types", ""];
      for (const resolution of [
        ["--module", "nodenext"],
        ["--module", "preserve", "--moduleResolution", "bundler"],
      ]) {
        const { stdout, status } = spawnSync(
          process.execPath,
          [tsc, ...strict, ...lib, ...resolution, "typed/main.ts"],
          {
            cwd: folder,
            encoding: "utf8",
          },
        );
        assert.equal(status, 0, stdout);
      }
    });
  });
}
