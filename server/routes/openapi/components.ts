/**
 * Rewrites JSON Schema, as TypeBox builds it, in the forms of OpenAPI 3.0 that code generators
 * understand. The routes' own schemas cannot have these forms, because Fastify validates and
 * serializes by them.
 */
import { isDeepStrictEqual } from "node:util";

export type Schema = {
  readonly [keyword: string]: unknown;
  readonly title?: string;
  readonly type?: string;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
};

const referenceTo = (title: string): string => `#/components/schemas/${title}`;

/** @param named collects the schemas with a `title`, which are replaced by references */
export function convertSchema(schema: Schema, named: Record<string, Schema>): Schema {
  const convert = (inner: Schema) => convertSchema(inner, named);
  const { title, items, properties, ...rest } =
    schema.anyOf === undefined ? schema : convertUnion(schema, convert);
  const converted: Schema = {
    ...rest,
    // Generators default to 32 bits, which is too few for versions and fencing tokens.
    ...(rest.type === "integer" && { format: "int64" }),
    ...(items && { items: convert(items) }),
    ...(properties && {
      properties: Object.fromEntries(
        Object.entries(properties).map(([name, field]) => [name, convert(field)]),
      ),
    }),
  };
  if (title === undefined) return converted;
  named[title] ??= converted;
  if (!isDeepStrictEqual(named[title], converted))
    throw new Error(`two different schemas have the title ${title}: rename one`);
  return { $ref: referenceTo(title) };
}

/** The members of a union must exclude each other. */
function convertUnion(
  { anyOf = [], ...rest }: Schema,
  convert: (schema: Schema) => Schema,
): Schema {
  const members = anyOf.filter(({ type }) => type !== "null");
  const isNullable = members.length < anyOf.length;
  const [first = {}, ...others] = members;
  if (isNullable && others.length === 0) return { ...first, ...rest, nullable: true };
  // OpenAPI allows `nullable` only beside a `type`, so one member admits null. OpenAPI Generator
  // looks for it on the union itself.
  if (isNullable)
    return {
      ...rest,
      oneOf: [{ ...first, nullable: true }, ...others].map(convert),
      "x-nullable": true,
    };
  if (members.every((member) => member.enum !== undefined))
    return { ...first, ...rest, enum: members.flatMap((member) => member.enum) };
  const mapping = members.flatMap(({ title, properties }) =>
    title === undefined
      ? []
      : (properties?.["kind"]?.enum ?? []).map((kind) => [kind, referenceTo(title)]),
  );
  const discriminator = { propertyName: "kind", mapping: Object.fromEntries(mapping) };
  return {
    ...rest,
    oneOf: members.map(convert),
    ...(mapping.length === members.length && { discriminator }),
  };
}
