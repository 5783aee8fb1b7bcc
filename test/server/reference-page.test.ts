/** The manual names every route, command, message and code of `/readyz`, and no other. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import type { Command } from "commander";
import { buildProgram } from "../../cli/program.ts";
import { PROBLEM_CODES } from "../../protocol/codes.ts";
import { fakeApp } from "./fake-replica.ts";

const textOf = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
const api = textOf("docs/http-api.md");
const peerMessages = textOf("spec/PEERS.md");
const documented = (text: string, pattern: RegExp) =>
  [...text.matchAll(pattern)].map(([, name]) => name as string).sort();

test("every route is documented", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const { paths } = (await app.inject({ url: "/openapi.json" })).json() as {
    paths: Record<string, Record<string, { deprecated?: true }>>;
  };
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { deprecated }]) => ({
      route: `${method.toUpperCase()} ${path}`,
      deprecated,
    })),
  );
  const listed = documented(api, /^\| `([A-Z]+ \/\S*)`/gm);
  // Every GET route also serves HEAD.
  assert.deepEqual(
    listed,
    routes
      // A deprecated alias needs no row of its own.
      .filter(({ route, deprecated }) => !deprecated || listed.includes(route))
      .map(({ route }) => route)
      .filter((route) => !route.startsWith("HEAD "))
      .sort(),
  );
});

test("every request header is documented", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  type Operation = {
    readonly parameters?: readonly { readonly in: string; readonly name: string }[];
  };
  const { paths } = (await app.inject({ url: "/openapi.json" })).json() as {
    paths: Record<string, Record<string, Operation>>;
  };
  const given = Object.values(paths)
    .flatMap((methods) => Object.values(methods))
    .flatMap(({ parameters = [] }) => parameters);
  const names = new Set(given.filter((each) => each.in === "header").map(({ name }) => name));
  assert.ok(names.size > 3);
  assert.deepEqual(
    [...names].filter((name) => !api.includes(`\`${name}`)),
    [],
  );
});

test("every command is documented", () => {
  const visible = (command: Command) =>
    command
      .createHelp()
      .visibleCommands(command)
      .filter((each) => each.name() !== "help");
  const paths = (command: Command, path: string): { path: string; isLeaf: boolean }[] => {
    const below = visible(command);
    const aliases = command
      .aliases()
      .map((alias) => ({ path: path.replace(/\S+$/, alias), isLeaf: false }));
    return [
      { path, isLeaf: below.length === 0 },
      ...aliases,
      ...below.flatMap((each) => paths(each, `${path} ${each.name()}`)),
    ];
  };
  const all = paths(buildProgram(), "epoxy");
  const named = documented(textOf("docs/cli.md"), /`(epoxy [a-z][a-z -]*[a-z])`/g);
  assert.deepEqual(
    all.filter(({ path, isLeaf }) => isLeaf && !named.includes(path)),
    [],
    "not on the page",
  );
  assert.deepEqual(
    named.filter((name) => !all.some(({ path }) => path === name)),
    [],
    "no such command",
  );
});

test("every peer message is documented", () => {
  const files = readdirSync(new URL("../../protocol/wire", import.meta.url)).filter((name) =>
    name.endsWith(".bare"),
  );
  const schemas = files.map((name) => textOf(`protocol/wire/${name}`)).join("\n");
  // Later formats add their messages in the unions MoreRequest and MoreReply.
  const unions = [...schemas.matchAll(/^type (?:More)?(?:Request|Reply) union \{([^}]*)\}/gm)];
  const kinds = unions.flatMap(([, body = ""]) =>
    [...body.matchAll(/(\w+) = \d+/g)].map(([, kind]) => kind as string),
  );
  const inTables = new Set(documented(peerMessages, /`([A-Z]\w+)`/g));
  assert.deepEqual([...inTables].filter((name) => name !== "POST").sort(), kinds.sort());
});

/** The codes in the first table of a section of the runbook. */
function codesUnder(heading: string): string[] {
  const [, section] = textOf("docs/operating/runbook.md").split(`\n## ${heading}\n`);
  const [table] = section.slice(section.indexOf("| Code |")).split("\n\n");
  return documented(table, /^\| `(\w+)`/gm);
}

test("every code of /readyz is documented", () => {
  assert.deepEqual(codesUnder("Readiness"), PROBLEM_CODES.toSorted());
});

test("every advisory is documented, in the guide and in the OpenAPI document", async (t) => {
  // The codes are a type, to which the compiler holds every advisory.
  const [union] = /^export type Advisory = [^;]+/m.exec(textOf("proposals/ports.ts"));
  const codes = documented(union, /"(\w+)"/g);
  assert.deepEqual(codesUnder("Advisories"), codes);
  const { app } = fakeApp();
  t.after(() => app.close());
  const { components } = (await app.inject({ url: "/openapi.json" })).json();
  const { description } = components.schemas.Advisory.properties.code;
  assert.deepEqual(documented(description, /\b([a-z]+[A-Z]\w+)/g), codes);
});

test("the example of a lock renews the lease while it holds the lock", () => {
  const [example] = /```sh\n[^`]*\/acquire[^`]*```/.exec(api);
  assert.match(example.slice(example.indexOf("/acquire")), /\/renew/);
});
