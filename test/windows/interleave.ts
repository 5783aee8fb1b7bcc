/**
 * Runs a rival write between every two steps of an operation, and compares each result with those
 * of the two serial orders (README.md).
 */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { Agent } from "../../epoxy-client/src/transport/http.ts";

/** One execution, on keys of its own. The operation awaits `step` wherever a rival can get in. */
export type Run = { readonly prefix: string; step(name: string): Promise<void> };
export type Operation<Fixture> = {
  /** Writes the keys that the operation and its rivals find. */
  prepare(run: Run): Promise<Fixture>;
  /**
   * For an operation that also cleans up, apart from its own effect: an equivalent start, with
   * nothing to clean up.
   */
  prepareClean?(run: Run): Promise<Fixture>;
  /**
   * Resolves to what the caller learns, or to `TOLD`, once the operation has taken its last step.
   */
  operate(fixture: Fixture): Promise<unknown>;
  /**
   * The final state, without the names and ids that differ between runs. Each field is compared by
   * itself.
   */
  observe(fixture: Fixture): Promise<Record<string, unknown>>;
  /** Waits for the background work that could still delete a key. */
  settle(): Promise<void>;
};
/**
 * Resolves to whether the write was acknowledged. False means that it was refused, and changed
 * nothing. A text is its response.
 */
export type Rival<Fixture> = (fixture: Fixture, datacenter: number) => Promise<boolean | string>;

/** The caller was told of a refusal, or of a partial result. */
export const TOLD = "refused or partial";
/** The operation runs at datacenter 1. */
const RIVAL_DATACENTERS = [1, 3];

let runs = 0;

/**
 * @returns the number of interleavings.
 * @throws AssertionError with those that no serial order explains
 */
export async function checkWindows<Fixture>(
  operation: Operation<Fixture>,
  rivals: Record<string, Rival<Fixture>>,
): Promise<number> {
  const faults: string[] = [];
  let count = 0;
  const alone = await execute(operation, async () => false, "after");
  assert.ok(
    alone.steps.length > 1 && alone.result !== TOLD,
    "without a rival, the operation completes in several steps",
  );
  for (const [name, rival] of Object.entries(rivals)) {
    const at = (datacenter: number, when: When, prepare = operation.prepare) =>
      execute({ ...operation, prepare }, (fixture) => rival(fixture, datacenter), when);
    const serials = [alone];
    for (const prepare of [operation.prepare, operation.prepareClean].filter(Boolean))
      for (const when of ["before", "after", "instead"] as const)
        serials.push(await at(1, when, prepare));
    const [, first, last] = serials;
    const interleaved = [];
    for (const datacenter of RIVAL_DATACENTERS)
      for (const step of alone.steps.keys()) {
        const run = await at(datacenter, step);
        interleaved.push(
          Object.assign(run, {
            name: `${name} at datacenter ${datacenter}, before step ${step} (${run.steps[step]})`,
          }),
        );
      }
    await operation.settle();
    for (const run of [...serials, ...interleaved])
      run.state ??= await operation.observe(run.fixture);
    for (const run of interleaved) {
      const allowed = serials.filter(
        (serial) =>
          serial.isAcknowledged === run.isAcknowledged &&
          (run.result === TOLD || isDeepStrictEqual(serial.result, run.result)),
      );
      for (const key of new Set([run, first, last].flatMap(({ state }) => Object.keys(state))))
        if (!allowed.some(({ state }) => isDeepStrictEqual(state[key], run.state[key]))) {
          const show = ({ result, isAcknowledged, state }) =>
            JSON.stringify({ result, isAcknowledged, [key]: state[key] ?? null });
          faults.push(
            `${run.name}: ${show(run)}, but rival first: ${show(first)}, rival last: ${show(last)}`,
          );
        }
    }
    count += interleaved.length;
  }
  assert.ok(faults.length === 0, faults.join("\n"));
  return count;
}

/** When the rival runs. A number is the step that waits for it. */
type When = "before" | "after" | "instead" | number;

async function execute<Fixture>(
  operation: Operation<Fixture>,
  rival: (fixture: Fixture) => Promise<boolean | string>,
  when: When,
) {
  const steps: string[] = [];
  let isOperating = false;
  let written: Promise<boolean | string> | undefined;
  const fixture = await operation.prepare({
    prefix: `run${++runs}/`,
    async step(name) {
      if (!isOperating || written !== undefined || steps.push(name) - 1 !== when) return;
      written = rival(fixture);
      await Promise.allSettled([written]);
    },
  });
  if (when === "before") {
    written = rival(fixture);
    await written;
  }
  isOperating = true;
  const result = when === "instead" ? TOLD : await operation.operate(fixture);
  isOperating = false;
  return {
    fixture,
    steps,
    result,
    isAcknowledged: await (written ?? rival(fixture)),
    state: undefined,
  };
}

/** Makes each request of a client a step. */
export function steppingAgent(agent: Agent, step: Run["step"]): Agent {
  const waiting = new Set<Promise<unknown>>();
  return {
    ...agent,
    dispatch(request, progress) {
      const sent = step(`${request.method} ${new URL(request.url).pathname}`).then(() =>
        agent.dispatch(request, progress),
      );
      waiting.add(sent);
      void sent.then(() => waiting.delete(sent));
      return (cause) => void sent.then((abort) => abort(cause));
    },
    close: () => Promise.all(waiting).then(agent.close),
  };
}
