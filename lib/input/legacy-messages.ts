/**
 * The only module that matches Epoxy's own messages. Servers and workers up to 0.3.0 send them
 * without a code, so each function here derives the code from the text, and a code that was sent
 * always takes precedence. Their clients and commands match the same texts, which servers therefore
 * must keep sending.
 */

/** The parts of a `RequestError` that tell why a request was refused. */
type Refused = {
  readonly status: number | null;
  readonly message: string;
  readonly details: Readonly<Record<string, unknown>>;
};
type Patterns<Code extends string = string> = readonly (readonly [RegExp, Code])[];

function codeIn<Code extends string>(patterns: Patterns<Code>, text: string): Code | undefined {
  return patterns.find(([pattern]) => pattern.test(text))?.[1];
}

/** The `reason` of an error, if it has one. */
export function errorReason({ status, message, details }: Refused): unknown {
  if (details["reason"] !== undefined) return details["reason"];
  if (status === 503 && message.includes("epoxy members upgrade")) return "formatTooOld";
  return status === 401 && message.includes("api-tls-ca") ? "clientCertificate" : undefined;
}

/**
 * Whether the server refused the request because it does not know this query parameter or field.
 */
export function isUnknownField({ status, message, details }: Refused, name: string): boolean {
  if (details["unknownField"] !== undefined) return details["unknownField"] === name;
  // A server that refuses a part of the field knows the field.
  if (message.startsWith(`${name}.`)) return false;
  // A server of 0.1.0 does not say which parameter it is.
  return (
    status === 400 &&
    (message.includes(name) || message.includes("a parameter that is not known here; known:"))
  );
}

/** Whether the server has no route for the path. */
export function isUnknownPath({ status, message, details }: Refused): boolean {
  return status === 404 && ("path" in details || message.includes("nothing at this path"));
}

const PROBLEMS: Patterns = [
  [/^this replica (is joining|is learning|was removed)/, "notVoter"],
  [/voters can be reached/, "noQuorum"],
  [/has yet to execute/, "catchingUp"],
  [/at its maxmemory|^PostgreSQL has no disk space left/, "storeFull"],
  // An unsafe store begins some of its messages in the same way. Both are faults of the store.
  [/^(Redis|PostgreSQL) /, "storeUnreachable"],
];

/**
 * The code of each reason why a datacenter is not ready. `other` stands for a text that no pattern
 * matches.
 */
export function problemCodesOf(
  problems: readonly string[] = [],
  codes?: readonly string[],
): string[] {
  return problems.map((problem, i) => codes?.[i] ?? codeIn(PROBLEMS, problem) ?? "other");
}

type Step = {
  readonly name: string;
  readonly code: string;
  readonly stage: string;
  readonly lag: number | null;
  readonly error: string | null;
};

const STAGES: Patterns = [
  [/^health check/, "healthCheck"],
  [/^admission/, "admission"],
  [/^learning/, "learning"],
  [/^ready to vote/, "readyToVote"],
  [/^stepping down/, "steppingDown"],
  [/^leaving/, "leaving"],
  [/^telling it to stop learning/, "stoppingTransfer"],
  [/^updating/, "updating"],
];

/**
 * The steps of a membership change. `detail` has them as "tokyo: health check (ERROR); berlin:
 * learning, 90 instances behind".
 */
export function stepsOf({
  steps,
  detail,
}: {
  readonly steps?: readonly Step[];
  readonly detail: string;
}): readonly Step[] {
  if (steps !== undefined) return steps;
  // The text of an error may have a semicolon too.
  return detail.split(/; (?=[A-Za-z0-9][\w.-]*: )/).flatMap((entry) => {
    const [, name, text] = /^([A-Za-z0-9][\w.-]*): (.*)$/s.exec(entry) ?? [];
    if (name === undefined || text === undefined) return [];
    const errorAt = text.indexOf(" (");
    const head = errorAt === -1 ? text : text.slice(0, errorAt);
    const lag = /, (\d{1,16}) instances behind$/.exec(head);
    const stage = head.slice(0, lag?.index);
    const error = errorAt === -1 ? null : text.slice(errorAt + 2).replace(/\)$/, "");
    return {
      name,
      code: codeIn(STAGES, stage) ?? "other",
      stage,
      lag: lag === null ? null : Number(lag[1]),
      error,
    };
  });
}
