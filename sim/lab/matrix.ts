/** Round-trip times between regions: built-in public measurements, or a file of the same form. */
import { parseJson } from "../../lib/input/json.ts";

/**
 * Round trips in milliseconds by pair of regions. A missing direction uses the opposite one, and
 * within a region it is 0.
 */
export type Matrix = {
  readonly regions: readonly string[];
  readonly roundTripsMs: ReadonlyMap<string, ReadonlyMap<string, number>>;
};

/**
 * Measurements from the two ends seldom agree. A pair that differs by more than the larger of these
 * is an error in the file.
 */
const measuredApart = { ms: 5, share: 0.2 };

export class LabInputError extends Error {
  override readonly name = "LabInputError";
}

/**
 * Between AWS regions: the first five measured in 2020 and published, those with SG, SY, BR or IN
 * rounded to whole milliseconds.
 */
export const builtIn: Matrix = matrixOf({
  CA: { VA: 59.9, EU: 141.2, OR: 21.1, JP: 111.7, SG: 170, SY: 138, BR: 200, IN: 230 },
  VA: { EU: 70.5, OR: 72.5, JP: 152.4, SG: 210, SY: 198, BR: 115, IN: 190 },
  EU: { OR: 127.3, JP: 204.4, SG: 175, SY: 255, BR: 180, IN: 125 },
  OR: { JP: 100.9, SG: 160, SY: 140, BR: 180, IN: 220 },
  JP: { SG: 70, SY: 105, BR: 260, IN: 130 },
  SG: { SY: 92, BR: 325, IN: 60 },
  SY: { BR: 310, IN: 150 },
  BR: { IN: 300 },
});

/** @throws LabInputError when the matrix lacks the pair */
export function roundTripMs({ roundTripsMs }: Matrix, a: string, b: string): number {
  const found = a === b ? 0 : (roundTripsMs.get(a)?.get(b) ?? roundTripsMs.get(b)?.get(a));
  if (found === undefined)
    throw new LabInputError(`the matrix has no round trip between ${a} and ${b}`);
  return found;
}

/**
 * JSON: `{"paris-tokyo": 220, …}` or `{"us-east-1": {"eu-west-1": 70, …}, …}`.
 * @throws InputError, LabInputError saying what is wrong with it
 */
export function parseMatrix(text: string): Matrix {
  const parsed = parseJson(text);
  if (!isObject(parsed))
    throw new LabInputError('the region matrix must be an object such as {"paris-tokyo": 220}');
  return matrixOf(parsed);
}

function matrixOf(entries: Readonly<Record<string, unknown>>): Matrix {
  const found = new Map<string, Map<string, number>>();
  const add = (a: string, b: string, value: unknown) => {
    if (typeof value !== "number" || !(value >= 0 && value <= 10_000)) {
      const given =
        typeof value === "object" && value !== null
          ? "a list or an object"
          : shortened(JSON.stringify(value));
      throw new LabInputError(
        `the round trip of ${shortened(a)}-${shortened(b)} must be milliseconds in [0, 10000], not ${given}`,
      );
    }
    for (const name of [a, b]) if (!found.has(name)) found.set(name, new Map());
    const before = found.get(a)?.get(b) ?? found.get(b)?.get(a) ?? value;
    if (Math.abs(before - value) > Math.max(measuredApart.ms, measuredApart.share * before))
      throw new LabInputError(
        `the round trip between ${a} and ${b} is given as ${before} and as ${value}`,
      );
    found.get(a)?.set(b, value);
  };
  for (const [name, value] of Object.entries(entries)) {
    if (isObject(value)) {
      for (const [other, ms] of Object.entries(value)) add(name, other, ms);
      continue;
    }
    const [a, b, ...more] = name.split("-");
    if (!a || !b || more.length > 0)
      throw new LabInputError(
        `${JSON.stringify(shortened(name))} is not two regions joined by "-"; regions with hyphens are written {"us-east-1": {"eu-west-1": 70}}`,
      );
    add(a, b, value);
  }
  return { regions: [...found.keys()], roundTripsMs: found };
}

function shortened(text: string): string {
  return text.slice(0, 64);
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Names separated by commas, each one known. @throws LabInputError */
export function parseRegions(matrix: Matrix, text: string): string[] {
  const names = text.split(/[\s,]+/).filter((name) => name !== "");
  const strange = names.find((name) => !matrix.regions.includes(name));
  if (strange !== undefined)
    throw new LabInputError(
      `there is no region ${strange}; there are ${matrix.regions.join(", ")}`,
    );
  if (names.length === 0) throw new LabInputError("name at least one region");
  return names;
}
