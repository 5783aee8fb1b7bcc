/** Writers that use only the HTTP API of the first release, and the state that they expect. */
import assert from "node:assert/strict";
import { type Api, bodyOf, longTimeout, type ProposalBody } from "../../support/api.ts";
import { until } from "../../support/wait.ts";

export type Entry = { readonly key: string; readonly value: string; readonly version: number };
type Writer = { readonly api: Api; readonly name: string; acknowledged: number };

export const PREFIX = "load/";
/** Every write also adds 1 to this key, which so reveals one that is lost or applied twice. */
const COUNTER = `${PREFIX}counter`;

/** Two writers at each datacenter create, overwrite and delete keys of their own. */
export function createLoad(apis: readonly Api[]) {
  const writers = [...apis, ...apis].map((api, nth) => ({ api, name: `${nth}`, acknowledged: 0 }));
  const states = new Map<string, { value: string | null; version: number }>();
  const acknowledged = () => writers.reduce((sum, writer) => sum + writer.acknowledged, 0);

  async function send({ api, name }: Writer, nth: number) {
    const key = `${PREFIX}${name}/${nth % 3 === 2 ? nth - 1 : nth}`;
    const value = nth % 15 === 2 ? null : `größer als ${nth}`;
    const commands = [
      { kind: "set", key, value },
      { kind: "add", key: COUNTER, delta: 1 },
      // Conflicts make instances wait for each other.
      ...(nth % 4 === 0 ? [{ kind: "set", key: "contended", value: name }] : []),
    ];
    const headers = { ...longTimeout.headers, "idempotency-key": `writer ${name}, write ${nth}` };
    const response = await api.propose(commands, { ...longTimeout, headers });
    return { key, value, version: bodyOf<ProposalBody>(response, 200).results[0].version };
  }

  async function writeNext(writer: Writer): Promise<void> {
    const { key, ...state } = await send(writer, writer.acknowledged);
    states.set(key, state);
    writer.acknowledged++;
  }

  const writeWhile = (goesOn: () => boolean) =>
    writers.map(async (writer) => {
      while (goesOn()) await writeNext(writer);
    });

  return {
    acknowledged,
    /** Including the deleted ones. */
    keys: (): string[] => [COUNTER, ...states.keys()],
    /** What a list of `PREFIX` must return while no write is in flight. */
    entries: (): Entry[] =>
      [...states]
        .flatMap(([key, { value, version }]) => (value === null ? [] : [{ key, value, version }]))
        .concat({ key: COUNTER, value: `${acknowledged()}`, version: acknowledged() })
        .sort((a, b) => (a.key < b.key ? -1 : 1)),

    async write(count: number): Promise<void> {
      const goal = acknowledged() + count;
      await Promise.all(writeWhile(() => acknowledged() < goal));
    },

    /** Calls `kill` after `count` writes, which leaves each writer with one of unknown outcome. */
    async interrupt(count: number, kill: () => Promise<void>): Promise<void> {
      const goal = acknowledged() + count;
      const running = writeWhile(() => true);
      await Promise.race([...running, until("the writers advance", () => acknowledged() >= goal)]);
      await Promise.all([kill(), Promise.allSettled(running)]);
    },

    /** Each writer repeats its last acknowledged write, and then the interrupted one. */
    async repeatLast(): Promise<void> {
      for (const writer of writers) {
        const { key, ...state } = await send(writer, writer.acknowledged - 1);
        assert.deepEqual(state, states.get(key), `the repeated write of ${key}`);
        await writeNext(writer);
      }
    },
  };
}
