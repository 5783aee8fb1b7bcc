import type { JSX } from "preact";
import { hrefOf, navigate } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { Sentence, verdictOfMember } from "../../ui/health.tsx";
import { Card } from "../../ui/layout.tsx";
import { Badge, Notice, type Tone } from "../../ui/notice.tsx";
import { type Datacenter, isAvailable } from "./datacenters.ts";

type Props = { readonly datacenter: Datacenter };

/** It keeps the names of processes unique, and tells an operator nothing. */
const RANDOM_SUFFIX = / \([0-9a-f]+\)$/;

export function DatacenterCard({ datacenter }: Props): JSX.Element {
  const { id, name, own, problem, isHere } = datacenter;
  const [tone, label] = badgeOf(datacenter);
  const facts = [
    ["Role", roleOf(datacenter)],
    ["Id", isHere ? `${id} (serves this page)` : String(id)],
    ["API address", datacenter.apiUrl],
    ["Peer address", datacenter.peerUrl],
    ["Store", own?.store],
    ["Build", own?.build],
    [
      "Worker",
      own?.hasWorker == null
        ? null
        : own.hasWorker
          ? "Running"
          : "None: membership changes need one",
    ],
  ] as const;
  return (
    <Card title={name} actions={<Badge tone={tone}>{label}</Badge>}>
      {problem !== null && (
        <Notice tone={tone === "bad" ? "bad" : "warning"}>
          <Sentence text={problem} />
        </Notice>
      )}
      <dl class="datacenter-facts">
        {facts.map(([term, value]) => (
          <div key={term}>
            <dt>{term}</dt>
            <dd class={value == null ? "muted" : undefined}>{value ?? "Not known"}</dd>
          </div>
        ))}
        {own !== null && own.processes.length > 0 && (
          <div>
            <dt>Processes</dt>
            <dd>
              {own.processes
                .toSorted((a, b) => a.name.localeCompare(b.name))
                .map((process) => (
                  <p key={process.name}>
                    {process.name.replace(RANDOM_SUFFIX, "")}{" "}
                    {process.build !== own.build && <span class="muted">({process.build})</span>}
                  </p>
                ))}
            </dd>
          </div>
        )}
      </dl>
      <Actions datacenter={datacenter} />
    </Card>
  );
}

export function Actions({ datacenter }: Props): JSX.Element | null {
  const { id, name, own, status } = datacenter;
  if (!useSession().may("admin") || status === "leaving") return null;
  const button = (label: string, style = ""): JSX.Element => (
    <button
      type="button"
      class={`small ${style}`}
      aria-label={`${label} ${name}`}
      onClick={() =>
        navigate(hrefOf("datacenters", { action: label.toLowerCase(), id: String(id) }))
      }
    >
      {label}
    </button>
  );
  return (
    <div class="actions">
      {(!isAvailable(datacenter) || own?.id === null) &&
        button("Rejoin", datacenter.condition === "lostData" ? "primary" : "")}
      {button("Replace")}
      {button("Remove", "danger")}
    </div>
  );
}

/** The overview's status, except for the two that matter only to membership changes. */
export function badgeOf({ condition, status, health }: Datacenter): readonly [Tone, string] {
  if (status === "leaving") return ["neutral", "Leaving"];
  if (condition === "lostData") return ["bad", "Lost its data"];
  const { tone, label } = verdictOfMember(health);
  return [tone, label.charAt(0).toUpperCase() + label.slice(1)];
}

function roleOf({ votes, isCoordinator, status }: Datacenter): string {
  const role = votes ? "Voter" : status === "learning" ? "Learner" : "No vote";
  return isCoordinator ? `${role}, coordinator` : role;
}
