import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ChangeResponse } from "../../../epoxy-client/src/client.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { Sentence } from "../../ui/health.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import { coordinatorProblemOf, type Datacenter } from "./datacenters.ts";
import { ForecastView } from "./forecast.tsx";
import { forecastOf } from "./tolerance.ts";

type Props = {
  readonly target: Datacenter;
  readonly datacenters: readonly Datacenter[];
  onAccepted(response: ChangeResponse): void;
  onClose(): void;
};

export function RemoveDialog({ target, datacenters, onAccepted, onClose }: Props): JSX.Element {
  const { client } = useSession();
  const [typed, setTyped] = useState("");
  const action = useAction();
  const forecast = forecastOf(datacenters, { removes: target.id, addsVoter: false });
  const coordinatorProblem = coordinatorProblemOf(datacenters);
  const isConfirmed = typed.trim() === target.name && forecast.after.voters > 0;
  const submit = (): void => {
    if (isConfirmed) action.run(async () => onAccepted(await client.removeReplica(target.id)));
  };
  const button = {
    label: `Remove ${target.name}`,
    isDanger: true,
    isDisabled: !isConfirmed || action.isBusy,
  };
  return (
    <Dialog title={`Remove ${target.name}`} onClose={onClose} onSubmit={submit} submit={button}>
      <p class="muted">
        It can come back only with an empty store. It keeps its data, the peer secret and the
        tokens, so rotate those unless you still control its machines.
      </p>
      <ForecastView forecast={forecast} />
      {target.isHere && (
        <Notice tone="warning">
          This datacenter serves this page. Open the console of another one to follow the change.
        </Notice>
      )}
      {coordinatorProblem !== null && (
        <Notice tone="warning">
          <Sentence text={coordinatorProblem} />
        </Notice>
      )}
      <label class="field">
        Type {target.name} to confirm
        <input
          value={typed}
          autocomplete="off"
          autocapitalize="off"
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </label>
      <ErrorNotice error={action.error} />
    </Dialog>
  );
}
