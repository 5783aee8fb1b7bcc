import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { replicaId } from "../../protocol/ids.ts";
import {
  decodeMembers,
  encodeMembers,
  firstMembers,
  membersText,
  removeMember,
  setCoordinator,
  wantedVoters,
} from "../../protocol/members.ts";
import type { Member, Members } from "../../protocol/types.ts";
import { bytes } from "./arbitrary.ts";

const said = (name: string) => ({
  name,
  peerUrl: `http://${name}:7001`,
  apiUrl: `http://${name}:7000`,
});
const one = firstMembers({ ...said("dc-1"), incarnation: "disk-1" });
const two = withOne(one, { voter: true });
const three = withOne(two, { voter: false });

function withOne(members: Members, { voter }: Pick<Member, "voter">): Members {
  const id = members.nextId;
  const member: Member = { ...said(`dc-${id}`), id, voter, incarnation: null, leaving: false };
  return { ...members, nextId: replicaId(id + 1), members: [...members.members, member] };
}

test("joining and leaving members are not among the desired voters", () => {
  const leaving = three.members.map((member) =>
    member.id === 2 ? { ...member, leaving: true } : member,
  );
  assert.deepEqual(wantedVoters(three), [1, 2]);
  assert.deepEqual(wantedVoters({ ...three, members: leaving }), [1]);
});

test("the id of a removed member is kept, so that it is never reused", () => {
  const change = removeMember(three, replicaId(2));
  assert.ok(change.kind === "ok");
  assert.deepEqual(
    [change.members.members.map(({ id }) => id), change.members.removed, change.members.nextId],
    [[1, 3], [2], 4],
  );
});

describe("a removal is refused", () => {
  const cases: readonly (readonly [string, Members, number, RegExp])[] = [
    ["for an unknown replica", two, 9, /no replica 9/],
    [
      "for a replica that is already removed",
      { ...two, removed: [replicaId(3)] },
      3,
      /was removed/,
    ],
    ["for the coordinator's datacenter", two, 1, /take over first/],
    [
      "for the last voter",
      setCoordinator(withOne(one, { voter: false }), replicaId(2)),
      1,
      /last voter/,
    ],
  ];
  for (const [name, members, id, why] of cases) {
    test(name, () => {
      const change = removeMember(members, replicaId(id));
      assert.ok(change.kind === "refused");
      assert.match(change.message, why);
    });
  }
});

describe("the members key's value", () => {
  test("is read back, and equal members are equal bytes", () => {
    for (const members of [one, two, three])
      assert.deepEqual(decodeMembers(encodeMembers(members)), members);
    const [first] = one.members;
    assert.ok(first !== undefined);
    const { id, ...rest } = first;
    assert.deepEqual(encodeMembers({ ...one, members: [{ ...rest, id }] }), encodeMembers(one));
  });

  test("counts how often the coordinator moved, which no link of the chain does", () => {
    const moved = setCoordinator(setCoordinator(two, replicaId(2)), replicaId(1));
    assert.equal(decodeMembers(encodeMembers(moved)).term, 2);
    assert.equal(membersText(moved), membersText(two));
  });

  const text = new TextDecoder().decode(encodeMembers(three));
  const broken: readonly (readonly [string, string])[] = [
    ["invalid JSON", text.slice(1)],
    ["a list", "[]"],
    ["null", "null"],
    ["an extra field", text.replace('"removed"', '"more":1,"removed"')],
    ["a missing field", text.replace(/,"removed":\[\]/, "")],
    ["an id twice", text.replace('"id":3', '"id":2')],
    ["an id of 0", text.replace('"id":1', '"id":0')],
    ["an id that is a text", text.replace('"id":1', '"id":"1"')],
    ["a used next id", text.replace('"nextId":4', '"nextId":3')],
    ["a removed member", text.replace('"removed":[]', '"removed":[2]')],
    ["a term of 0", text.replace('"removed"', '"term":0,"removed"')],
    ["a voter of 1", text.replace('"voter":true', '"voter":1')],
    ["a name of null", text.replace('"name":"dc-1"', '"name":null')],
  ];
  for (const [name, value] of broken) {
    test(`refuses ${name}`, () => {
      assert.notEqual(value, text);
      assert.throws(() => decodeMembers(bytes(value)), { name: "MalformedError" });
    });
  }
  test("refuses bytes that are no UTF-8", () =>
    assert.throws(() => decodeMembers(new Uint8Array([0x22, 0xff, 0x22])), {
      name: "MalformedError",
    }));
});
