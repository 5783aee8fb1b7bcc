/**
 * Valid examples of a schema of the OpenAPI document. Together they have every field and every
 * alternative.
 */
import { type Document, nameOf } from "../../../support/openapi.ts";

type Schema = {
  readonly $ref?: string;
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly enum?: readonly unknown[];
  readonly type?: string;
  readonly pattern?: string;
  readonly minimum?: number;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
};

/** @param texts a text field gets the first of them that fits its pattern */
export function examplesOf(
  document: Document,
  schema: Schema,
  texts: readonly string[],
): unknown[] {
  const of = (inner: Schema) => examplesOf(document, inner, texts);
  if (schema.$ref !== undefined)
    return of(document.components.schemas[nameOf(schema.$ref)] as Schema);
  if (schema.enum !== undefined) return [...schema.enum];
  const alternatives = schema.oneOf ?? schema.anyOf;
  if (alternatives !== undefined) return alternatives.flatMap(of);
  if (schema.type === "array") return of(schema.items ?? {}).map((element) => [element]);
  if (schema.type === "integer") return [Math.max(schema.minimum ?? 1, 1)];
  if (schema.type === "boolean") return [true];
  if (schema.type !== "object")
    return [texts.find((text) => new RegExp(schema.pattern ?? "").test(text)) ?? ""];
  const fields = Object.entries(schema.properties ?? {}).map(
    ([name, field]) => [name, of(field)] as const,
  );
  const least = Object.fromEntries(
    fields
      .filter(([name]) => schema.required?.includes(name))
      .map(([name, [first]]) => [name, first]),
  );
  // Optional fields may exclude each other, so each example has one of them.
  return [
    least,
    ...fields.flatMap(([name, all]) =>
      all.slice(name in least ? 1 : 0).map((one) => ({ ...least, [name]: one })),
    ),
  ];
}
