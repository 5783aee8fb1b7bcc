import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { ClusterView } from "../../activities/view.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { learnIdOf } from "../../protocol/members.ts";
import type { Members } from "../../protocol/types.ts";
import { accept, Refusal } from "../../workflows/accept.ts";
import {
  adopt,
  nextStep,
  nextVoters,
  phaseOf,
  stayingMembers,
  unfinished,
  waitingOf,
  withId,
} from "../../workflows/plan.ts";
import type { Desired } from "../../workflows/state.ts";

const url = (id: number) => ({
  name: `dc-${id}`,
  peerUrl: `http://h${id}:1`,
  apiUrl: `http://h${id}:2`,
});
type Change = Partial<{ id: number; voter: boolean; incarnation: string | null; leaving: boolean }>;
const member = (id: number, change: Change = {}) => ({
  ...url(id),
  id,
  voter: true,
  incarnation: `s${id}`,
  leaving: false,
  ...change,
});

function view(
  voters: readonly number[],
  members: readonly ReturnType<typeof member>[],
  coordinator = 1,
): ClusterView {
  const peers = members.map((m) => ({ id: m.id, reachable: m.id !== 2, lag: 0 }));
  return {
    clusterId: "c",
    self: 1,
    epoch: 4,
    voters,
    members: { coordinator, nextId: 90, members, removed: [] } as unknown as Members,
    peers,
  };
}

const NONE: Desired = { generation: 0, wanted: [], after: [], nextTicket: 1, settledIds: [] };
const settled = (v: ClusterView) => adopt(NONE, v, 7);

describe("the next step of a desired replica", () => {
  const learnt = { "4": learnIdOf(member(4) as never) };
  const cases: {
    name: string;
    voters: number[];
    it: Change;
    learned: Record<string, string>;
    want?: boolean;
    step: string | null;
  }[] = [
    {
      name: "its store is not known: health check",
      voters: [1],
      it: { incarnation: null },
      learned: {},
      step: "check",
    },
    { name: "it has not learned", voters: [1], it: {}, learned: {}, step: "learn" },
    {
      name: "it learned with a store that is gone",
      voters: [1],
      it: { incarnation: "other" },
      learned: learnt,
      step: "learn",
    },
    {
      name: "it has learned: it shall vote",
      voters: [1],
      it: {},
      learned: learnt,
      step: "promote",
    },
    {
      name: "a learner has learned: nothing",
      voters: [1],
      it: { voter: false },
      learned: learnt,
      want: false,
      step: null,
    },
    { name: "it votes: nothing", voters: [1, 4], it: {}, learned: {}, step: null },
    {
      name: "it votes and shall not: first its record",
      voters: [1, 4],
      it: {},
      learned: {},
      want: false,
      step: "update",
    },
    {
      name: "it votes and shall not",
      voters: [1, 4],
      it: { voter: false },
      learned: {},
      want: false,
      step: "demote",
    },
    {
      name: "it was leaving and is wanted again",
      voters: [1, 4],
      it: { leaving: true },
      learned: {},
      step: "update",
    },
  ];
  for (const { name, voters, it, learned, want, step } of cases) {
    test(name, () => {
      const now = view(voters, [member(1), member(4, it)]);
      const wanted = [1, 4].map((id) => ({
        ticket: `r${id}`,
        id,
        ...url(id),
        voter: id === 1 ? true : (want ?? true),
      }));
      assert.equal(
        nextStep({ desired: { ...NONE, wanted }, learned, view: now }, "r4")?.kind ?? null,
        step,
      );
    });
  }
});

describe("the next step of a leaving replica", () => {
  test("it is marked as leaving, loses its vote, and is removed", () => {
    const steps = [
      view([1, 2], [member(1), member(2)]),
      view([1, 2], [member(1), member(2, { leaving: true })]),
      view([1], [member(1), member(2, { leaving: true })]),
    ].map(
      (now) =>
        nextStep(
          {
            desired: { ...NONE, wanted: [{ ticket: "r1", id: 1, ...url(1), voter: true }] },
            learned: {},
            view: now,
          },
          "x2",
        )?.kind,
    );
    assert.deepEqual(steps, ["markLeaving", "demote", "drop"]);
  });

  test("it waits for its replacements, but leaves first if the member limit is reached", () => {
    const ids = [1, 2, 3, 4, 5, 6, 7, 8, 9];
    for (const [voters, expected] of [
      [ids.slice(0, 8), "wait"],
      [ids, "demote"],
    ] as const) {
      const members = [...voters.map((id) => member(id, { leaving: id === 3 })), member(20)];
      const now = view(voters, members);
      const { desired } = accept(
        settled(
          view(
            voters,
            members.slice(0, -1).map((m) => ({ ...m, leaving: false })),
          ),
        ),
        now,
        0,
        "replaceReplica",
        { id: 3, by: url(20) },
      );
      const wanted = desired.wanted.map((w) => (w.name === "dc-20" ? { ...w, id: 20 } : w));
      const learned = { "20": learnIdOf(member(20) as never) };
      assert.equal(
        nextStep({ desired: { ...desired, wanted }, learned, view: now }, "x3")?.kind,
        expected,
      );
    }
  });

  test("it is marked once its replacement has joined: if marked earlier, the next coordinator would remove it without one", () => {
    const three = [member(1), member(2), member(3)];
    const { desired } = accept(
      settled(view([1, 2, 3], three)),
      view([1, 2, 3], three),
      0,
      "replaceReplica",
      { id: 3, by: url(4) },
    );
    const wanted = desired.wanted.map((w) => (w.name === "dc-4" ? { ...w, id: 4 } : w));
    const steps = [
      { desired, learned: {}, view: view([1, 2, 3], three) },
      {
        desired: { ...desired, wanted },
        learned: {},
        view: view([1, 2, 3], [...three, member(4)]),
      },
      {
        desired: { ...desired, wanted },
        learned: {},
        view: view([1, 2, 3, 4], [...three, member(4)]),
      },
    ].map((state) => [
      nextStep(state, "x3")?.kind,
      stayingMembers(state).some(({ id }) => id === 3),
    ]);
    assert.deepEqual(steps, [
      ["wait", true],
      ["wait", true],
      ["markLeaving", false],
    ]);
  });

  test("the coordinator's own datacenter hands over to a voter that is reachable", () => {
    const now = view([1, 2, 3], [member(1, { leaving: true }), member(2), member(3)]);
    const desired = {
      ...NONE,
      wanted: [2, 3].map((id) => ({ ticket: `r${id}`, id, ...url(id), voter: true })),
    };
    assert.deepEqual(nextStep({ desired, learned: {}, view: now }, "x1"), {
      kind: "handOver",
      id: 1,
      to: 3,
    });
  });

  test("the coordinator also hands over if it becomes a learner, and never to a future learner", () => {
    const now = view(
      [1, 3, 4],
      [member(1, { voter: false }), member(3, { voter: false }), member(4)],
    );
    const wanted = [1, 3, 4].map((id) => ({ ticket: `r${id}`, id, ...url(id), voter: id === 4 }));
    assert.deepEqual(nextStep({ desired: { ...NONE, wanted }, learned: {}, view: now }, "r1"), {
      kind: "handOver",
      id: 1,
      to: 4,
    });
  });
});

test("a restarted coordinator only resumes unfinished changes", () => {
  const now = view(
    [1, 2, 3],
    [member(1), member(2), member(3, { leaving: true }), member(4, { incarnation: null })],
  );
  assert.deepEqual(unfinished({ desired: settled(now), learned: {}, view: now }), ["r4", "x3"]);
});

describe("the voters of the next epoch", () => {
  const cases: [number[], number[], number[], number[] | null][] = [
    [[1, 2, 3], [5, 4], [], [1, 2, 3, 4, 5]],
    [[1, 2, 3], [4], [3], [1, 2, 4]],
    [[1], [], [1], null],
    [[1, 2], [2], [], null],
    [[1, 2, 3, 4, 5, 6, 7, 8], [9, 10], [], [1, 2, 3, 4, 5, 6, 7, 8, 9]],
    [[1, 2, 3, 4, 5, 6, 7, 8, 9], [10], [], null],
    [[1, 2, 3, 4, 5, 6, 7, 8, 9], [10], [1], [2, 3, 4, 5, 6, 7, 8, 9, 10]],
  ];
  for (const [voters, coming, going, expected] of cases) {
    test(`${voters} + ${coming} - ${going}`, () =>
      assert.deepEqual(nextVoters(voters, coming, going), expected));
  }
});

describe("refused requests", () => {
  const now = view([1, 2], [member(1), member(2)]);
  const cases: [string, Parameters<typeof accept>[3], unknown, RegExp][] = [
    [
      "a name that is taken",
      "addReplica",
      { ...url(3), name: "dc-2" },
      /two replicas would have the name dc-2/,
    ],
    [
      "an address that is taken",
      "addReplica",
      { ...url(3), peerUrl: "http://h2:1/" },
      /two replicas would have the peerUrl/,
    ],
    [
      "no URL",
      "addReplica",
      { name: "x", peerUrl: "h3:1", apiUrl: "http://h3:2" },
      /peerUrl must be an http or https URL/,
    ],
    [
      "half a character",
      "updateReplica",
      { id: 2, apiUrl: "http://h2:2/\ud800" },
      /apiUrl must be an http or https URL/,
    ],
    [
      "a URL with credentials",
      "addReplica",
      { ...url(3), peerUrl: "http://user:pw@h3:1" },
      /peerUrl must be/,
    ],
    ["an unknown id", "removeReplica", { id: 9 }, /replica 9 is not a member/],
    ["an id that is none", "removeReplica", { id: "2" }, /id must be a whole number/],
    [
      "no voter left",
      "setReplicas",
      { replicas: [{ ...url(1), voter: false }] },
      /at least one voter/,
    ],
    [
      "too many voters",
      "setReplicas",
      { replicas: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10].map(url) },
      /at most 9 replicas can vote/,
    ],
    [
      "an outdated generation",
      "setReplicas",
      { replicas: [url(1)], expectedGeneration: 6 },
      /expectedGeneration is 6, the generation is 7/,
    ],
    ["a cancel of what is done", "cancelReconfiguration", { generation: 7 }, /nothing to cancel/],
    ["nothing at all", "addReplica", null, /must be an object/],
  ];
  for (const [name, change, argument, message] of cases) {
    test(name, () =>
      assert.throws(
        () => accept(settled(now), now, 7, change, argument),
        (error) => error instanceof Refusal && message.test(error.message),
      ),
    );
  }

  test("a new replica that exceeds the member limit until a leaving one is gone", () => {
    const full = view(
      [1],
      Array.from({ length: fixedLimits.membersMax }, (_, i) => member(i + 1, { voter: i === 0 })),
    );
    assert.throws(
      () => accept(settled(full), full, 7, "replaceReplica", { id: 5, by: url(40) }),
      /at most 32 replicas, with those that are leaving/,
    );
    assert.equal(
      accept(settled(full), full, 7, "removeReplica", { id: 5 }).desired.wanted.length,
      fixedLimits.membersMax - 1,
    );
  });

  test("a second replacement of a member is refused with its name and the remedy", () => {
    const { desired } = accept(settled(now), now, 7, "replaceReplica", { id: 2, by: url(4) });
    assert.throws(
      () => accept(desired, now, 7, "replaceReplica", { id: 2, by: url(5) }),
      /replica 2 \(dc-2\) is leaving already: .* `epoxy members cancel`/,
    );
  });

  test("a replacement may have the name and address of the one it replaces", () => {
    const { desired } = accept(settled(now), now, 7, "replaceReplica", { id: 2, by: url(2) });
    assert.deepEqual(desired.after, [{ id: 2, tickets: ["n1"] }]);
  });
});

describe("an abandoned replacement", () => {
  const three = [member(1), member(2), member(3)];
  const before = view([1, 2, 3], three);
  const copying = view([1, 2, 3], [...three, member(4)]);
  const ids = ({ wanted }: Desired) => wanted.map(({ id }) => id);
  /** 4 was requested as the replacement of 3, and has its id. */
  const replacing = (of: Desired = settled(before)) =>
    withId(accept(of, before, 0, "setReplicas", { replicas: [1, 2, 4].map(url) }).desired, "n1", 4);
  const stepsOf = (desired: Desired, now: ClusterView) =>
    unfinished({ desired, learned: {}, view: now });
  const reasonOf = (desired: Desired, now: ClusterView) => {
    const step = nextStep({ desired, learned: {}, view: now }, "x3");
    return step?.kind === "wait" ? step.reason : step?.kind;
  };

  for (const [how, third] of [
    ["by its name and address", url(3)],
    ["by its id", { ...url(3), id: 3 }],
  ] as const)
    test(`a list that names the old one again ${how} keeps it`, () => {
      const { desired } = accept(replacing(), copying, 0, "setReplicas", {
        replicas: [url(1), url(2), third],
      });
      assert.deepEqual([ids(desired), desired.after], [[1, 2, 3], []]);
      assert.deepEqual(stepsOf(desired, copying), ["x4"]);
    });

  test("a list that has its name at another address, or names one that is marked, requests a new replica", () => {
    const elsewhere = { ...url(3), peerUrl: "http://h33:1" };
    const { desired } = accept(replacing(), copying, 0, "setReplicas", {
      replicas: [url(1), url(2), elsewhere],
    });
    assert.deepEqual(
      [ids(desired), reasonOf(desired, copying)],
      [[1, 2, null], "waits until dc-3 has taken its place"],
    );
    const marked = view([1, 2, 3], [member(1), member(2), member(3, { leaving: true }), member(4)]);
    assert.deepEqual(
      ids(accept(replacing(), marked, 0, "setReplicas", { replicas: [1, 2, 3].map(url) }).desired),
      [1, 2, null],
    );
  });

  for (const [name, argument] of [
    ["replaceReplica", { id: 4, by: url(5) }],
    ["setReplicas", { replicas: [1, 2, 5].map(url) }],
  ] as const)
    test(`${name} of a replacement that has no vote yet: the old one waits for the next`, () => {
      const { desired } = accept(replacing(), copying, 0, name, argument);
      assert.deepEqual(
        [ids(desired), reasonOf(desired, copying)],
        [[1, 2, null], "waits until dc-5 has taken its place"],
      );
    });

  test("the old one stays if the replacement is removed before it votes and no other is pending", () => {
    const { desired } = accept(replacing(), copying, 0, "removeReplica", { id: 4 });
    assert.deepEqual(
      [ids(desired), desired.after, stepsOf(desired, copying)],
      [[1, 2, 3], [], ["x4"]],
    );
    const two = accept(settled(before), before, 0, "setReplicas", {
      replicas: [1, 2, 4, 5].map(url),
    }).desired;
    const one = accept(withId(two, "n1", 4), copying, 0, "removeReplica", { id: 4 }).desired;
    assert.deepEqual(
      [ids(one), reasonOf(one, copying)],
      [[1, 2, null], "waits until dc-5 has taken its place"],
    );
    const came = view([1, 2, 3, 4], [...three, member(4)]);
    assert.deepEqual(ids(accept(replacing(), came, 0, "removeReplica", { id: 4 }).desired), [1, 2]);
  });

  test("replicas that wait for two replacements stay if one has joined and the other is removed", () => {
    const requested = accept(settled(before), before, 0, "setReplicas", {
      replicas: [1, 4, 5].map(url),
    }).desired;
    const came = view([1, 2, 3, 4], [...three, member(4), member(5)]);
    const { desired } = accept(
      withId(withId(requested, "n1", 4), "n2", 5),
      came,
      0,
      "removeReplica",
      { id: 5 },
    );
    assert.deepEqual(ids(desired).sort(), [1, 2, 3, 4]);
  });

  test("a list that names the old one at its address keeps it, also if the replacement has its name", () => {
    const by = { ...url(3), peerUrl: "http://h33:1", apiUrl: "http://h33:2" };
    const requested = withId(
      accept(settled(before), before, 0, "replaceReplica", { id: 3, by }).desired,
      "n1",
      4,
    );
    const now = view([1, 2, 3], [...three, { ...member(4), ...by }]);
    assert.deepEqual(
      ids(accept(requested, now, 0, "setReplicas", { replicas: [1, 2, 3].map(url) }).desired),
      [1, 2, 3],
    );
  });

  test("a list that names the old one while it is unreachable means a new replica at its address, unless it gives the id", () => {
    const lost = {
      ...copying,
      peers: copying.peers.map((peer) => ({ ...peer, reachable: peer.id !== 3 })),
    };
    const named = (third: object) =>
      ids(
        accept(replacing(), lost, 0, "setReplicas", { replicas: [url(1), url(2), third] }).desired,
      );
    assert.deepEqual(named(url(3)), [1, 2, null]);
    assert.deepEqual(named({ ...url(3), id: 3 }), [1, 2, 3]);
  });

  test("a list without the old one: it also waits for a replacement that was requested before and already receives its snapshot", () => {
    const { desired } = accept(settled(copying), copying, 0, "setReplicas", {
      replicas: [1, 2, 4].map(url),
    });
    assert.deepEqual(
      [ids(desired), reasonOf(desired, copying)],
      [[1, 2, 4], "waits until dc-4 has taken its place"],
    );
  });
});

test("a cancel keeps a learner a learner, however far its promotion has got", () => {
  const before = settled(view([1, 2], [member(1), member(2), member(5, { voter: false })]));
  for (const voter of [false, true]) {
    const now = view([1, 2], [member(1), member(2), member(5, { voter })]);
    const requested = accept(before, now, 7, "setReplicas", {
      replicas: [url(1), url(2), { ...url(5), voter: true }],
    });
    const { wanted } = accept(requested.desired, now, 7, "cancelReconfiguration", {}).desired;
    assert.deepEqual(
      wanted.map((w) => [w.id, w.voter]),
      [
        [1, true],
        [2, true],
        [5, false],
      ],
    );
  }
});

test("a manual handover is complete", () => {
  const now = view([1], [member(1)]);
  const { wanted } = accept(settled(now), now, 7, "goOnWith", {
    wanted: [url(8)],
    after: [],
  }).desired;
  assert.deepEqual(wanted.at(-1), { ticket: "n1", id: null, ...url(8), voter: true });
});

test("the phase is that of the most advanced member", () => {
  assert.equal(phaseOf([], false), "settled");
  assert.equal(phaseOf([{ kind: "check" }], false), "checking");
  assert.equal(phaseOf([{ kind: "check" }, { kind: "learn", id: 4 }], false), "learning");
  assert.equal(phaseOf([{ kind: "check" }], true), "freezing");
});

test("pending changes go to the next coordinator: new replicas, and those that wait for them", () => {
  const three = view([1, 2, 3], [member(1), member(2), member(3)]);
  const requested = [
    ["addReplica", url(8)],
    ["addReplica", url(9)],
    ["replaceReplica", { id: 2, by: url(10) }],
  ] as const;
  let desired = settled(three);
  for (const [name, argument] of requested)
    ({ desired } = accept(desired, three, 7, name, argument));
  // 9 was admitted before its coordinator was lost; coordinators of before have marked 2 as
  // leaving.
  for (const leaving of [false, true]) {
    const now = view([1, 2, 3], [member(1), member(2, { leaving }), member(3), member(9)], 3);
    const next = adopt(NONE, now, 100, waitingOf(desired));
    assert.deepEqual(
      next.wanted.map(({ name, id, ticket }) => [name, id, ticket]),
      [
        ["dc-1", 1, "r1"],
        ["dc-3", 3, "r3"],
        ["dc-9", 9, "r9"],
        ["dc-8", null, "n1"],
        ["dc-10", null, "n2"],
      ],
    );
    assert.deepEqual(next.after, [{ id: 2, tickets: ["n2"] }]);
    assert.deepEqual([next.generation, next.nextTicket], [100, 3]);
    const ofAnother = adopt(NONE, now, 100, { ...waitingOf(desired), clusterId: "lost" });
    assert.deepEqual(
      ofAnother,
      adopt(NONE, now, 100),
      "a restored cluster is not what they waited for",
    );
  }
  assert.deepEqual(waitingOf(settled(three)), { wanted: [], after: [] });
});

describe("a replica that is being replaced when the coordinator is lost", () => {
  const three = [member(1), member(2), member(3)];
  const ids = ({ wanted }: Desired) => wanted.map(({ id }) => id);

  test("stays if its replacement is not recorded", () => {
    const now = view([1, 2, 3], [...three, member(4)], 2);
    assert.deepEqual(ids(settled(now)), [1, 2, 3, 4]);
  });

  test("goes on being replaced by a new replica of the same name, as the members show", () => {
    const now = view([1, 2, 3], [...three, { ...member(4), name: "dc-3" }], 2);
    const { after, ...next } = settled(now);
    assert.deepEqual([ids(next as Desired), after], [[1, 2, 4], [{ id: 3, tickets: ["r4"] }]]);
  });

  test("goes if the replacement votes already under its name and addresses, but not if voters have exchanged some of these", () => {
    const came = settled(view([1, 2, 3, 4], [...three, { ...member(4), ...url(3) }], 2));
    assert.deepEqual([ids(came), came.after], [[1, 2, 4], [{ id: 3, tickets: ["r4"] }]]);
    const exchanged = [
      member(1),
      { ...member(2), peerUrl: url(3).peerUrl, apiUrl: url(3).apiUrl },
      member(3),
    ];
    assert.deepEqual(ids(settled(view([1, 2, 3], exchanged, 2))), [1, 2, 3]);
  });

  test("stays when that was requested since, though the previous coordinator repeats what it had not finished", () => {
    const now = view([1, 2, 3], three);
    const waiting = waitingOf(
      accept(settled(now), now, 7, "replaceReplica", { id: 3, by: url(4) }).desired,
    );
    const goOn = (desired: Desired) => accept(desired, now, 0, "goOnWith", waiting).desired;
    const reported = goOn(settled(now));
    assert.deepEqual([ids(reported), reported.after], [[1, 2, null], [{ id: 3, tickets: ["n1"] }]]);
    assert.deepEqual(goOn(reported), reported);
    const cancelled = accept(reported, now, 0, "cancelReconfiguration", {}).desired;
    assert.deepEqual(ids(goOn(cancelled)), [1, 2, 3]);
  });

  test("stays if the replacement was cancelled meanwhile", () => {
    const now = view([1, 2, 3], three);
    const { desired } = accept(settled(now), now, 7, "replaceReplica", { id: 3, by: url(4) });
    const admitted = {
      ...desired,
      wanted: desired.wanted.map((w) => (w.id === null ? { ...w, id: 4 } : w)),
    };
    assert.deepEqual(ids(adopt(NONE, now, 100, waitingOf(admitted))), [1, 2, 3]);
  });
});
