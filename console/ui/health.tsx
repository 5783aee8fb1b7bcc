/** How the console words and colours the health of the cluster. */
import type { JSX } from "preact";
import type { Assessment } from "../../admin/health/assess.ts";
import type { Condition } from "../../admin/health/condition.ts";
import { sentenceOf, type Tone } from "./notice.tsx";

export type Verdict = { readonly tone: Tone; readonly label: string };

/** Only a cluster without problems and without a change in progress is called healthy. */
export function verdictOf({ summary, problems, cluster, members }: Assessment): Verdict {
  if (cluster.replica.status === "removed") return { tone: "warning", label: "Removed" };
  if (members.length === 0) return { tone: "warning", label: "In no cluster" };
  if (summary.state === "unavailable") return { tone: "bad", label: "Unavailable" };
  if (summary.state === "degraded") return { tone: "warning", label: "Degraded" };
  if (problems.length > 0) return { tone: "warning", label: "Needs attention" };
  return cluster.reconfiguration?.phase === "settled"
    ? { tone: "good", label: "Healthy" }
    : { tone: "neutral", label: "Changing members" };
}

const TONES: Readonly<Record<Condition, Tone>> = {
  ready: "good",
  "catching up": "warning",
  "no quorum": "warning",
  "not ready": "bad",
  "not reached by peers": "bad",
  "API unreachable": "warning",
  unreachable: "warning",
  down: "bad",
};

export function verdictOfMember({
  condition,
  hasWorker,
  stalls,
  status,
}: Assessment["members"][number]): Verdict {
  if (condition !== "ready") return { tone: TONES[condition], label: condition };
  if (stalls.length > 0) return { tone: "bad", label: "stalled" };
  if (hasWorker === false) return { tone: "warning", label: "no worker" };
  return status === "active"
    ? { tone: "good", label: "ready" }
    : { tone: "neutral", label: status };
}

/** A clause of the command line's output as a sentence, with its `commands` as code. */
export function Sentence({ text }: { readonly text: string }): JSX.Element {
  const sentence = sentenceOf(text).replace(
    /^(correct|see|synchronize|adding|removing|changing)(?= )/,
    (word) => word.charAt(0).toUpperCase() + word.slice(1),
  );
  return <Clause text={sentence} />;
}

export function Clause({ text }: { readonly text: string }): JSX.Element {
  return (
    <>
      {text.split(/`([^`]+)`/).map((part, i) => (i % 2 === 0 ? part : <code key={i}>{part}</code>))}
    </>
  );
}
