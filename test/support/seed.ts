/**
 * The seeds of random tests are fixed, so that CI repeats its verdict. `SEED=123` in the
 * environment sets both, as the nightly workflow does.
 */

const SEED_LIMIT = 2 ** 31;

function parseSeed(text: string | undefined): number | null {
  if (text === undefined || text === "") return null;
  if (/^\d+$/.test(text) && Number(text) < SEED_LIMIT) return Number(text);
  throw new Error(
    `SEED is ${JSON.stringify(text)}. Set it to a whole number below 2^31, or unset it.`,
  );
}

const given = parseSeed(process.env["SEED"]);

export const seed: number = given ?? 1;

/** For the slow tests, so that they do not repeat the cases of `npm test`. */
export const slowSeed: number = given ?? 1_000;
