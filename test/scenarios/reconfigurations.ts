/** Script commands for reconfiguration: joining, freezing, closing and activating. */
import { loadIdentity } from "../../proposals/core/identity.ts";
import { changeMembers } from "../../proposals/membership/members.ts";
import { changeVoters, closeEpoch } from "../../proposals/membership/reconfigure.ts";
import type { Peers } from "../../proposals/ports.ts";
import type { Member, ReplicaId } from "../../protocol/types.ts";
import { finish } from "./finish.ts";
import type { Form, Stage } from "./stage.ts";
import { call, words } from "./steps.ts";

const TIMEOUT_MS = 60_000;

export const reconfigurations: readonly Form[] = [
  {
    pattern: /^add (\d+) by (\d+)$/,
    play: (stage, [learner, by]) => add(stage, Number(learner), Number(by)),
  },
  {
    pattern: /^snapshot (\d+) from (\d+)$/,
    async play(stage, [learner, source]) {
      for (let cursor = ""; ; ) {
        const page = await transferPage(stage, Number(learner), Number(source), cursor);
        if (page.done) return;
        cursor = page.cursor;
      }
    },
  },
  {
    pattern: /^snapshot page (\d+) from (\d+)$/,
    async play(stage, [learner, source]) {
      const page = await transferPage(
        stage,
        Number(learner),
        Number(source),
        cursors.get(stage)?.get(learner as string) ?? "",
      );
      cursors.set(stage, (cursors.get(stage) ?? new Map()).set(learner as string, page.cursor));
    },
  },
  {
    pattern: /^(\S+) = change (\d+): voters ((?:\d+ ?)+)$/,
    async play(stage, [name, datacenter, voters]) {
      const node = stage.node(Number(datacenter));
      // The scripts freeze with unfinished instances, as happens when these begin just after the
      // check for a stall.
      const ctx = { ...node.ctx, limits: { ...node.ctx.limits, stalledAfterMs: 0 } };
      const wanted = words(voters).map((id) => Number(id) as ReplicaId);
      call(
        stage,
        name as string,
        node,
        changeVoters(ctx, wanted, { timeoutMs: TIMEOUT_MS }).then((epoch) => `epoch ${epoch}`),
      );
      await stage.rest();
    },
  },
  {
    pattern: /^(\S+) = close (\d+): voters ((?:\d+ ?)+)$/,
    async play(stage, [name, datacenter, voters]) {
      const node = stage.node(Number(datacenter));
      const { ctx } = node;
      const wanted = words(voters).map((id) => Number(id) as ReplicaId);
      call(
        stage,
        name as string,
        node,
        closeEpoch(ctx, { voters: wanted }, ctx.clock.monotonicMs() + TIMEOUT_MS, () => {}).then(
          () => `epoch ${ctx.identity.chain.at(-1)?.epoch}`,
        ),
      );
      await stage.rest();
    },
  },
];

const cursors = new WeakMap<Stage, Map<string, string>>();

/**
 * Brings in a learner up to the point where it has its id and needs a snapshot. Messages for the
 * members key are delivered automatically.
 */
async function add(stage: Stage, learner: number, by: number): Promise<void> {
  const node = await stage.addDatacenter(learner);
  const { ctx, parts } = stage.node(by);
  const { url, apiUrl } = node.datacenter;
  const member: Omit<Member, "id"> = {
    name: `dc-${learner}`,
    peerUrl: url,
    apiUrl,
    voter: true,
    incarnation: node.ctx.identity.incarnation,
    leaving: false,
  };
  await finish(stage, () =>
    changeMembers(
      ctx,
      parts,
      (now) => ({
        ...now,
        nextId: (learner + 1) as ReplicaId,
        members: [...now.members, { ...member, id: learner as ReplicaId }],
      }),
      TIMEOUT_MS,
    ),
  );
  await loadIdentity(ctx);
  const links = ctx.identity.chain;
  const request = {
    kind: "beginLearning",
    learnId: `learn-${learner}`,
    clusterName: "scenario",
    links,
    sources: [by as ReplicaId],
  } as const;
  await finish(stage, () =>
    (ctx.peers as Peers).requestUrl(url, learner as ReplicaId, request, { timeoutMs: TIMEOUT_MS }),
  );
}

function transferPage(stage: Stage, learner: number, source: number, cursor: string) {
  return finish(stage, () =>
    stage.node(learner).parts.learner.learnPage({ source: source as ReplicaId, cursor }),
  );
}
