/** Checks the options of calls. */
import { nearestName } from "../../../lib/input/nearest-name.ts";
import { describeType } from "./bytes.ts";
import { isStrictMode, reportMisuse } from "./strict-mode.ts";

/** The names of all options of a call. The compiler checks that none is missing. */
export type Names<Options> = Readonly<Record<keyof Options, true>>;
type AttemptOptions = {
  readonly maxAttempts?: number | undefined;
  readonly triesMax?: number | undefined;
};

/**
 * @param example an example of the call, if the options are its first argument. Without one, a
 *   number is accepted and ignored, because `keys.map(client.get)` passes the index after the key
 * @throws TypeError if the options are not an object: a prefix given as text would be ignored, and
 *   the call would apply to every key. In strict mode also for an unknown option
 */
export function checkOptions<Options extends object>(
  call: string,
  given: Options,
  names: Names<Options>,
  example?: string,
): void {
  if (typeof given === "number" && example === undefined) return;
  if (
    typeof given !== "object" ||
    given === null ||
    Array.isArray(given) ||
    ArrayBuffer.isView(given)
  ) {
    const how =
      example ?? `{ ${Object.keys(names)[0]}: … }, with any of ${Object.keys(names).join(", ")}`;
    throw new TypeError(
      `${call} takes its options as an object, not ${describeType(given)}: ${how}`,
    );
  }
  for (const name in given) {
    if (Object.hasOwn(names, name)) continue;
    const known = Object.keys(names);
    const near = nearestName(name, known);
    const hint = near === null ? `It takes ${known.join(", ")}` : `Did you mean ${near}?`;
    reportMisuse(
      `${call} has no option ${JSON.stringify(name.slice(0, 64))}${isStrictMode() ? "" : ", so it is ignored"}. ${hint}`,
    );
  }
}

export function reportNoCondition(call: string): void {
  reportMisuse(
    `${call} was given ifVersion: undefined, which is no condition. To write only if the key is still as you read it, or still absent, give ifVersion: found?.version ?? null. To write in any case, leave ifVersion out`,
  );
}

/**
 * Reads `maxAttempts`, or its deprecated alias `triesMax`.
 * @throws TypeError if both are given and differ
 */
export function maxAttemptsOf(
  call: string,
  { maxAttempts, triesMax }: AttemptOptions,
): number | undefined {
  if (maxAttempts != null && triesMax != null && maxAttempts !== triesMax)
    throw new TypeError(
      `${call} was given maxAttempts: ${maxAttempts} and its alias triesMax: ${triesMax}. Give only maxAttempts`,
    );
  return maxAttempts ?? triesMax;
}
