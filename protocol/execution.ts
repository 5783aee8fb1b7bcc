/**
 * Plans which committed instances may be executed now, and in which order, and executes them
 * (PROPOSAL 53 to 55). A dependency on an instance of an earlier epoch is dropped. If K has the
 * instance, it was executed before the next epoch began here. If K lacks it, it is a Nop
 * (RECONFIGURE R4, R7).
 */
import { assert } from "./assert.ts";
import { chainOf, linkOf, progressOf } from "./chain.ts";
import { includesId, NO_DEPS } from "./deps.ts";
import { covers, frontierSlot, frontierWithin, maxFrontier } from "./frontier.ts";
import { instanceId, instanceName, ownerOf, slotOf } from "./ids.ts";
import { getInstance, putInstance } from "./instance.ts";
import type { Limits } from "./limits.ts";
import { overlay } from "./overlay.ts";
import { inSettled } from "./settled.ts";
import { applyEntries } from "./state-machine.ts";
import type {
  ChainLink,
  Change,
  EntryOutcome,
  Epoch,
  Frontier,
  InstanceId,
  InstanceRecord,
  Progress,
  ReplicaId,
  Settled,
  Slot,
  Step,
  Value,
  View,
} from "./types.ts";
import { earlierFirst } from "./value.ts";

/**
 * The most blockers that a plan names, and the most instances that it visits after it has found
 * one. The plan is made again when the blocker is gone.
 */
const BLOCKERS_MAX = 8;
const BLOCKED_VISIT_MAX = 64;
export type ExecutionPlan =
  /**
   * Each component depends only on itself and on those before it. The caller executes all of them,
   * then plans the root again.
   */
  | { readonly kind: "ready"; readonly components: readonly (readonly InstanceId[])[] }
  /**
   * The root depends on the instances in `on`, which are not committed here. `on` is empty while
   * this replica has not activated the instance's epoch. `waiting` has the root and the other
   * instances that were found to depend on the last one of `on`.
   */
  | {
      readonly kind: "blocked";
      readonly on: readonly InstanceId[];
      readonly waiting: readonly InstanceId[];
    }
  | { readonly kind: "done" };

export type PlanOptions = {
  /** Whether this process remembers that the instance is executed here. False is always safe. */
  readonly executedHint: (id: InstanceId) => boolean;
  /**
   * This process remembers that everything up to here is executed. It is ahead of the durable
   * prefix. Empty is always safe.
   */
  readonly executedFrontier?: Frontier;
  /**
   * The instance that this one was last found to wait for. If that one is still not committed, the
   * plan stops there. None is always safe.
   */
  readonly waitsFor?: (id: InstanceId) => InstanceId | undefined;
  /**
   * Whether a reachable peer has executed the instance, so that it will be fetched. False is always
   * safe.
   */
  readonly isExecutedByPeer?: (id: InstanceId) => boolean;
  /**
   * After this many instances the plan ends with the component that it completes next, so that one
   * plan stays small.
   */
  readonly visitMax: number;
};

/** The state of one search. */
type Graph = {
  readonly view: View;
  readonly options: PlanOptions;
  readonly progress: Progress;
  readonly epoch: number;
  readonly links: readonly ChainLink[];
  readonly nodes: Map<InstanceId, Node>;
  /**
   * For each column, the slot up to which everything is executed. Floors are walked above it only.
   */
  readonly passed: Frontier;
  /** For each `EPOCH.COLUMN`, the slot up to which floors of that epoch's instances were walked. */
  readonly entered: Map<string, number>;
};

type Node = {
  readonly id: InstanceId;
  readonly epoch: Epoch;
  readonly value: Value | null;
  /** The ids that its floor adds. They are walked before the explicit ones. */
  readonly floors: Iterator<InstanceId, void, undefined>;
  readonly explicit: readonly InstanceId[];
  /** How many ids of `explicit` were walked; -1 while the floor is walked. */
  walked: number;
  /** Whether a dependency on this id counts. One on another epoch's instance does not. */
  readonly counts: (other: InstanceId) => boolean;
  readonly index: number;
  low: number;
  /** Its component is complete. */
  done: boolean;
};

/** Plans the execution of `root` and of everything that it depends on. */
export function planExecution(view: View, root: InstanceId, options: PlanOptions): ExecutionPlan {
  const progress = progressOf(view);
  const epoch = view.get("replica", "")?.epoch ?? 0;
  const links = chainOf(view);
  if (isExecuted({ view, options, progress }, root)) return { kind: "done" };
  const passed = maxFrontier([
    progress.globalFloor,
    progress.executed,
    options.executedFrontier ?? [],
  ]);
  // Most instances conflict with none, and their floor is executed. They need no search.
  const record = committed({ view }, root);
  const isFree =
    record !== null &&
    record.deps.explicit.length === 0 &&
    frontierWithin(record.deps.floor, passed);
  if (isFree && record.epoch <= epoch) return { kind: "ready", components: [[root]] };
  const graph: Graph = {
    view,
    options,
    progress,
    epoch,
    links,
    nodes: new Map(),
    passed,
    entered: new Map(),
  };
  const blocker = record === null || record.epoch > epoch ? null : distantBlocker(graph, record);
  return blocker === null ? walk(graph, root) : { kind: "blocked", on: [blocker], waiting: [root] };
}

/**
 * The top of a floor that is far above execution if that instance is missing, or else the missing
 * one that it waits for (PROPOSAL 52a).
 */
function distantBlocker(
  graph: Graph,
  { id, epoch, value, deps }: InstanceRecord,
): InstanceId | null {
  if (value === "nop") return null;
  for (const [replica, slot] of deps.floor) {
    if (slot - frontierSlot(graph.passed, replica) <= BLOCKED_VISIT_MAX) continue;
    const top = instanceId(replica, slot);
    if (!countsFor(graph, id, epoch)(top) || isExecuted(graph, top)) continue;
    const blocker = committed(graph, top) === null ? top : graph.options.waitsFor?.(top);
    if (blocker === undefined || graph.options.isExecutedByPeer?.(blocker) !== true) continue;
    if (!isExecuted(graph, blocker) && committed(graph, blocker) === null) return blocker;
  }
  return null;
}

function isExecuted(
  { view, options, progress }: Pick<Graph, "view" | "options" | "progress">,
  id: InstanceId,
): boolean {
  if (covers(progress.executed, id) || covers(progress.globalFloor, id) || options.executedHint(id))
    return true;
  return getInstance(view, id)?.executed ?? false;
}

function committed({ view }: Pick<Graph, "view">, id: InstanceId): InstanceRecord | null {
  const record = getInstance(view, id);
  return record?.phase === "committed" ? record : null;
}

/** Tarjan's algorithm with its own stack: chains of dependencies are longer than the call stack. */
function walk(graph: Graph, root: InstanceId): ExecutionPlan {
  const { nodes, options } = graph;
  const components: InstanceId[][] = [];
  const blockers = new Set<InstanceId>();
  const path: Node[] = [];
  const open: Node[] = [];
  let waits = false;
  let isKnown = false;
  let waiting: InstanceId[] = [];

  const blockOn = (blocker: InstanceId): void => {
    // Every instance on the path waits for this blocker, so it becomes the last one, even if it was
    // found before.
    blockers.delete(blocker);
    blockers.add(blocker);
    waiting = path.map(({ id }) => id);
  };
  const enter = (to: InstanceId): void => {
    const record = committed(graph, to);
    const blocker = options.waitsFor?.(to);
    if (record === null) blockOn(to);
    else if (blocker !== undefined && committed(graph, blocker) === null) {
      blockOn(blocker);
      isKnown = true;
    } else if (record.epoch > graph.epoch) waits = true;
    else {
      const node = makeNode(graph, record);
      nodes.set(to, node);
      path.push(node);
      open.push(node);
    }
  };

  enter(root);
  for (let node = path.at(-1); node !== undefined; node = path.at(-1)) {
    const blocked = waits || blockers.size > 0;
    if (isKnown || blockers.size >= BLOCKERS_MAX || (blocked && nodes.size >= BLOCKED_VISIT_MAX))
      break;
    const to = nextEdge(node);
    if (to !== null) {
      const seen = nodes.get(to);
      if (seen === undefined ? blockers.has(to) || isExecuted(graph, to) : seen.done) continue;
      const isFloor = node.walked < 0;
      if (!isFloor && runsAfter(graph, to, node)) continue;
      if (seen === undefined) enter(to);
      else node.low = Math.min(node.low, seen.index);
      continue;
    }
    path.pop();
    if (node.low < node.index) {
      const parent = path.at(-1) as Node;
      parent.low = Math.min(parent.low, node.low);
      continue;
    }
    components.push(closeComponent(open, node));
    if (!blocked && nodes.size >= options.visitMax) break;
  }
  return waits || blockers.size > 0
    ? { kind: "blocked", on: [...blockers], waiting }
    : { kind: "ready", components };
}

/**
 * Whether the dependency of `node` on `id` is void (PROPOSAL 53a): each depends on the other, and
 * `id` is the later one. If `id` is not committed, the deps that its owner chose decide, since `id`
 * will be committed with them, or as a Nop.
 */
function runsAfter({ view }: Graph, id: InstanceId, node: Node): boolean {
  const record = getInstance(view, id);
  if (record === null || record.epoch !== node.epoch) return false;
  const isCommitted = record.phase === "committed";
  const payload = isCommitted ? record.value : record.initPayload;
  const deps = isCommitted ? record.deps : record.initDeps;
  if (payload === null || payload === "nop" || deps === null) return false;
  return earlierFirst(node, { id, value: payload }) < 0 && includesId(deps.explicit, node.id);
}

function makeNode(graph: Graph, { id, epoch, value, deps }: InstanceRecord): Node {
  const index = graph.nodes.size;
  // A Nop waits for nothing.
  const { floor, explicit } = value === "nop" ? NO_DEPS : deps;
  const counts = countsFor(graph, id, epoch);
  return {
    id,
    epoch,
    value,
    floors: floorsOf(graph, epoch, floor, counts),
    explicit,
    walked: -1,
    counts,
    index,
    low: index,
    done: false,
  };
}

/**
 * The next instance that this one depends on. A plain loop, because a search spends most of its
 * time here.
 */
function nextEdge(node: Node): InstanceId | null {
  if (node.walked < 0) {
    const next = node.floors.next();
    if (next.done !== true) return next.value;
    node.walked = 0;
  }
  while (node.walked < node.explicit.length) {
    const to = node.explicit[node.walked++] as InstanceId;
    if (node.counts(to)) return to;
  }
  return null;
}

function countsFor(graph: Graph, id: InstanceId, epoch: Epoch): Node["counts"] {
  const closed = linkOf(graph.links, epoch + 1)?.settled ?? null;
  const before = linkOf(graph.links, epoch)?.settled ?? null;
  return (other) =>
    other !== id &&
    (closed === null || inSettled(closed, other)) &&
    (before === null || !inSettled(before, other));
}

function* floorsOf(
  graph: Graph,
  epoch: Epoch,
  floor: Frontier,
  counts: Node["counts"],
): Generator<InstanceId, void, undefined> {
  for (const [replica, top] of floor) {
    if (top > frontierSlot(graph.passed, replica))
      yield* floorColumn(graph, { epoch, replica, top, counts });
  }
}

type FloorColumn = {
  readonly epoch: number;
  readonly replica: ReplicaId;
  readonly top: Slot;
  readonly counts: (id: InstanceId) => boolean;
};

/**
 * Yields the instances below a floor in one column. One search reaches each slot by a floor only
 * once (decision 0006). A slot that was reached before is in a completed component: an instance
 * that the owner executed before this one existed cannot depend on this one, unless a wrong peer
 * says so. So the cost of a search is the number of instances that it visits, however long the
 * floors are.
 */
function* floorColumn(
  graph: Graph,
  { epoch, replica, top, counts }: FloorColumn,
): Generator<InstanceId, void, undefined> {
  const { passed, entered } = graph;
  const column = `${epoch}.${replica}`;
  const from = frontierSlot(passed, replica);
  const closed = linkOf(graph.links, epoch + 1)?.settled ?? null;
  for (;;) {
    const slot = nextSlot(closed, replica, Math.max(from, entered.get(column) ?? 0));
    if (slot > top) return;
    entered.set(column, slot);
    const to = instanceId(replica, slot as Slot);
    if (counts(to)) yield to;
  }
}

/**
 * The next slot to look at. In a closed epoch only ids of K count, since a wrong peer may have
 * named a floor that no column ever reaches.
 */
function nextSlot(closed: Settled | null, replica: ReplicaId, after: number): number {
  if (closed === null || after < frontierSlot(closed.frontier, replica)) return after + 1;
  const next = closed.listed.find((id) => id > instanceId(replica, after as Slot));
  return next === undefined || ownerOf(next) !== replica ? Number.POSITIVE_INFINITY : slotOf(next);
}

/** Takes the component of `node` off the stack, in its order of execution: (seq, id). */
function closeComponent(open: Node[], node: Node): InstanceId[] {
  const members = open.splice(open.lastIndexOf(node));
  for (const member of members) member.done = true;
  return members.sort(earlierFirst).map((member) => member.id);
}

export type ExecutedInstance = {
  readonly id: InstanceId;
  readonly outcomes: readonly EntryOutcome[];
};
export type ExecutionStep = Step<{ readonly executed: readonly ExecutedInstance[] }> & {
  readonly changes: readonly Change[];
};

/**
 * Executes components in the order of the plan. Each component must be executed in one transaction.
 * If it were interrupted, the rest of it would get another order.
 */
export function executeComponents(
  view: View,
  components: readonly (readonly InstanceId[])[],
  limits: Limits,
): ExecutionStep {
  const state = overlay(view);
  const self = view.get("replica", "")?.self ?? null;
  const executed: ExecutedInstance[] = [];
  const changes: Change[] = [];
  const execute = (id: InstanceId): void => {
    const record = getInstance(state, id);
    assert(
      record !== null && record.phase === "committed",
      `${instanceName(id)} is executed before it is committed`,
    );
    assert(!record.executed, `${instanceName(id)} is executed twice`);
    const from = state.writes.length;
    const outcomes = applyEntries(
      state,
      id,
      record.value === null || record.value === "nop" ? [] : record.value.entries,
      limits,
    );
    changes.push({ instance: id, writes: state.writes.slice(from) });
    const own = ownerOf(id) === self;
    state.put(
      putInstance({ ...record, executed: true, outcomes: own ? outcomes : record.outcomes }),
    );
    executed.push({ id, outcomes });
  };
  for (const component of components) for (const id of component) execute(id);
  return { reply: { executed }, writes: state.writes, changes };
}
