/**
 * docs/configuration.md documents every setting with its names and its default, and nothing else.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { buildProgram } from "../../cli/program.ts";
import { CONFIG_FILE_FIELDS } from "../../server/settings/config-file.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import type { Flags } from "../../server/settings/sources.ts";
import { unknownVariables } from "../../server/settings/unknown-variables.ts";
import { LOG_LEVELS } from "../../server/telemetry/log.ts";
import { connectionSettings } from "../../server/temporal/connection.ts";

const textOf = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
// The table of that section has the parameters of a PostgreSQL URL, which are no settings.
const page = textOf("docs/configuration.md").replace(/^### TLS to PostgreSQL\n\n(\|.*\n)+/m, "");
const codes = (cell: string) => [...cell.matchAll(/`([^`]+)`/g)].map(([, code]) => code as string);
const rows = page
  .split("\n")
  .filter((line) => /^\|.*`/.test(line))
  .map((line) => line.split("|").map((cell) => cell.trim()))
  .map(([, flag = "", environment = "", file = "", fallback = ""]) => ({
    flags: codes(flag),
    environment: codes(environment),
    file: codes(file),
    fallback,
  }));

/** What the process runs with, as text that shows whether it has changed. */
function running(input: Parameters<typeof loadSettings>[0]): string {
  const {
    configFile: _,
    files: _files,
    sources: _sources,
    warnings,
    ...settings
  } = loadSettings(input);
  assert.deepEqual(warnings, []);
  const { peerSecrets, tokens, wanOneWayMs, temporal } = settings;
  const { connection, namespace } = connectionSettings(temporal);
  const secrets = [...peerSecrets, ...tokens.map(({ token }) => token)].map((secret) =>
    secret.reveal(),
  );
  return JSON.stringify([
    { ...settings, temporal: [connection.address, namespace, temporal.uiUrl] },
    secrets,
    [...wanOneWayMs],
  ]);
}
const byFile = (file: object) =>
  running({
    flags: { config: "c.json" },
    environment: {},
    readFile: () => Buffer.from(JSON.stringify(file)),
  });

describe("docs/configuration.md", () => {
  test("has every flag of start, server, worker and config check", () => {
    const flagsOf = (...path: string[]) =>
      path
        .reduce(
          (command, name) => command.commands.find((each) => each.name() === name) ?? command,
          buildProgram(),
        )
        .options.filter(({ hidden }) => !hidden)
        .map(({ long }) => long as string)
        .filter((flag) => flag !== "--json");
    const documented = rows.flatMap(({ flags }) => flags).sort();
    assert.deepEqual(
      flagsOf("server").sort(),
      documented.filter((flag) => flag !== "--metrics-listen"),
    );
    assert.deepEqual(flagsOf("worker").sort(), documented);
    assert.deepEqual(flagsOf("start").sort(), documented);
    assert.deepEqual(flagsOf("config", "check").sort(), documented);
  });

  test("the commands' help lists every log level", () => {
    const help = buildProgram()
      .commands.find((each) => each.name() === "server")
      ?.options.find(({ long }) => long === "--log-level")?.description;
    assert.deepEqual(help?.split(/, | or /), LOG_LEVELS);
  });

  test("has every variable that is read, and every field of the file", () => {
    const read = new Set<string>();
    // A proxy records which variables are read.
    const environment = new Proxy({} as Record<string, string | undefined>, {
      get: (_, name) => {
        read.add(String(name));
        return undefined;
      },
    });
    loadSettings({ flags: {}, environment });
    assert.deepEqual(rows.flatMap(({ environment }) => environment).sort(), [...read].sort());
    assert.deepEqual(rows.flatMap(({ file }) => file).sort(), [...CONFIG_FILE_FIELDS].sort());
  });

  test("documents every known variable, and no other", () => {
    const documented = new Set(page.match(/\bEPOXY_[A-Z_]+\b/g));
    const nearest = (name: string) =>
      unknownVariables({ [name]: "x" }).map(({ message }) => message.replace(/\? .*/, "?"));
    for (const name of documented)
      assert.deepEqual(
        [nearest(name), nearest(`${name}S`)],
        [[], [`nothing reads the variable ${name}S; did you mean ${name}?`]],
      );
  });

  test("the names of one row are names of one setting", () => {
    const untouched = running({ flags: {}, environment: {} });
    for (const row of rows) {
      const flag = row.flags[0];
      const variable = row.environment[0];
      const field = row.file[0];
      // Files, which test/server/tls.test.ts has.
      if (flag?.includes("-tls-")) continue;
      // It needs a PostgreSQL URL: test/server/store-settings.test.ts.
      if (flag === "--failover") continue;
      if (
        flag === undefined ||
        flag === "--config" ||
        variable === undefined ||
        field === undefined
      )
        continue;
      const isBoolean = ["true", "false"].includes(codes(row.fallback)[0] ?? "");
      const sample = isBoolean ? "true" : sampleOf(field);
      const flagName = flag.slice(2).replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
      const results = [
        running({ flags: { [flagName]: isBoolean ? true : sample } as Flags, environment: {} }),
        ...row.environment.map((name) => running({ flags: {}, environment: { [name]: sample } })),
        byFile({ [field]: inFile(sample) }),
      ];
      assert.notEqual(results[0], untouched, flag);
      assert.deepEqual(new Set(results).size, 1, `${flag}: ${results.join("\n")}`);
    }
  });

  test("a documented default is the one in effect", () => {
    const untouched = running({ flags: {}, environment: {} });
    for (const { file, fallback } of rows) {
      const [documented] = codes(fallback);
      if (file[0] === undefined || documented === undefined || documented === "http://") continue;
      assert.equal(byFile({ [file[0]]: inFile(documented) }), untouched, file[0]);
    }
  });

  test("has an example that loads unchanged", () => {
    const [, example = ""] = /```json\n([\s\S]*?)```/.exec(page) ?? [];
    assert.notEqual(byFile(JSON.parse(example)), running({ flags: {}, environment: {} }));
  });
});

/** Booleans and numbers have their own JSON types. */
function inFile(text: string): unknown {
  return /^(true|false|\d+)$/.test(text) ? JSON.parse(text) : text;
}

function sampleOf(field: string): string {
  if (field === "peerOverrides") return "paris=http://127.0.0.1:1";
  if (field === "changesAgeMaxMs") return "2592000000";
  if (field.endsWith("Ms") || field === "watchersMax") return "1500";
  if (field === "auditLog") return "stdout";
  if (field === "storeCapacity") return "50GiB";
  if (field === "redis" || field === "store") return "redis://10.0.0.9:6379";
  if (field.endsWith("Url") || field === "allowedOrigins") return "http://127.0.0.9:1";
  if (field.endsWith("Listen") || field === "temporal") return "127.0.0.1:9";
  return field === "logLevel" ? "warn" : "sample";
}
