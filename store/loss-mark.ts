import { recordName } from "./keys.ts";
import { encodeWithChecksum, TAG_BYTES } from "./record-codec.ts";

const name = recordName("loss", "");

/**
 * The mark that a backend stores by itself, in the batch whose writes replace a lost record. A
 * crash could otherwise erase the only proof (INTEGRITY step 4). Its tag may repeat, because its
 * contents are always the same.
 */
export const FIRST_MARK: { readonly name: string; readonly bytes: Uint8Array } = {
  name,
  bytes: encodeWithChecksum(
    { kind: "loss", name, tag: "\0".repeat(TAG_BYTES) },
    { suspendsVoting: false, names: [] },
  ),
};
