/** A key as each datacenter has it, by local reads. */
import { hash } from "node:crypto";
import { PeerRefused } from "../../proposals/ports.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { PeerReplyOf } from "../../protocol/messages.ts";
import type { Key } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { valueToJson } from "../http/json.ts";
import { type Others, whyNot } from "./others.ts";
import { previewBytes, type ValuePreview } from "./value-preview.ts";

/** `sha256` is of the whole value, so that copies can be compared without sending them. */
export type KeyCopy = ValuePreview & { readonly sha256: string | null };
export type CopyAt = { readonly id: number; readonly name: string; readonly isServing: boolean } & (
  | { readonly status: "read"; readonly copy: KeyCopy }
  | { readonly status: "unreachable" | "refused"; readonly message: string }
);
type Deps = Pick<AppDeps, "replica">;

export async function keyHere({ replica }: Deps, key: Key): Promise<PeerReplyOf<"keyCopyOk">> {
  const { value, version } = await replica.read(key, "local", fixedLimits.timeoutDefaultMs);
  return {
    kind: "keyCopyOk",
    version,
    preview: previewBytes(value),
    valueBytes: value?.length ?? null,
    sha256: value === null ? null : hash("sha256", value),
  };
}

export function keyEverywhere(
  deps: Deps,
  others: Pick<Others, "keyAt">,
  key: Key,
): Promise<CopyAt[]> {
  const { self, members } = deps.replica.report();
  return Promise.all(
    (members?.members ?? []).map(async (member): Promise<CopyAt> => {
      const place = { id: member.id, name: member.name, isServing: member.id === self };
      try {
        const { version, preview, valueBytes, sha256 } = await (place.isServing
          ? keyHere(deps, key)
          : others.keyAt(member, key));
        const copy = { version, value: valueToJson(preview), valueBytes, sha256 };
        return { ...place, status: "read", copy };
      } catch (error) {
        const hasResponded = place.isServing || error instanceof PeerRefused;
        const failure = hasResponded ? "refused" : "unreachable";
        return { ...place, status: failure, message: whyNot(error) };
      }
    }),
  );
}
