/** The seeds of random tests. `SEED=123` in the environment sets both, which repeats a run. */
import { randomInt } from "node:crypto";

const SEED_LIMIT = 2 ** 31;

function parseSeed(text: string | undefined): number | null {
  if (text === undefined || text === "") return null;
  if (/^\d+$/.test(text) && Number(text) < SEED_LIMIT) return Number(text);
  throw new Error(`SEED is ${JSON.stringify(text)}. Set it to a whole number below 2^31, or unset it.`);
}

const given = parseSeed(process.env["SEED"]);

/** Fixed, so that `npm test` is deterministic. */
export const seed: number = given ?? 1;

/** Different in every run, so that coverage grows. Only for the slow tests, which must print it. */
export const freshSeed: number = given ?? randomInt(SEED_LIMIT);
