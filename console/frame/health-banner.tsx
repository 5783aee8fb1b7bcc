/**
 * The banners above every screen. They appear only when something is wrong, or cannot be done here.
 */
import type { JSX } from "preact";
import type { Assessment } from "../../admin/health/assess.ts";
import { describeChange } from "../../admin/health/describe-change.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { useCluster } from "../core/cluster.ts";
import { useHealth } from "../core/health.ts";
import { hrefOf } from "../core/router.ts";
import { useTraffic } from "../core/use-traffic.ts";
import { Sentence, verdictOf } from "../ui/health.tsx";
import { Notice, noticeText, sentenceOf } from "../ui/notice.tsx";

export function HealthBanner({ isOverview }: { readonly isOverview: boolean }): JSX.Element | null {
  const { data, error } = useCluster();
  const health = useHealth();
  // The banner is on every screen, so the charts of the overview have no gap after a visit to
  // another one.
  useTraffic(data);
  if (error !== null) {
    const responds = error instanceof RequestError && error.status !== null && error.status < 500;
    return (
      <Notice tone="bad">
        <strong>
          {responds
            ? "This server refuses to report the cluster's health."
            : "This server cannot be reached."}
        </strong>{" "}
        {responds
          ? sentenceOf(noticeText(error))
          : "Check that it runs, or open the console of another datacenter."}{" "}
        What you see may be out of date.
      </Notice>
    );
  }
  if (health === undefined || isOverview) return null;
  const { tone, label } = verdictOf(health);
  if (tone === "good" || tone === "neutral") return null;
  return (
    <Notice tone={tone}>
      <strong>{label}.</strong> <Sentence text={whatIsWrong(health)} />{" "}
      <a href={hrefOf("overview")}>See what to do</a>
    </Notice>
  );
}

/** A learner is healthy, but refuses writes. */
export function LearnerBanner(): JSX.Element | null {
  if (useCluster().data?.cluster.replica.status !== "learning") return null;
  return (
    <Notice tone="neutral">
      This datacenter is a learner. To write keys, open the console of a voter.
    </Notice>
  );
}

/** The summary covers only what affects reads and writes. */
function whatIsWrong({ summary, problems: [first], cluster, members }: Assessment): string {
  if (summary.state !== "healthy" || first === undefined) return summary.text;
  if (first.check === "reconfiguration") return describeChange(cluster);
  return members.some(({ name }) => first.found.startsWith(`${name} `))
    ? first.found
    : `${first.check}: ${first.found}`;
}
