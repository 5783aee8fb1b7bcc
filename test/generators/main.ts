/**
 * The release step `generators`: each generator of docs/http-api.md makes a client from
 * /openapi.json. A program of programs/ then uses it on a restored cluster. It downloads the
 * generators, and needs Python, Go, Java and Maven.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { reportCounts } from "../../scripts/counts.mjs";
import { outputOf } from "../../scripts/tools.mjs";
import { withoutGo, withoutPython } from "../clients/toolchains.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { workFolder } from "../support/work-folder.ts";
import { restoredCluster } from "./support.ts";

const programs = fileURLToPath(new URL("programs", import.meta.url));
const withoutMaven = outputOf("mvn", "--version") === null && "Java or Maven is not installed";
const DOCUMENTED_URL = "http://127.0.0.1:7110";
const VENV = "python3 -m venv .venv; . .venv/bin/activate";
const documented = (generator: string) =>
  blocksOf("docs/http-api.md").find(({ text }) => text.includes(generator)).text;
const openApiGenerator = (language: string) => `
  curl -fsSO ${DOCUMENTED_URL}/openapi.json
  mvn -q dependency:copy -Dartifact=org.openapitools:openapi-generator-cli:7.27.0 -DoutputDirectory=.
  java -jar openapi-generator-cli-*.jar generate -i openapi.json -g ${language} -o client
  cd client`;

/** Each script ends with the command that takes the server's URL. */
const GENERATORS = {
  "OpenAPI Generator, Python": {
    skip: withoutMaven || withoutPython,
    script: `${openApiGenerator("python")}
      ${VENV}; pip install -r requirements.txt
      PYTHONPATH=. python "${programs}/openapi-generator.py"`,
  },
  "OpenAPI Generator, Go": {
    skip: withoutMaven || withoutGo,
    script: `${openApiGenerator("go")}
      mkdir check; cp "${programs}/openapi-generator.go" check/main.go; go mod tidy
      go vet ./check
      go run ./check`,
  },
  "oapi-codegen": {
    skip: withoutGo,
    script: `${documented("oapi-codegen")}
      cp "${programs}/oapi-codegen.go" main.go
      go vet .
      go run .`,
  },
  "openapi-python-client": {
    skip: withoutPython,
    script: `${documented("openapi-python-client")}
      PYTHONPATH=. python "${programs}/openapi-python-client.py"`,
  },
};

const skipped = Object.values(GENERATORS).filter(({ skip }) => skip).length;
reportCounts({ generators: Object.keys(GENERATORS).length - skipped, skipped });

for (const [name, { skip, script }] of Object.entries(GENERATORS)) {
  test(name, { skip }, async (t) => {
    const url = await restoredCluster(t);
    const output = await workFolder(t).run(`${script.replaceAll(DOCUMENTED_URL, url)} ${url}`);
    const [text, binary, proposal, lease = ""] = output.trim().split("\n").slice(-4);
    assert.deepEqual(
      [text, binary, proposal],
      ["text hello", "binary /wA=", "proposal hello 2"],
      output,
    );
    const { tokenBase } = (await (
      await fetch(`${url}/v1/leases`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: '{"ttlMs":60000}',
      })
    ).json()) as { tokenBase: number };
    assert.ok(tokenBase >= 2 ** 32);
    assert.equal(lease, `lease ${tokenBase} 600000 404`);
  });
}
