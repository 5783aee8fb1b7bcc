/**
 * Finds collections that keep growing, wherever they are: also in closures. It counts entries,
 * which unlike bytes is exact.
 */
import { Session } from "node:inspector/promises";
import { inspect, types } from "node:util";

type Collection = Map<unknown, unknown> | Set<unknown> | unknown[];

export function createCensus() {
  const sizes = new WeakMap<Collection, readonly number[]>();
  return {
    /**
     * Records the size of every live Map, Set and array.
     * @param exempt collections that may grow, such as the simulated storage
     * @returns a description of each one that has grown in each of the last `times` intervals
     */
    async take(exempt: ReadonlySet<unknown>, times: number): Promise<string[]> {
      const growing: string[] = [];
      for (const collection of await liveCollections()) {
        const history = [
          ...(sizes.get(collection) ?? []),
          Array.isArray(collection) ? collection.length : collection.size,
        ].slice(-times - 1);
        // Recording is what takes the time, and a leak is not empty.
        if (history.at(-1) === 0) continue;
        sizes.set(collection, history);
        if (
          history.length <= times ||
          exempt.has(collection) ||
          history.some((size, i) => i > 0 && size <= (history[i - 1] as number))
        )
          continue;
        growing.push(
          `${history.join(" < ")} entries, such as ${inspect([...collection].slice(-2), { depth: 2, breakLength: Infinity }).slice(0, 300)}`,
        );
      }
      return growing;
    },
  };
}

/** The collections that are reachable from these objects through properties and entries. */
export function collectionsBelow(roots: readonly object[]): Set<unknown> {
  const found = new Set<unknown>(roots);
  for (const one of found) {
    if (ArrayBuffer.isView(one)) continue;
    const inner =
      one instanceof Map || one instanceof Set ? one.values() : Object.values(one as object);
    for (const value of inner) if (typeof value === "object" && value !== null) found.add(value);
  }
  return found;
}

/** The inspector collects garbage before it looks. */
async function liveCollections(): Promise<Collection[]> {
  const session = new Session();
  const handover = Symbol.for("epoxy.census");
  const found: Collection[][] = [];
  Reflect.set(globalThis, handover, found);
  session.connect();
  try {
    for (const type of ["Map", "Set", "Array"]) {
      const { result } = await session.post("Runtime.evaluate", {
        expression: `${type}.prototype`,
      });
      const { objects } = await session.post("Runtime.queryObjects", {
        prototypeObjectId: result.objectId as string,
      });
      const functionDeclaration = `function () { globalThis[Symbol.for("epoxy.census")].push(this); }`;
      await session.post("Runtime.callFunctionOn", {
        objectId: objects.objectId,
        functionDeclaration,
      });
    }
  } finally {
    session.disconnect();
    Reflect.deleteProperty(globalThis, handover);
  }
  // Prototypes of subclasses are found too, and have no size.
  return found.flat(1).filter((one) => Array.isArray(one) || types.isMap(one) || types.isSet(one));
}
