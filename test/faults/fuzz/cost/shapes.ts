/** The ways to grow one field of a valid input. They depend only on the field's type. */

export type Path = readonly (string | number)[];
export type Shape = {
  readonly name: string;
  readonly sizes: readonly number[];
  grow(size: number): unknown;
};

/** JSON text that is inserted as it is, because `JSON.stringify` cannot produce it. */
export class RawJson {
  constructor(readonly text: string) {}
}

const KiB = 1024;
/** Fits into the head of a request, and is long enough for quadratic work to stand out. */
export const PROBE_SIZE = 15 * KiB;
const TEXT_SIZES = [KiB, PROBE_SIZE, 128 * KiB, KiB * KiB, 4 * KiB * KiB - 4 * KiB];
const COUNTS = [3, 64, 512, 1024, 16_000];
/** What parsers skip, split at, escape or decode. */
const FILLS = [...'a0 ,;/.-%&"\\\n[', "\0", "é", '"1",', "%41"];

/**
 * Runs of one unit after a start that a parser may accept, and before an end that it may not: the
 * worst case of backtracking.
 */
export function textShapes(starts: readonly string[]): Shape[] {
  return [...new Set(starts)].flatMap((start) => FILLS.map((fill) => textShape(start, fill)));
}

export function textShape(start: string, fill: string): Shape {
  const bytes = Buffer.byteLength(JSON.stringify(fill)) - 2;
  return {
    name: `${JSON.stringify(start.slice(-20))} + ${JSON.stringify(fill)}… + "x"`,
    sizes: TEXT_SIZES,
    grow: (size) => `${start}${fill.repeat(Math.max(1, (size - start.length - 1) / bytes))}x`,
  };
}

/** The shapes that keep the type of `value`, apart from those of text. */
export function shapesOf(value: unknown): Shape[] {
  if (typeof value === "number")
    return [{ name: "a large number", sizes: [12, 24, 40, 53], grow: (bits) => 2 ** bits - 1 }];
  if (value instanceof Uint8Array)
    return [{ name: "zero bytes", sizes: TEXT_SIZES, grow: (size) => new Uint8Array(size) }];
  if (Array.isArray(value) && value.length > 0) {
    const copies = (count: number, copy: (at: number) => unknown) =>
      Array.from({ length: count }, (_, at) => copy(at));
    const sizes = typeof value.at(-1) === "object" ? COUNTS : [...COUNTS, 100_000];
    return [
      { name: "equal elements", sizes, grow: (count) => copies(count, () => value.at(-1)) },
      {
        name: "distinct elements",
        sizes,
        grow: (count) => copies(count, (at) => varied(value.at(-1), at)),
      },
      {
        name: "64 elements with long lists",
        sizes: COUNTS.slice(0, 3),
        grow: (count) => copies(64, (at) => widened(value.at(-1), count, at)),
      },
    ];
  }
  return [];
}

/** Fields that the format does not have. */
export function unknownFields(value: unknown): Shape[] {
  if (!isRecord(value)) return [];
  const fields = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`f${at}`, "1"]));
  return [
    {
      name: "many fields",
      sizes: [64, 1024, 16_000],
      grow: (count) => ({ ...value, ...fields(count) }),
    },
    {
      name: "a long field name",
      sizes: [PROBE_SIZE, KiB * KiB],
      grow: (size) => ({ ...value, ["f".repeat(size)]: "1" }),
    },
  ];
}

/** JSON of types that a field does not expect. */
export const wrongTypes: readonly Shape[] = [
  {
    name: "nested lists",
    sizes: [PROBE_SIZE, 60_000],
    grow: (depth) => new RawJson(`${"[".repeat(depth)}${"]".repeat(depth)}`),
  },
  { name: "an object without toString", sizes: [1], grow: () => ({ toString: 1 }) },
  { name: "digits", sizes: [PROBE_SIZE, KiB * KiB], grow: (size) => new RawJson("9".repeat(size)) },
  { name: "text", sizes: [PROBE_SIZE, KiB * KiB], grow: (size) => "9".repeat(size) },
];

/** A copy with other identifiers. */
function varied(value: unknown, by: number): unknown {
  if (typeof value === "string") return `${value}${by}`;
  if (typeof value === "number") return value + by;
  if (!isRecord(value)) return value;
  return mapFields(value, (field, name) =>
    ["id", "key", "name"].includes(name) || isRecord(field) ? varied(field, by) : field,
  );
}

/** A copy whose outermost lists have `count` distinct elements. */
function widened(value: unknown, count: number, at: number): unknown {
  if (Array.isArray(value))
    return value.length === 0
      ? value
      : Array.from({ length: count }, (_, i) => varied(value.at(-1), at * count + i));
  return isRecord(value) ? mapFields(value, (field) => widened(field, count, at)) : value;
}

export function* fieldsOf(value: unknown, path: Path = []): Generator<readonly [Path, unknown]> {
  yield [path, value];
  if (Array.isArray(value))
    for (const [at, element] of value.entries()) yield* fieldsOf(element, [...path, at]);
  else if (isRecord(value))
    for (const [name, field] of Object.entries(value)) yield* fieldsOf(field, [...path, name]);
}

export function replaced(value: unknown, [step, ...rest]: Path, by: unknown): unknown {
  if (step === undefined) return by;
  if (Array.isArray(value))
    return value.with(step as number, replaced(value[step as number], rest, by));
  return mapFields(value as Record<string, unknown>, (field, name) =>
    name === step ? replaced(field, rest, by) : field,
  );
}

export function toJson(value: unknown): string {
  let raw = "";
  const marked = JSON.stringify(value, (_name, field) => {
    if (!(field instanceof RawJson)) return field;
    raw = field.text;
    return "<raw>";
  });
  return raw === "" ? marked : marked.replace('"<raw>"', raw);
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return (
    typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype
  );
}

export function mapFields(
  record: Record<string, unknown>,
  map: (field: unknown, name: string) => unknown,
): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(record).map(([name, field]) => [name, map(field, name)]),
  );
}
