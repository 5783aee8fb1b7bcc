/** Checks a JSON body by hand. A missing or unknown field is a 400 that says where. */
import { unknownName } from "../../lib/input/nearest-name.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { expected, unknownField } from "./json.ts";

export type Fields = Readonly<Record<string, unknown>>;

/** @throws EpoxyError badRequest */
export function asObject(json: unknown, where: string): Fields {
  if (typeof json !== "object" || json === null || Array.isArray(json))
    throw expected(where, "an object");
  return json as Fields;
}

/** @throws EpoxyError badRequest */
export function asList(json: unknown, where: string): readonly unknown[] {
  if (!Array.isArray(json)) throw expected(where, "a list");
  return json;
}

/** @throws EpoxyError badRequest */
export function onlyFields(fields: Fields, known: readonly string[], where: string): Fields {
  for (const name in fields) {
    if (!known.includes(name))
      throw new EpoxyError(
        "badRequest",
        `${where} has a field that is not known: ${unknownName(name, known)}`,
        {
          where,
          ...unknownField(name),
        },
      );
  }
  return fields;
}
