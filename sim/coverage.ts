/**
 * Coverage counters of a run: the faults injected, the writes at which processes crashed, and the
 * protocol rules that were applied.
 */
import { sameDeps } from "../protocol/deps.ts";
import type { PeerReply, PeerRequest } from "../protocol/messages.ts";
import type { Ballot, Deps, Epoch, InstanceId, RecordKind, Records } from "../protocol/types.ts";

/** The groups in report order, each with the events that a campaign is expected to reach. */
const GROUPS = {
  fault: [
    "crash",
    "crashAll",
    "one isolated",
    "halves",
    "one way",
    "one link",
    "bridge",
    "flapping",
    "clock",
    "hours pass",
    "pause",
    "frozen server",
    "slow store",
    "hanging store",
    "suspend",
    "blink",
    "datacenter lost",
  ],
  members: [
    "add",
    "remove",
    "replace",
    "learner",
    "turn",
    "swap",
    "newer format",
    "lost meanwhile",
    "lost while frozen",
  ],
  outage: [
    "limited capacity",
    "a survivor is away at the return",
    "Commit deleted by a resync",
    "epoch ended",
    "outlasts the bound",
    "it crashes during the resync",
    "it is partitioned during the resync",
    "a peer crashes during the resync",
    "a peer is partitioned during the resync",
  ],
  message: [
    "lost",
    "reply lost",
    "twice",
    "late",
    "nobody there",
    "over a limited link",
    "abandoned on a limited link",
  ],
  store: [
    "requestLost",
    "replyLost",
    "unreachable",
    "doubtNotDone",
    "doubtDone",
    "crashBefore",
    "crashAfter",
  ],
  "died after": [
    "initial",
    "preaccepted",
    "accepted",
    "committed",
    "executed",
    "replica",
    "chain",
    "close",
    "progress",
    "slots",
    "value",
  ],
  commit: ["fast", "slow", "nop"],
  "short commit": ["acknowledged", "payload missing"],
  rule: ["a", "b", "c or e", "d", "f", "g or h", "i", "j Nop", "j command", "k", "l", "24a"],
  /** Rounds of Validate. With three voters, rule k takes the place of most of them. */
  validate: ["4 voters", "5 voters"],
  hedge: ["recovery", "fetch"],
  build: [],
  snapshot: [
    "page",
    "partial page",
    "changes",
    "partial changes",
    "record lost",
    "record lost without a digest",
    "restarted",
  ],
  payload: ["of one request", "of several", "with an idempotency key"],
  "idempotency key": [
    "retried",
    "several instances",
    "lapsed",
    "record",
    "record dropped",
    "names its hour",
    "hour over",
  ],
  tombstone: ["day", "purged"],
  change: ["expired"],
  backup: ["taken at rest", "taken while keys changed", "restored", "restored with a floor"],
  lease: ["granted", "renewed", "lost", "died", "ended by its holder", "lock taken"],
  "bounded read": [
    "key local",
    "key linearizable",
    "list local",
    "list linearizable",
    "refused",
    "history checked",
  ],
  /** Linearizable reads and lists at a learner. */
  learner: [
    "served at rest",
    "served during its promotion",
    "served during its removal",
    "refused during its removal",
    "refused during a resync",
    "served after a resync",
    "sent to a voter",
    "bounded read from its store",
  ],
  /** What the members of sim/learners.ts went through in runs that ended with equal digests. */
  edge: [
    "2 learners",
    "3 learners",
    "4 learners",
    "partition between learners",
    "converged behind a firewall",
    "revived after a purge",
    "revived after a truncation",
    "promoted after a purge",
    "promoted after a truncation",
    "removed after a purge",
    "removed after a truncation",
    "demoted voter returned after a purge",
    "demoted voter returned after a truncation",
  ],
  /** Of the requests that I26 checks. */
  "round trips": ["1", "2", "3"],
  reply: [
    "nack",
    "frozen",
    "staleEpoch",
    "notVoting",
    "committed",
    "settled",
    "refused",
    "closeNack",
  ],
} as const;
type Group = keyof typeof GROUPS;
type Counts = ReadonlyMap<string, number>;

export type Coverage = {
  count(group: Group, what: string): void;
  counts(): Counts;
  request(request: PeerRequest, votersIn: (epoch: Epoch) => number): void;
  reply(request: PeerRequest, reply: PeerReply): void;
  /** A record was written to storage. */
  wrote<K extends RecordKind>(datacenter: number, kind: K, record: Records[K] | null): void;
  /** The process will crash after the next write to this datacenter's storage. */
  lastWrite(datacenter: number): void;
  died(datacenter: number): void;
};

type Accept = Extract<PeerRequest, { kind: "accept" }>;
/** What is known of one ballot of one recovery. */
type Round = {
  foundCommitted: boolean;
  foundAccepted: boolean;
  validated: boolean;
  proposed: boolean;
};

export function createCoverage(): Coverage {
  const counts = new Map<string, number>();
  const written = new Map<number, Set<string>>();

  const count = (group: Group, what: string) => {
    const name = `${group}: ${what}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
  };
  return {
    count,
    counts: () => counts,
    ...createMessageCoverage(count),
    wrote(datacenter, kind, record) {
      if (kind === "idempotency")
        count("idempotency key", record === null ? "record dropped" : "record");
      const what = written.get(datacenter);
      if (what === undefined || record === null) return;
      if (kind !== "instance") what.add(kind);
      else {
        const { phase, executed } = record as Records["instance"];
        what.add(executed ? "executed" : phase);
      }
    },
    lastWrite: (datacenter) => void written.set(datacenter, new Set()),
    died(datacenter) {
      for (const what of written.get(datacenter) ?? []) count("died after", what);
      written.delete(datacenter);
    },
  };
}

/** Counts what the messages between replicas show, above all the rules of recovery. */
function createMessageCoverage(count: Coverage["count"]): Pick<Coverage, "request" | "reply"> {
  const rounds = new Map<string, Round>();
  const waiting = new Set<InstanceId>();
  /** D0 of each instance. */
  const initialDeps = new Map<InstanceId, Deps>();
  /** The instances for which an Accept has been sent. Rule b can apply only to these. */
  const offered = new Set<InstanceId>();

  const roundOf = (id: InstanceId, { epoch, counter, replica }: Ballot): Round => {
    const name = `${id}@${epoch}.${counter}.${replica}`;
    const round = rounds.get(name) ?? {
      foundCommitted: false,
      foundAccepted: false,
      validated: false,
      proposed: false,
    };
    rounds.set(name, round);
    return round;
  };
  /**
   * Infers the recovery rule from the proposed value and the earlier messages. The coordinator's
   * reply to itself is no message.
   */
  const ruleOf = ({ id, value, deps }: Accept, { validated, foundAccepted }: Round): string => {
    const hasOtherDeps = !sameDeps(deps, initialDeps.get(id) ?? deps);
    if (validated && value === "nop") return waiting.has(id) ? "j Nop" : "g or h";
    if (validated && hasOtherDeps) return "l after Validate";
    if (validated) return waiting.has(id) ? "j command" : "f";
    if (foundAccepted) return "b";
    if (value === "nop") return "c or e";
    if (offered.has(id) || !initialDeps.has(id)) return "b or k or l";
    return hasOtherDeps ? "l" : "k";
  };
  const propose = (accept: Accept) => {
    const round = accept.ballot.counter > 0 ? roundOf(accept.id, accept.ballot) : null;
    if (round?.proposed === false) {
      round.proposed = true;
      count("rule", ruleOf(accept, round));
    }
    offered.add(accept.id);
  };
  return {
    request(request, votersIn) {
      if (request.kind === "preAccept" && !initialDeps.has(request.id)) {
        initialDeps.set(request.id, request.deps);
        const { entries } = request.payload;
        const requests = entries.filter(({ commands }) => commands[0]?.kind !== "above");
        count("payload", requests.length > 1 ? "of several" : "of one request");
        if (entries.some(({ idempotency }) => idempotency !== null))
          count("payload", "with an idempotency key");
      } else if (request.kind === "accept") propose(request);
      else if (request.kind === "validate") {
        const round = roundOf(request.id, request.ballot);
        if (round.validated) return;
        count("rule", "d");
        count("validate", `${votersIn(request.epoch)} voters`);
        round.validated = true;
      } else if (request.kind === "waiting" && !waiting.has(request.id)) {
        waiting.add(request.id);
        count("rule", "i");
      }
    },
    reply(request, reply) {
      if ((GROUPS.reply as readonly string[]).includes(reply.kind)) count("reply", reply.kind);
      if (reply.kind === "snapshotRecords")
        count("snapshot", reply.cursor === null ? "page" : "partial page");
      if (reply.kind === "snapshotChangesOk" && reply.changes.length > 0)
        count("snapshot", reply.executed === null ? "partial changes" : "changes");
      if (request.kind === "shortCommit" && reply.kind === "ok")
        count("short commit", "acknowledged");
      if (reply.kind === "payloadMissing") count("short commit", "payload missing");
      if (request.kind !== "recover") return;
      if (reply.kind === "committed") {
        const round = roundOf(request.id, request.ballot);
        if (!round.foundCommitted) count("rule", "a");
        round.foundCommitted = true;
      }
      if (reply.kind === "recoverOk" && reply.phase === "accepted")
        roundOf(reply.id, reply.ballot).foundAccepted = true;
    },
  };
}

export function addCounts(total: Map<string, number>, counts: Counts): void {
  for (const [name, times] of counts) total.set(name, (total.get(name) ?? 0) + times);
}

/**
 * The events that nearly every run should reach. A total would hide that a few runs have all of
 * them.
 */
const PER_RUN = ["rule: 24a", "short commit: acknowledged", "short commit: payload missing"];

/** Those events of `PER_RUN` that this run reached, and "all of these" if none is missing. */
export function reachedInRun(counts: Counts): readonly string[] {
  const reached = PER_RUN.filter((name) => counts.has(name));
  return reached.length === PER_RUN.length ? [...reached, "all of these"] : reached;
}

/**
 * The events that a long campaign must reach but did not. Each needs several faults to coincide, so
 * a change of timing could end it unnoticed.
 */
export function missingRequired(total: Counts): readonly string[] {
  return GROUPS.edge.map((name) => `edge: ${name}`).filter((name) => !total.has(name));
}

/** The counts that show how instances were recovered, for the reports of the other campaigns. */
export function recoveryCounts(counts: Counts): Counts {
  return new Map([...counts].filter(([name]) => /^(?:rule|validate|hedge): /.test(name)));
}

/** One line per group, followed by the events that were never reached. */
export function formatCoverage(total: Counts): string {
  const lines = Object.entries(GROUPS).map(([group, expected]) => {
    const others = [...total.keys()]
      .filter((name) => name.startsWith(`${group}: `))
      .map((name) => name.slice(group.length + 2));
    const names = [
      ...new Set<string>([
        ...expected,
        ...others.sort((a, b) => a.localeCompare(b, "en", { numeric: true })),
      ]),
    ];
    return `  ${group}: ${names.map((name) => `${name} ${total.get(`${group}: ${name}`) ?? 0}`).join(", ")}`;
  });
  const never = Object.entries(GROUPS).flatMap(([group, expected]) =>
    expected.map((name) => `${group}: ${name}`).filter((name) => !total.has(name)),
  );
  return [
    "cover:",
    ...lines,
    never.length === 0 ? "  nothing of these is missing" : `  never: ${never.join("; ")}`,
  ].join("\n");
}
