/**
 * The documented ways to install, with each supported npm, on a clone of HEAD. Needs the registry.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { root } from "../../../scripts/setup/run.mjs";
import { installNode, installNpm } from "../../../scripts/setup/toolchain.mjs";
import { apiAt } from "../../support/api.ts";
import { freeBase } from "../../support/cluster.ts";
import { eventually, scaled } from "../../support/wait.ts";

const read = (...path: string[]): string => readFileSync(join(...path), "utf8");
const { version, packages: locked } = JSON.parse(read(root, "package-lock.json"));

/** The lines of a file of the repository that match. */
function linesOf(file: string, pattern: RegExp): string[] {
  const lines = read(root, file).match(pattern);
  assert.ok(lines !== null, `${file} has no line like ${pattern}`);
  return lines;
}

function assertLocked(folder: string): void {
  const installed = Object.keys(
    JSON.parse(read(folder, "node_modules", ".package-lock.json")).packages,
  );
  assert.ok(installed.includes("node_modules/fastify"));
  for (const path of installed)
    assert.equal(
      JSON.parse(read(folder, path, "package.json")).version,
      locked[path]?.version,
      path,
    );
}

for (const [npm, node] of [
  ["10", "20"],
  ["11", "22"],
  ["12", "24"],
]) {
  test(`npm ${npm} on Node ${node}`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "epoxy-npm-"));
    t.after(() => rmSync(folder, { recursive: true, force: true }));
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/^(npm_(?!config_registry)|NODE_TEST_)/.test(name),
    );
    const env = {
      ...Object.fromEntries(inherited),
      PATH: [installNpm(npm), installNode(node), process.env["PATH"]].join(delimiter),
    };
    function sh(place: string, script: string): string {
      const cwd = join(folder, place);
      mkdirSync(cwd, { recursive: true });
      const { status, stdout, stderr } = spawnSync("sh", ["-ec", script], {
        cwd,
        env,
        encoding: "utf8",
      });
      assert.equal(status, 0, `${script}\n${stdout}${stderr}`);
      return `${stdout}${stderr}`.trim();
    }
    assert.match(
      sh(".", "npm --version; node --version"),
      new RegExp(`^${npm}\\..*\\nv${node}\\.`),
    );
    sh(".", `git clone --quiet "${root}" epoxy`);

    await t.test("`npm start` installs the locked versions, and serves a put", async (t) => {
      const port = await freeBase();
      const child = spawn("npm", ["start", "--", "--datacenters", "1", "--port", `${port}`], {
        cwd: join(folder, "epoxy"),
        env,
      });
      const ended = once(child, "close");
      t.after(() => child.kill() && ended);
      let output = "";
      for (const stream of [child.stdout, child.stderr])
        stream.on("data", (chunk) => (output += chunk));
      const url = `http://127.0.0.1:${port + 10}`;
      await eventually(
        "the console's URL is printed",
        scaled(900_000),
        () => output.includes(url) || child.exitCode !== null,
        250,
      );
      assert.equal(child.exitCode, null, output);
      assert.equal((await apiAt(url).put("greeting", "hello")).status, 200);
      assertLocked(join(folder, "epoxy"));
    });

    await t.test("`npm test` and `test:node` run, and do not set up again", () => {
      assert.doesNotMatch(sh("epoxy", "npm test -- scripts/packages"), /Setting up/);
      assert.match(sh("epoxy", "npm run test:node -- 22 scripts/packages"), /^test:node {2}v22\./m);
      assert.equal(sh("epoxy", "git status --porcelain"), "");
    });

    await t.test(
      "the guides for an installation and an upgrade install the locked versions",
      () => {
        const [install, upgrade] = ["install", "members"].map((page) =>
          linesOf(`docs/operating/${page}.md`, /^(mkdir|tar|npm ci) .*\/opt\/epoxy-.*$/gm)
            .join("\n")
            .replaceAll(/epoxy-(\d+\.\d+\.\d+|\$VERSION)/g, `epoxy-${version}`),
        );
        assert.equal(upgrade, install);
        sh("epoxy", "npm pack; mv epoxy-*.tgz ..");
        sh(".", install.replaceAll("/opt/", `${folder}/`));
        assertLocked(join(folder, `epoxy-${version}`));
        assert.equal(sh(`epoxy-${version}`, "cli/epoxy.mjs --version"), version);
      },
    );

    await t.test("the Dockerfile's stage `packages` installs the locked versions", () => {
      const [stage] = linesOf("Dockerfile", /^COPY package.*\nRUN npm ci --omit=dev.*(\n .*)+/gm);
      sh("image", stage.replace(/^COPY (.*) \.\/\nRUN/, "(cd ../epoxy; cp $1 ../image)\n"));
      assertLocked(join(folder, "image"));
    });

    const [fromArchive, pack, fromGit] = linesOf(
      "docs/typescript.md",
      /\(cd epoxy-client.*?\)|^npm install.*$/gm,
    );
    function installClient(project: string, command: string): void {
      sh(project, `echo {} > package.json\n${command}`);
      assert.equal(
        sh(
          project,
          `node -e 'import("epoxy-client").then((client) => console.log(typeof client.createClient))'`,
        ),
        "function",
      );
    }
    await t.test("the client installs from its archive", () => {
      sh("epoxy", pack);
      installClient("from-archive", `cp ../epoxy/epoxy-client/*.tgz .\n${fromArchive}`);
    });
    // npm 10 cannot install a subfolder of a repository.
    if (npm === "10") return;
    await t.test("the client installs from git", () => {
      const source = `${pathToFileURL(join(folder, "epoxy"))}#${sh("epoxy", "git rev-parse HEAD")}`;
      installClient("from-git", fromGit.replace("URL#COMMIT", source));
    });
  });
}
