/** The seed of every random test. It is fixed, so that `npm test` is deterministic; `SEED=123` in the environment gives another. */

const FIXED_SEED = 1;

function parseSeed(text: string | undefined): number {
  if (text === undefined || text === "") return FIXED_SEED;
  if (/^\d+$/.test(text) && Number(text) < 2 ** 31) return Number(text);
  throw new Error(`SEED is ${JSON.stringify(text)}. Set it to a whole number below 2^31, or unset it.`);
}

export const seed: number = parseSeed(process.env.SEED);
