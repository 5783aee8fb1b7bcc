import { covers, maxFrontier, sameFrontier } from "./frontier.ts";
import type { Deps, Frontier, InstanceId } from "./types.ts";

export const NO_DEPS: Deps = { floor: [], explicit: [] };

/** The normal form of a floor and any ids: sorted, each id once, none at or below the floor. */
export function makeDeps(floor: Frontier, ids: readonly InstanceId[]): Deps {
  if (ids.length === 0) return { floor, explicit: ids };
  const above = [...new Set(ids)].filter((id) => !covers(floor, id)).sort((a, b) => a - b);
  return { floor, explicit: above };
}

/** Whether `deps` has `id`. The fast path, Validate and execution must all use this one test. */
export function hasDep(deps: Deps, id: InstanceId): boolean {
  return covers(deps.floor, id) || includesId(deps.explicit, id);
}

/** `ids` must ascend. */
export function includesId(ids: readonly InstanceId[], id: InstanceId): boolean {
  let low = 0;
  let high = ids.length - 1;
  while (low <= high) {
    const middle = (low + high) >> 1;
    const found = ids[middle] as InstanceId;
    if (found === id) return true;
    if (found < id) low = middle + 1;
    else high = middle - 1;
  }
  return false;
}

export function unionDeps(a: Deps, b: Deps): Deps {
  return makeDeps(maxFrontier([a.floor, b.floor]), [...a.explicit, ...b.explicit]);
}

/** Whether two sets are equal. Both must be in normal form. */
export function sameDeps(a: Deps, b: Deps): boolean {
  return (
    sameFrontier(a.floor, b.floor) &&
    a.explicit.length === b.explicit.length &&
    a.explicit.every((id, i) => id === b.explicit[i])
  );
}
