/** One result of `epoxy doctor`. */

/** `fix` says how to solve the problem. null: there is none. The JSON output has these names. */
export type Finding = {
  readonly check: string;
  readonly ok: boolean;
  readonly found: string;
  readonly fix: string | null;
  /** Marks an advisory, which has a `fix` although it is `ok`. */
  readonly warning?: true;
};

export function finding(check: string, ok: boolean, found: string, remedy: string): Finding {
  return { check, ok, found, fix: ok ? null : remedy };
}

/** @param problem in the form "what is wrong: what to do" */
export function failure(check: string, problem: string): Finding {
  const [found = "", ...remedy] = problem.split(": ");
  return finding(check, false, found, remedy.join(": "));
}

/** @param advisory in the form "what is wrong: what to do" */
export function warning(check: string, advisory: string): Finding {
  return { ...failure(check, advisory), ok: true, warning: true };
}

export function warningsAsProblems(findings: readonly Finding[]): Finding[] {
  return findings.map((each) => (each.warning === true ? { ...each, ok: false } : each));
}
