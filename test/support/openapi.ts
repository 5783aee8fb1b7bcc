/** The served OpenAPI document, and a check of JSON against its schemas. */
import { Errors } from "typebox/value";
import type { Schema } from "../../server/routes/openapi/components.ts";
import { fakeApp } from "../server/fake-replica.ts";

type Content = Readonly<Record<string, { readonly schema: Schema }>>;
export type Operation = {
  readonly operationId?: string;
  readonly parameters?: readonly {
    readonly in: string;
    readonly name: string;
    readonly required?: boolean;
    readonly schema: Schema;
  }[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<
    Record<
      string,
      { readonly headers?: Readonly<Record<string, object>>; readonly content?: Content }
    >
  >;
  readonly security?: readonly object[];
};
export type Document = {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
};

export async function servedDocument(): Promise<Document> {
  const { app } = fakeApp();
  try {
    return (await app.inject("/openapi.json")).json();
  } finally {
    await app.close();
  }
}

export function operationsOf({
  paths,
}: Document): (Operation & { readonly method: string; readonly path: string })[] {
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({
      ...operation,
      method: method.toUpperCase(),
      path,
    })),
  );
}

export const nameOf = (reference: unknown): string =>
  String(reference).replace("#/components/schemas/", "");

/**
 * How `json` departs from the schema. A field that the schema does not name counts too, unless it
 * allows others explicitly.
 */
export function mismatchesOf({ components }: Document, schema: Schema, json: unknown): string[] {
  const toJsonSchema = (given: Schema): object =>
    JSON.parse(JSON.stringify(given), (_key, value) => {
      if (value?.$ref !== undefined)
        return toJsonSchema(components.schemas[nameOf(value.$ref)] as Schema);
      const strict = value?.type === "object" ? { additionalProperties: false, ...value } : value;
      return value?.nullable === true ? { anyOf: [strict, { type: "null" }] } : strict;
    });
  return [...Errors(toJsonSchema(schema), json)].map(
    ({ instancePath, message }) => `${instancePath} ${message}`,
  );
}
