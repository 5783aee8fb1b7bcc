/**
 * Lines that do something: who proposes, reads and recovers, what the network does, who dies, what
 * time it is.
 */

import { closeOldBuckets } from "../../proposals/idempotency/buckets.ts";
import { startLoops } from "../../proposals/loops.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { PeerReply } from "../../protocol/messages.ts";
import type { Key } from "../../protocol/types.ts";
import { whyNotConverged } from "../../sim/invariants/convergence.ts";
import type { Mirror } from "../../sim/invariants/ledger.ts";
import { violate } from "../../sim/world.ts";
import { createMemoryDisk } from "../../store/memory.ts";
import { copyMemoryDisk } from "../support/storage-copy.ts";
import { parseCommands } from "./commands.ts";
import { finish } from "./finish.ts";
import type { Filter, Message } from "./network.ts";
import type { Node } from "./node.ts";
import { differs, ScriptError } from "./script-error.ts";
import type { Form } from "./stage.ts";
import { type ClientRequest, formCluster, type Stage } from "./stage.ts";
import { normalSet, outcomeText, replyText, stateText } from "./words.ts";

const CLIENT_TIMEOUT_MS = 60_000;
const RUN_MESSAGES_MAX = 5_000;
/**
 * I19: virtual time within which everything is decided and executed everywhere once nothing fails
 * any more.
 */
const SETTLE_MS = 30_000;

/**
 * `1>3 preAccept x`: sender, receiver, kind, instance; `*` for any, the instance may be left out.
 */
const WAY = String.raw`(\*|\d+)>(\*|\d+) (\*|\w+)(?: (\S+))?`;
const form = (pattern: string): RegExp => new RegExp(`^${pattern}$`);

export const steps: readonly Form[] = [
  { pattern: form(String.raw`cluster (\d+)`), play: (stage, [n]) => formCluster(stage, Number(n)) },
  {
    pattern: form(String.raw`(\S+) = propose (\d+): (.*?)(?: key (\S+))?(?: within (\d+))?`),
    async play(stage, [name, datacenter, text, key, ms]) {
      proposeAt(stage, { name, datacenter, text, key, ms });
      await stage.rest();
    },
  },
  {
    pattern: form(String.raw`together (\d+): (.*)`),
    async play(stage, [datacenter, text]) {
      for (const part of (text as string).split(";")) {
        const [name, ...command] = words(part);
        proposeAt(stage, {
          name,
          datacenter,
          text: command.join(" "),
          key: undefined,
          ms: undefined,
        });
      }
      await stage.rest();
    },
  },
  {
    pattern: form(String.raw`(\S+) = read (\d+): (\S+)(?: within (\d+))?`),
    async play(stage, [name, datacenter, key, ms]) {
      const node = stage.node(Number(datacenter));
      call(
        stage,
        name as string,
        node,
        node.parts.reader.read(key as Key, "linearizable", timeoutOf(ms)).then(stateText),
      );
      await stage.rest();
    },
  },
  {
    pattern: form(String.raw`recover (\d+): (\S+)`),
    async play(stage, [datacenter, name]) {
      const { recoverer } = stage.node(Number(datacenter)).parts.recovery;
      const id = stage.names.idOf(name as string);
      void recoverer.recover(id);
      await stage.rest();
    },
  },
  {
    pattern: form(`(deliver|receive|repeat) ${WAY}(?: => (.*))?`),
    async play(stage, [verb, from, to, kind, name, expected]) {
      const filter = filterOf(stage, [from, to, kind, name]);
      for (const message of chosen(stage, filter, verb === "repeat" ? "any" : "sent")) {
        const reply =
          verb === "repeat"
            ? await stage.network.copy(message)
            : await stage.network.arrive(message);
        if (expected !== undefined) checkReply(stage, reply, expected);
        if (verb === "deliver" && reply !== null) await stage.network.comeBack(message);
      }
    },
  },
  {
    pattern: form(`return ${WAY}`),
    async play(stage, args) {
      for (const message of chosen(stage, filterOf(stage, args), "handled"))
        await stage.network.comeBack(message);
    },
  },
  {
    pattern: form(`lose (reply )?${WAY}`),
    play(stage, [reply, ...way]) {
      for (const message of chosen(
        stage,
        filterOf(stage, way),
        reply === undefined ? "sent" : "handled",
      ))
        stage.network.lose(message);
    },
  },
  {
    pattern: form(`block ${WAY}`),
    play: (stage, way) => stage.network.block(filterOf(stage, way)),
  },
  { pattern: form("unblock"), play: (stage) => stage.network.unblock() },
  {
    pattern: form(String.raw`run((?: (?!among)\S+)*?)(?: among ((?:\d+ ?)+))?`),
    play: (stage, [names, datacenters]) => run(stage, words(names), words(datacenters).map(Number)),
  },
  { pattern: form(String.raw`wait (\d+)`), play: (stage, [ms]) => stage.advance(Number(ms)) },
  {
    pattern: form(String.raw`crash ((?:\d+ ?)+)`),
    async play(stage, [datacenters]) {
      for (const datacenter of words(datacenters)) stage.node(Number(datacenter)).kill();
      await stage.rest();
    },
  },
  {
    pattern: form(String.raw`crash (\d+) (before|after) its next write`),
    play(stage, [datacenter, when]) {
      stage.node(Number(datacenter)).outcome = when === "before" ? "crashBefore" : "crashAfter";
    },
  },
  {
    pattern: form(String.raw`restart ((?:\d+ ?)+)`),
    async play(stage, [datacenters]) {
      for (const datacenter of words(datacenters)) await stage.restart(Number(datacenter));
      await syncAll(stage);
    },
  },
  {
    pattern: form(String.raw`switch server (\d+)`),
    async play(stage, [datacenter]) {
      await stage.switchServer(Number(datacenter));
      await syncAll(stage);
    },
  },
  {
    pattern: form(String.raw`progress ((?:\d+ ?)+)`),
    async play(stage, [datacenters]) {
      for (const datacenter of words(datacenters))
        await stage.node(Number(datacenter)).parts.advanceProgress();
    },
  },
  {
    pattern: form(String.raw`close hours (\d+): (\d+)`),
    async play(stage, [datacenter, count]) {
      const { ctx, parts } = stage.node(Number(datacenter));
      for (let hour = 0; hour < Number(count); hour++)
        await finish(stage, () => closeOldBuckets(ctx, parts));
    },
  },
  {
    pattern: form(String.raw`sync(?: ((?:\d+ ?)+))?`),
    play: (stage, [datacenters]) =>
      datacenters === undefined ? syncAll(stage) : stage.sync(words(datacenters).map(Number)),
  },
  { pattern: form("settle"), play: settle },
  {
    pattern: form(String.raw`clock (\d+) ([+-]\d+) h`),
    play: (stage, [datacenter, hours]) => turnClock(stage, Number(datacenter), Number(hours)),
  },
  {
    pattern: form(String.raw`(keep|put back|empty) storage (\d+)`),
    play: (stage, [what, datacenter]) => changeStorage(stage, what as "keep", Number(datacenter)),
  },
];

function syncAll(stage: Stage): Promise<void> {
  return stage.sync(stage.live().map(({ datacenter }) => datacenter.number));
}

export function words(text: string | undefined): string[] {
  return (text ?? "").split(/\s+/).filter(Boolean);
}

export function filterOf(
  stage: Stage,
  [from, to, kind, name]: readonly (string | undefined)[],
): Filter {
  const place = (text: string | undefined) => (text === "*" ? "*" : Number(text));
  return {
    from: place(from),
    to: place(to),
    kind: kind as string,
    id: name === undefined ? null : stage.names.idOf(name),
  };
}

/** One message, the oldest; all of them where sender or receiver is a star. */
function chosen(stage: Stage, filter: Filter, state: Message["state"] | "any"): Message[] {
  const { network } = stage;
  const states = state === "any" ? (["sent", "handled", "over"] as const) : [state];
  const found = states.flatMap((each) => network.matching(filter, each));
  if (found.length === 0)
    throw new ScriptError(
      `no such message. In flight:\n      ${network.describe("sent")}\n    handled, reply in flight:\n      ${network.describe("handled")}`,
    );
  return filter.from === "*" || filter.to === "*" ? found : found.slice(0, 1);
}

function checkReply(stage: Stage, reply: PeerReply | null, expected: string): void {
  const normal = (text: string) => text.replace(/\{.*\}/, normalSet);
  const got = reply === null ? "nothing" : replyText(stage.names, reply);
  if (normal(got) !== normal(expected)) throw differs("the response is another one", expected, got);
}

function timeoutOf(ms: string | undefined): number {
  return ms === undefined ? CLIENT_TIMEOUT_MS : Number(ms);
}

type Proposal = Readonly<Record<"name" | "datacenter" | "text" | "key" | "ms", string | undefined>>;

function proposeAt(stage: Stage, { name, datacenter, text, key, ms }: Proposal): void {
  const commands = parseCommands(text as string);
  stage.proposed.set(commands, name as string);
  const input = { commands, idempotencyKey: key ?? null, timeoutMs: timeoutOf(ms) };
  const node = stage.node(Number(datacenter));
  call(
    stage,
    name as string,
    node,
    node.parts.propose(input).then(({ outcome }) => outcomeText(outcome)),
  );
}

/** Records its outcome. */
export function call(stage: Stage, name: string, at: Node, promise: Promise<string>): void {
  if (stage.clients.has(name)) throw new ScriptError(`${name} is the name of something else`);
  const client: ClientRequest = { at, state: "waits", text: "" };
  stage.clients.set(name, client);
  promise.then(
    (text) => Object.assign(client, { state: "responded", text }),
    (error) => {
      if (!(error instanceof EpoxyError))
        violate(stage.world, "crash", `${name} got no response: ${(error as Error).stack}`);
      Object.assign(client, {
        state: "failed",
        text: (error as { code?: string }).code ?? String(error),
      });
    },
  );
}

/**
 * Everything on its way arrives, and what is sent because of it, until nothing is: all of it, or
 * about these instances among these replicas.
 */
async function run(
  { network, names }: Stage,
  about: readonly string[],
  datacenters: readonly number[],
): Promise<void> {
  const ids = about.map((name) => names.idOf(name));
  const isMeant = ({ from, to, request }: Message) =>
    (ids.length === 0 || ("id" in request && ids.includes(request.id))) &&
    (datacenters.length === 0 || (datacenters.includes(from) && datacenters.includes(to)));
  for (let count = 0; count < RUN_MESSAGES_MAX; count++) {
    const next = network.messages.find((message) => message.state === "sent" && isMeant(message));
    if (next === undefined) return;
    if ((await network.arrive(next)) !== null) await network.comeBack(next);
  }
  throw new ScriptError(`still going on after ${RUN_MESSAGES_MAX} messages`);
}

/**
 * No fault from here on, and every loop runs: all that is alive must come to one state (I19). Who
 * is down stays down.
 */
async function settle(stage: Stage): Promise<void> {
  const { network, world, observer } = stage;
  network.unblock();
  network.open();
  for (const { parts } of stage.live()) startLoops(parts, "all");
  const members = stage
    .live()
    .map(({ datacenter }) => observer.ledger.mirrors.get(datacenter.number) as Mirror);
  for (const startMs = world.schedule.nowMs(); ; ) {
    await stage.advance(250);
    const left = whyNotConverged(
      observer.ledger,
      members.filter(({ replica }) => replica !== null),
    );
    if (world.violation !== null || (left === null && noneWaits(stage))) return;
    if (world.schedule.nowMs() - startMs > SETTLE_MS)
      throw new ScriptError(left?.message ?? `clients still wait: ${describeClients(stage)}`);
  }
}

/** The client of a crashed replica gets no response. */
function noneWaits({ clients }: Stage): boolean {
  return [...clients.values()].every(({ at, state }) => state !== "waits" || !at.alive);
}

function describeClients({ clients }: Stage): string {
  return [...clients].map(([name, { state, text }]) => `${name} ${state} ${text}`).join("; ");
}

function turnClock(stage: Stage, datacenter: number, hours: number): void {
  stage.node(datacenter).datacenter.wallSkewMs += hours * 3_600_000;
}

const kept = new WeakMap<Stage, Map<number, ReturnType<typeof copyMemoryDisk>>>();

function changeStorage(stage: Stage, what: "keep" | "put back" | "empty", number: number): void {
  const datacenter = stage.datacenters.get(number);
  if (datacenter === undefined) throw new ScriptError(`there is no replica ${number}`);
  const copies = kept.get(stage) ?? new Map();
  kept.set(stage, copies);
  if (what === "keep") copies.set(number, copyMemoryDisk(datacenter.disk));
  // Storage that was rolled back contradicts what the observer has read, so the observer stops
  // here.
  else if (what === "empty") datacenter.disk = createMemoryDisk();
  else datacenter.disk = copies.get(number) ?? datacenter.disk;
}
