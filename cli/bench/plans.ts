/** The benchmarks of `epoxy bench`, each as a series of runs. */
import { quantity } from "../../lib/input/quantity.ts";
import { read, setCommands, zipfKeys } from "./keys.ts";
import type { MakeRequest } from "./load.ts";

export const kinds = ["throughput", "conflict", "read", "wan", "growth"] as const;
export type Kind = (typeof kinds)[number];

export type PlannedRun = {
  readonly name: string;
  readonly clientsEach: number;
  readonly ratePerSecond: number | null;
  readonly makeRequest: MakeRequest;
  /**
   * Requests that are sent before the run, one for each number below `count`, to write the keys
   * that it reads.
   */
  readonly prepare: { readonly count: number; readonly makeRequest: MakeRequest } | null;
};

export type PlanOptions = {
  readonly clientsEach: readonly number[];
  readonly ratePerSecond: number | null;
  readonly valueBytes: number;
  /** In each request of `throughput` and `growth`. */
  readonly commands: number;
  /** Shares of requests that go to one hot key, in percent. */
  readonly conflicts: readonly number[];
  readonly zipf: number | null;
  readonly keys: number;
  readonly readShare: number;
  /** The prefix of every key, so that separate invocations do not conflict. */
  readonly prefix: string;
};

export function planRuns(kind: Kind, options: PlanOptions): PlannedRun[] {
  const { clientsEach, ratePerSecond, prefix, keys, commands } = options;
  const value = "v".repeat(options.valueBytes);
  const run = (
    name: string,
    each: number,
    makeRequest: MakeRequest,
    prepare: PlannedRun["prepare"] = null,
  ): PlannedRun => ({
    name,
    clientsEach: each,
    ratePerSecond,
    makeRequest,
    prepare,
  });
  const several = (key: (n: number) => string) =>
    setCommands(
      Array.from({ length: commands }, (_, n) => key(n)),
      value,
    );
  const one = (key: string) => setCommands([key], value);
  const fresh: MakeRequest = (number, at) =>
    several((n) => `${prefix}/${at}/${number * commands + n}`);
  const hot =
    (percent: number): MakeRequest =>
    (number, at) =>
      one(Math.random() * 100 < percent ? `${prefix}/hot` : `${prefix}/${at}/${number}`);
  const mixed = (exponent: number): MakeRequest => {
    const key = zipfKeys(exponent, keys, Math.random);
    return () =>
      Math.random() < options.readShare
        ? read(`${prefix}/${key()}`, "linearizable")
        : one(`${prefix}/${key()}`);
  };
  const size = commands === 1 ? "" : `, ${commands} commands a request`;
  const label = (each: number) =>
    (ratePerSecond === null ? `${quantity(each, "client")} each` : `${ratePerSecond}/s each`) +
    size;
  switch (kind) {
    case "throughput":
      return clientsEach.map((each) => run(label(each), each, fresh));
    case "conflict":
    case "wan":
      if (options.zipf !== null) {
        const makeRequest = mixed(options.zipf);
        return clientsEach.map((each) =>
          run(`Zipf ${options.zipf}, ${label(each)}`, each, makeRequest),
        );
      }
      return clientsEach.flatMap((each) =>
        options.conflicts.map((percent) =>
          run(`${percent} % hot, ${label(each)}`, each, hot(percent)),
        ),
      );
    case "read": {
      const prepare = {
        count: keys,
        makeRequest: ((number: number) => one(`${prefix}/r${number}`)) satisfies MakeRequest,
      };
      const some = () => `${prefix}/r${Math.floor(Math.random() * keys)}`;
      return clientsEach.flatMap((each) =>
        ["linearizable", "optimistic", "local"].map((mode, i) =>
          run(`${mode}, ${label(each)}`, each, () => read(some(), mode), i === 0 ? prepare : null),
        ),
      );
    }
    case "growth": {
      const makeRequest: MakeRequest = () =>
        several(() => `${prefix}/g${Math.floor(Math.random() * keys)}`);
      return clientsEach.flatMap((each) =>
        Array.from({ length: 10 }, (_, i) =>
          run(`part ${i + 1} of 10, ${label(each)}`, each, makeRequest),
        ),
      );
    }
  }
}
