/**
 * `npm run test:generators`: each of four generators, with its default settings, makes a client
 * from /openapi.json. A program of programs/ then uses it on a restored cluster. It downloads the
 * generators, and needs Python, Go, Java and Maven.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { reportCounts } from "../../scripts/counts.mjs";
import { outputOf } from "../../scripts/tools.mjs";
import { withoutGo, withoutPython } from "../clients/toolchains.ts";
import { restoredCluster, workFolder } from "./support.ts";

const programs = fileURLToPath(new URL("programs", import.meta.url));
const withoutMaven = outputOf("mvn", "--version") === null && "Java or Maven is not installed";
const VENV = "python3 -m venv .venv; . .venv/bin/activate";
const openApiGenerator = (language: string) => `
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
      go run ./check`,
  },
  "oapi-codegen": {
    skip: withoutGo,
    script: `go mod init check
      go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -package main openapi.json > client.go
      cp "${programs}/oapi-codegen.go" main.go; go mod tidy
      go run .`,
  },
  "openapi-python-client": {
    skip: withoutPython,
    script: `${VENV}; pip install openapi-python-client==0.29.1
      openapi-python-client generate --path openapi.json
      PYTHONPATH=epoxy-client python "${programs}/openapi-python-client.py"`,
  },
};

const skipped = Object.values(GENERATORS).filter(({ skip }) => skip).length;
reportCounts({ generators: Object.keys(GENERATORS).length - skipped, skipped });

for (const [name, { skip, script }] of Object.entries(GENERATORS)) {
  test(name, { skip }, async (t) => {
    const [url] = await restoredCluster(t);
    const output = await workFolder(t).run(`curl -fsSO ${url}/openapi.json\n${script} ${url}`);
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
