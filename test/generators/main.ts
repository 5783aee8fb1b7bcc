/**
 * The release step `generators`: each generator of docs/http-api.md makes a client from
 * /openapi.json. A program of programs/ then uses it on a restored cluster. It downloads the
 * generators, and needs Python, Go, Rust, Java and Maven.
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
const withoutRust = outputOf("cargo", "--version") === null && "Rust is not installed";
const DOCUMENTED_URL = "http://127.0.0.1:7110";
const VENV = "python3 -m venv .venv; . .venv/bin/activate";
const documented = (generator: string) =>
  blocksOf("docs/http-api.md").find(({ text }) => text.includes(generator)).text;
const download = documented("dependency:copy");
const openApiGenerator = (language: string) => `${download}
  java -jar openapi-generator-cli-*.jar generate -i openapi.json -g ${language} -o client
  cd client`;
const java = (isNative: boolean) => ({
  skip: withoutMaven,
  script: `${download}
    ${documented("-g java").trim()} ${isNative ? "--library native" : ""}
    cd client
    mvn -q -B compile dependency:build-classpath -Dmdep.outputFile=classpath; echo
    java -ea -Dnative=${isNative} -cp "target/classes:$(cat classpath)" "${programs}/openapi-generator.java"`,
});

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
  "OpenAPI Generator, Java": java(false),
  "OpenAPI Generator, Java with the library native": java(true),
  "OpenAPI Generator, Rust": {
    skip: withoutMaven || withoutRust,
    // The default feature is TLS, which needs the headers of OpenSSL.
    script: `${openApiGenerator("rust")}
      cp "${programs}/openapi-generator.rs" src/main.rs; cargo add tokio --features macros,rt
      cargo run --no-default-features`,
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
    const [text, binary, proposal, lock = "", lease] = output.trim().split("\n").slice(-5);
    assert.deepEqual(
      [text, binary, proposal, lock.toLowerCase()],
      ["text hello", "binary /wA=", "proposal hello 2", "lock false true"],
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
