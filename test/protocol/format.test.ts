/**
 * The format of an epoch: in the hash of its link, and in the stored chain, which older builds then
 * cannot read. RECONFIGURE steps 18 and 19.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { linkText, makeLink, verifyLinks } from "../../protocol/chain.ts";
import { NewerFormat } from "../../protocol/errors.ts";
import { formatOf, withFormat } from "../../protocol/format.ts";
import type { ChainLink } from "../../protocol/types.ts";
import { decodeRecord, encodeRecord } from "../../protocol/wire/records.ts";
import { link } from "../support/wire-examples.ts";
import { noMembers } from "./arbitrary.ts";
import { hash, first as newest } from "./chain-records.ts";

const next = (previous: ChainLink, format?: number) =>
  makeLink(
    { previous, voters: previous.voters, settled: previous.settled, members: noMembers, format },
    hash,
  );
/** As it comes in a message. */
const sent = ({ format: _, ...given }: ChainLink): ChainLink => given;
const withHash = (changed: ChainLink): ChainLink => ({ ...changed, hash: hash(linkText(changed)) });

describe("the links of a chain", () => {
  const first = withHash(withFormat(newest, 1));
  const second = next(first);
  const third = next(second, 2);

  test("a link of format 1 has no format field", () => {
    assert.ok(linkText(second).startsWith('["epoxy config link",2,[1],'));
    assert.ok(!("format" in second));
  });

  test("an epoch has the format of the one before it, or a later one", () => {
    assert.deepEqual([first, second, third, next(third)].map(formatOf), [1, 1, 2, 2]);
    assert.throws(() => next(third, 1), { name: "InvariantViolation" });
  });

  test("the receiver of a link finds its format by the hash", () => {
    const verified = verifyLinks([first], [second, sent(third), sent(next(third))], hash, {
      newest: 2,
    });
    assert.deepEqual(verified, { kind: "ok", chain: [first, second, third, next(third)] });
  });

  test("a build that does not know the format refuses the link", () => {
    assert.equal(verifyLinks([first, second], [sent(third)], hash, { newest: 1 }).kind, "bad");
  });

  test("a link of an older format than the one before it is refused", () => {
    assert.equal(
      verifyLinks([first, second, third], [withHash(sent(next(third)))], hash, { newest: 2 }).kind,
      "bad",
    );
  });
});

describe("the stored chain", () => {
  const older = { links: [link] };
  const newer = { links: [link, withFormat(link, 2)] };

  test("of a cluster of format 1 is what it was before there were formats", () => {
    const bytes = encodeRecord("chain", older);
    assert.equal(bytes[0], 1);
    assert.deepEqual(decodeRecord("chain", bytes, { newest: 2 }), older);
  });

  test("of a later format has another first byte, which builds before formats refuse", () => {
    const bytes = encodeRecord("chain", newer);
    assert.deepEqual([...bytes.subarray(0, 4)], [2, 2, 1, 2]);
    assert.deepEqual(decodeRecord("chain", bytes, { newest: 2 }), newer);
  });

  test("of a format that this build does not know is refused in one line", () => {
    const purging = { links: newer.links.map((link) => withFormat(link, 1_006)) };
    for (const [chain, format] of [
      [newer, 2],
      [purging, 6],
    ] as const) {
      const bytes = encodeRecord("chain", chain);
      const says = new RegExp(
        `^the cluster has format ${format}, and this build knows none after ${format - 1}: start [^\\n]+$`,
      );
      assert.throws(
        () => decodeRecord("chain", bytes, { newest: format - 1 }),
        (error: Error) => error instanceof NewerFormat && says.test(error.message),
      );
    }
  });
});
