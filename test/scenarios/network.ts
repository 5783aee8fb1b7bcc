/** Every message between the replicas, held until the script says what becomes of it. */

import { requestHeader } from "../../proposals/core/identity.ts";
import { handleEnvelope } from "../../proposals/peer-handler.ts";
import { type PeerResponse, type Peers, PeerUnreachable } from "../../proposals/ports.ts";
import type { PeerReply, PeerRequest, RequestEnvelope } from "../../protocol/messages.ts";
import type { InstanceId, ReplicaId } from "../../protocol/types.ts";
import type { Observer } from "../../sim/invariants/observer.ts";
import { short } from "../../sim/trace.ts";
import { violate, type World } from "../../sim/world.ts";
import type { Names } from "./names.ts";
import type { Node } from "./node.ts";
import { ScriptError } from "./script-error.ts";
import { replyText, requestText } from "./words.ts";

/**
 * `sent`: the request is in flight. `handled`: the response is in flight. `over`: neither will
 * arrive any more.
 */
export type Message = {
  readonly from: number;
  readonly to: number;
  readonly request: PeerRequest;
  readonly envelope: RequestEnvelope;
  state: "sent" | "handled" | "over";
  response: PeerResponse | null;
  readonly succeed: (response: PeerResponse) => void;
};

/** Which messages: "*" for any. `id`: those about one instance; null for all. */
export type Filter = {
  readonly from: number | "*";
  readonly to: number | "*";
  readonly kind: string;
  readonly id: InstanceId | null;
};

export type Network = {
  peers(node: () => Node): Peers;
  readonly messages: readonly Message[];
  matching(filter: Filter, state: Message["state"]): Message[];
  /**
   * Delivers the request, and leaves the response in flight. null: the receiver is down, or crashed
   * on it.
   */
  arrive(message: Message): Promise<PeerReply | null>;
  /** Delivers the response. */
  comeBack(message: Message): Promise<void>;
  lose(message: Message): void;
  /** Delivers a duplicate, whose response is dropped. */
  copy(message: Message): Promise<PeerReply | null>;
  /** Whatever is sent and matches is lost, from now on. */
  block(filter: Filter): void;
  unblock(): void;
  /**
   * From now on everything arrives by itself, a virtual millisecond each way, unless it is blocked.
   */
  open(): void;
  describe(state: Message["state"]): string;
};

/** What has just happened to a message. `lost` also applies to its response. */
export type MessageEvent = {
  readonly what: "sent" | "arrived" | "answered" | "lost";
  readonly message: Message;
  readonly reply: PeerReply | null;
};

export type NetworkDeps = {
  readonly watch: (event: MessageEvent) => void;
  readonly world: World;
  readonly observer: Observer;
  readonly names: Names;
  readonly node: (datacenter: number) => Node | null;
  readonly siteAt: (url: string) => number;
  /** Everything that can happen without a message or a timer has happened. */
  readonly rest: () => Promise<void>;
};

export function createNetwork(deps: NetworkDeps): Network {
  const { world, observer, names, rest, watch } = deps;
  const messages: Message[] = [];
  let blocks: Filter[] = [];
  let isOpen = false;

  function send(
    from: Node,
    url: string,
    to: ReplicaId | 0,
    request: PeerRequest,
    options: Parameters<Peers["request"]>[2],
  ) {
    return new Promise<PeerResponse>((resolve, reject) => {
      const { idleTimeoutMs: timeoutMs = options.timeoutMs, signal } = options;
      if (!from.alive) return;
      if (signal?.aborted === true)
        return reject(new PeerUnreachable("aborted before it was sent"));
      const fail = (why: string) => {
        world.schedule.cancel(timer);
        signal?.removeEventListener("abort", giveUp);
        if (from.alive) reject(new PeerUnreachable(why));
      };
      const giveUp = () => fail("aborted");
      const timer = world.schedule.after(timeoutMs, () => fail(`no reply within ${timeoutMs} ms`));
      signal?.addEventListener("abort", giveUp);
      observer.onRequest(from, request);
      const message: Message = {
        from: from.datacenter.number,
        to: deps.siteAt(url),
        request,
        envelope: { header: requestHeader(from.ctx, to), requests: [request] },
        state: "sent",
        response: null,
        succeed(response) {
          watch({ what: "answered", message, reply: response.reply });
          world.schedule.cancel(timer);
          signal?.removeEventListener("abort", giveUp);
          if (from.alive) resolve(response);
        },
      };
      if (blocks.some((filter) => matches(filter, message))) message.state = "over";
      else {
        messages.push(message);
        watch({ what: "sent", message, reply: null });
      }
      if (isOpen && message.state === "sent") goByItself(message);
    });
  }
  function goByItself(message: Message): void {
    world.schedule.after(1, () => {
      if (message.state !== "sent") return;
      message.state = "over";
      void handle(message).then((response) => {
        if (response !== null) world.schedule.after(1, () => message.succeed(response));
      });
    });
  }
  async function handle(message: Message): Promise<PeerResponse | null> {
    const node = deps.node(message.to);
    if (node === null) return null;
    try {
      const { header, replies } = await handleEnvelope(node.ctx, node.parts, message.envelope);
      const [reply] = replies;
      if (!node.alive || reply === undefined) return null;
      watch({ what: "arrived", message, reply });
      observer.onReply(node, message.request, reply);
      say(message, `replies ${replyText(names, reply)}`);
      return { header, reply };
    } catch (error) {
      violate(
        world,
        "crash",
        `${message.to} could not handle ${short(message.request)}: ${error instanceof Error ? error.stack : error}`,
      );
      return null;
    }
  }
  /**
   * Its replica may crash on it and never respond, so the response is collected once everything has
   * settled.
   */
  async function handled(message: Message): Promise<PeerResponse | null> {
    let reply: PeerResponse | null = null;
    void handle(message).then((given) => {
      reply = given;
    });
    await rest();
    return reply;
  }
  const say = (message: Message, what: string) =>
    world.trace.line(
      [],
      () => `  ${message.from}>${message.to} ${requestText(names, message.request)}: ${what}`,
    );

  return {
    peers(node) {
      let addresses: ReadonlyMap<ReplicaId, string> = new Map();
      return {
        async request(to, request, options) {
          const url = addresses.get(to);
          if (url === undefined) throw new PeerUnreachable(`replica ${to} has no known address`);
          return send(node(), url, to, request, options);
        },
        requestUrl: (url, to, request, options) => send(node(), url, to, request, options),
        setAddresses(next) {
          addresses = new Map(next);
        },
      };
    },
    messages,
    matching: (filter, state) =>
      messages.filter((message) => message.state === state && matches(filter, message)),
    async arrive(message) {
      message.state = "over";
      const response = await handled(message);
      if (response === null) return null;
      message.state = "handled";
      message.response = response;
      return response.reply;
    },
    async comeBack(message) {
      if (message.response === null) throw new ScriptError("that response is not in flight");
      message.state = "over";
      message.succeed(message.response);
      await rest();
    },
    lose(message) {
      say(message, "lost");
      message.state = "over";
      watch({ what: "lost", message, reply: message.response?.reply ?? null });
    },
    copy: async (message) => (await handled(message))?.reply ?? null,
    block(filter) {
      blocks.push(filter);
      for (const message of messages)
        if (message.state === "sent" && matches(filter, message)) message.state = "over";
    },
    unblock() {
      blocks = [];
    },
    open() {
      isOpen = true;
      for (const message of messages) if (message.state === "sent") goByItself(message);
    },
    describe(state) {
      const found = messages.filter((message) => message.state === state);
      return (
        found
          .map(({ from, to, request }) => `${from}>${to} ${requestText(names, request)}`)
          .join("\n      ") || "nothing"
      );
    },
  };
}

export function matches({ from, to, kind, id }: Filter, message: Message): boolean {
  return (
    (from === "*" || from === message.from) &&
    (to === "*" || to === message.to) &&
    (kind === "*" || kind === message.request.kind) &&
    (id === null || ("id" in message.request && message.request.id === id))
  );
}
