/** The progress of a membership change, as the coordinator's workflow reports it. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ChangeResponse } from "../../../epoxy-client/src/client.ts";
import type { ReconfigurationView } from "../../../server/http/app-deps.ts";
import { formatCount, formatDateTime, formatDuration } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { Sentence } from "../../ui/health.tsx";
import { Card } from "../../ui/layout.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import {
  coordinatorProblemOf,
  type Datacenter,
  reconfigurationOf,
  workflowLinkOf,
} from "./datacenters.ts";

type Props = {
  readonly datacenters: readonly Datacenter[];
  /**
   * The generation of this tab's last request. The overview may not show it yet, because servers
   * cache a settled state.
   */
  readonly accepted: number;
  onAccepted(response: ChangeResponse): void;
};

const STEPS = [
  { label: "Prepare", phases: ["checking"] },
  { label: "Transfer the snapshot", phases: ["learning"] },
  { label: "Change the voters", phases: ["freezing", "closing", "draining", "activating"] },
  { label: "Done", phases: ["settled"] },
];

export function ChangeCard({ datacenters, accepted, onAccepted }: Props): JSX.Element {
  const session = useSession();
  const [cancelling, setCancelling] = useState<number | null>(null);
  const change = reconfigurationOf(datacenters);
  const isPending = change !== null && change.generation < accepted;
  const isRunning = change !== null && (isPending || change.phase !== "settled");
  const link = workflowLinkOf(
    change ?? datacenters.find((each) => each.isCoordinator)?.own ?? null,
  );
  const actions = (
    <>
      {link !== null && (
        <a href={link} target="_blank" rel="noreferrer">
          Open in Temporal
        </a>
      )}
      {isRunning && session.may("admin") && (
        <button
          type="button"
          class="small danger"
          onClick={() => setCancelling(Math.max(accepted, change.generation))}
        >
          Cancel the change
        </button>
      )}
    </>
  );
  const unknown =
    "The coordinator does not respond, so the state of changes is not known. Check its worker and its Temporal.";
  const problem = coordinatorProblemOf(datacenters) ?? (change === null ? unknown : null);
  return (
    <Card title="Membership change" actions={actions}>
      {problem !== null && (
        <Notice tone="warning">
          <Sentence text={problem} />
        </Notice>
      )}
      {change !== null && (
        <p class="muted" role="status">
          {isPending
            ? "The coordinator has accepted the request."
            : isRunning
              ? "A change is in progress."
              : "No change is in progress."}{" "}
          {!isPending &&
            `${isRunning ? "It began at" : "The members have been settled since"} ${formatDateTime(change.since)}.`}
        </p>
      )}
      {isRunning && <Steps phase={change.phase === "settled" ? "checking" : change.phase} />}
      {isRunning && change.replicas.length > 0 && (
        <Progress replicas={change.replicas} datacenters={datacenters} />
      )}
      {cancelling !== null && (
        <CancelDialog
          generation={cancelling}
          onAccepted={onAccepted}
          onClose={() => setCancelling(null)}
        />
      )}
    </Card>
  );
}

function Steps({ phase }: { readonly phase: string }): JSX.Element {
  const current = STEPS.findIndex(({ phases }) => phases.includes(phase));
  return (
    <ol class="change-steps" aria-label="Phases">
      {STEPS.map(({ label }, i) => (
        <li
          key={label}
          class={i < current ? "past" : undefined}
          aria-current={i === current ? "step" : undefined}
        >
          {label}
        </li>
      ))}
    </ol>
  );
}

function Progress({
  replicas,
  datacenters,
}: Pick<ReconfigurationView, "replicas"> & Pick<Props, "datacenters">): JSX.Element {
  return (
    <ul class="change-progress">
      {replicas.map(({ id, name, stage, since, lag, ratePerSecond, error }) => {
        const cause = stallCauseOf(datacenters.find((each) => each.id === id)) ?? error;
        const leftMs =
          lag !== null && ratePerSecond !== null && ratePerSecond > 0
            ? (1_000 * lag) / ratePerSecond
            : null;
        return (
          <li key={`${id} ${name}`}>
            <p>
              <strong>{name}</strong>: {stage}
              <span class="muted">
                {` · ${formatDuration(Math.max(1_000, Date.now() - since))}`}
                {lag !== null &&
                  lag > 0 &&
                  ` · ${formatCount(lag)} log ${lag === 1 ? "entry" : "entries"} behind`}
                {leftMs !== null && leftMs > 0 && ` · about ${formatDuration(leftMs)} left`}
              </span>
            </p>
            {cause !== null && (
              <Notice tone="warning">
                <Sentence text={cause} /> The change continues by itself once this is corrected.
              </Notice>
            )}
          </li>
        );
      })}
    </ul>
  );
}

/**
 * The coordinator sees no error while it waits for a snapshot transfer that the joining datacenter
 * cannot run.
 */
function stallCauseOf(datacenter: Datacenter | undefined): string | null {
  if (datacenter === undefined || datacenter.votes || datacenter.status === "leaving") return null;
  const { name, own, condition, problem } = datacenter;
  if (own?.hasWorker === false)
    return `${name} has no worker: run it with \`epoxy start\`, or start \`epoxy worker\` beside its server`;
  if (condition === "down")
    return `${name} does not respond: start its server, or check its peer address`;
  return condition === "notReady" ? `${name} is not ready: ${problem}` : null;
}

type CancelProps = Pick<Props, "onAccepted"> & { readonly generation: number; onClose(): void };

/**
 * It names the generation that was shown, so that it cannot cancel a change that someone else began
 * since.
 */
function CancelDialog({ generation, onAccepted, onClose }: CancelProps): JSX.Element {
  const { client } = useSession();
  const action = useAction();
  const submit = (): void =>
    action.run(async () => {
      onAccepted(await client.cancelReconfiguration(generation));
      onClose();
    });
  const button = { label: "Cancel the change", isDanger: true, isDisabled: action.isBusy };
  return (
    <Dialog
      title="Cancel the membership change"
      closeLabel="Let it continue"
      onClose={onClose}
      onSubmit={submit}
      submit={button}
    >
      <p>
        Datacenters that vote now stay. Those that are still joining are removed, and need an empty
        store before they are added again.
      </p>
      <ErrorNotice error={action.error} />
    </Dialog>
  );
}
