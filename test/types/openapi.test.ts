/**
 * The TypeScript client's types agree with /openapi.json. The document's schemas are written as
 * types, and the compiler compares the two.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { Schema } from "../../server/routes/openapi/components.ts";
import { repository } from "../support/doc-blocks.ts";
import { nameOf, servedDocument } from "../support/openapi.ts";

/**
 * The client's type and the document's schema. Whatever the client can send, the document must
 * allow.
 */
const REQUESTS = {
  CommandJson: "Command",
  SimpleCommandJson: "SimpleCommand",
  NewMember: "AddedMember",
  FoundingMember: "FoundingMember",
};
/** Whatever the document allows, the client's type must describe. */
const RESPONSES = [
  "WriteResponse",
  "KeyResponse",
  "ClusterResponse",
  "ChangeResponse",
  "UpgradeResponse",
  "InitResponse",
  "RejoinResponse",
];
/** Here the client's type is narrower, since it knows which optional fields go together. */
const NARROWED = {
  ProposalResponse: "ProposalResponse",
  ListResponse: "ListResponse",
  "ChangedKey<string | null>": "ChangedKey",
};

const COMPARISONS = `
type Assignable<From extends To, To> = [From, To];
type Fields<T, Depth extends unknown[] = []> = Depth["length"] extends 3 ? never
  : T extends readonly (infer Item)[] ? Fields<Item, Depth>
  : T extends object ? { [K in keyof T & string]-?: K | \`\${K}.\${Fields<T[K], [...Depth, 0]>}\` }[keyof T & string]
  : never;
// The client's types share fields that the server never sends here: a transaction has no transaction in it, and a rejoin has no id.
type NeverSent<T> = T extends client.RejoinResponse ? "id" : "results.results.results";
`;

function typeOf(schema: Schema): string {
  const {
    $ref,
    oneOf,
    required = [],
    nullable,
  } = schema as { $ref?: string; oneOf?: Schema[]; required?: string[]; nullable?: true };
  if (nullable) return `${typeOf({ ...schema, nullable: false })} | null`;
  if ($ref !== undefined) return nameOf($ref);
  if (oneOf !== undefined) return oneOf.map(typeOf).join(" | ");
  if (schema.enum !== undefined)
    return schema.enum.map((value) => JSON.stringify(value)).join(" | ");
  if (schema.items !== undefined) return `readonly (${typeOf(schema.items)})[]`;
  if (schema.type !== "object")
    return schema.type === "integer" ? "number" : (schema.type ?? "unknown");
  const fields = Object.entries(schema.properties ?? {}).map(
    ([name, field]) => `${name}${required.includes(name) ? "" : "?"}: ${typeOf(field)}`,
  );
  return `{ ${fields.join("; ")} }`;
}

test("the client's types of requests and responses agree with the document", async (t) => {
  const { schemas } = (await servedDocument()).components;
  const narrower = Object.entries({ ...REQUESTS, ...NARROWED }).map(([own, schema]) => [
    `client.${own}`,
    schema,
  ]);
  const wider = RESPONSES.map((name) => [`client.${name}`, name]);
  const comparisons = [
    ...narrower,
    ...wider.map(([own, schema]) => [schema, own]),
    ...[...narrower, ...wider].map(([own, schema]) => [
      `Exclude<Fields<${own}>, NeverSent<${own}>>`,
      `Fields<${schema}>`,
    ]),
    ['Omit<InstanceResponse, "commands">', "client.InstanceResponse"],
    ["keyof client.InstanceResponse", "keyof InstanceResponse"],
    ['Command["kind"]', 'client.CommandJson["kind"]'],
    ["client.ReadMode", 'ReadsRequest["read"]'],
  ];
  const lines = [
    `import type * as client from ${JSON.stringify(join(repository, "epoxy-client/src/core/types.ts"))};`,
    COMPARISONS,
    ...Object.entries(schemas).map(([name, schema]) => `type ${name} = ${typeOf(schema)};`),
    ...comparisons.map(([from, to], i) => `type Comparison${i} = Assignable<${from}, ${to}>;`),
    "// @ts-expect-error: the comparison finds a nested field that the document lacks",
    "type Control = Assignable<Fields<{ replica: { other: 1 } }>, Fields<ClusterResponse>>;",
  ];
  const folder = mkdtempSync(join(tmpdir(), "epoxy-openapi-types-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  writeFileSync(join(folder, "compare.mts"), lines.join("\n"));
  const options = [
    "--strict",
    "--noEmit",
    "--skipLibCheck",
    "--allowImportingTsExtensions",
    "--module",
    "nodenext",
    "--target",
    "es2023",
  ];
  const types = ["--types", "node", "--typeRoots", join(repository, "node_modules/@types")];
  const tsc = join(repository, "node_modules/typescript/bin/tsc");
  const { status, stdout } = spawnSync(
    process.execPath,
    [tsc, ...options, ...types, "compare.mts"],
    { cwd: folder, encoding: "utf8" },
  );
  assert.equal(status, 0, stdout);
});
