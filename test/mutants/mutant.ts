/** One planted bug, as text replacements in the shipped files. */
export type Mutant = {
  readonly name: string;
  /** Each `from` occurs in its file exactly once, whatever the white space. */
  readonly edits: readonly { readonly file: string; readonly from: string; readonly to: string }[];
  /** The tests that should catch it. One failure is enough. The simulator runs after them. */
  readonly tests: readonly TestRef[];
};

/** A test file, and a pattern for the names of the tests to run. */
export type TestRef = { readonly file: string; readonly name: string | null };

/**
 * Parses `T03`, a schedule of test/scenarios, or `FILE` or `FILE: PATTERN`, where FILE is below
 * test/ and has no `.test.ts`.
 */
export function testRef(text: string): TestRef {
  if (/^[TNSE]\d+$/.test(text))
    return { file: "test/scenarios/scenarios.test.ts", name: `${text.replace(/^([SE])0/, "$1")}-` };
  const [file, ...rest] = text.split(": ");
  return { file: `test/${file}.test.ts`, name: rest.length === 0 ? null : rest.join(": ") };
}

export const mutant = (
  name: string,
  file: string,
  from: string,
  to: string,
  ...tests: readonly string[]
): Mutant => ({
  name,
  edits: [{ file, from, to }],
  tests: tests.map(testRef),
});

/** In protocol/conflict-index.ts: the end of the search, which several mutants change. */
export const FOUND = "conflicts: [...found]";
