/**
 * Adds, replaces or rejoins a datacenter. Each begins with a check of the datacenter that will
 * join.
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { ChangeResponse, Client, NewMember } from "../../../epoxy-client/src/client.ts";
import type { CandidateCheck } from "../../../server/routes/members/candidate-check.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { Sentence } from "../../ui/health.tsx";
import { Badge, ErrorNotice, Notice } from "../../ui/notice.tsx";
import { coordinatorProblemOf, type Datacenter } from "./datacenters.ts";
import { ForecastView } from "./forecast.tsx";
import { forecastOf } from "./tolerance.ts";

export type Join =
  | { readonly kind: "add"; readonly target?: undefined }
  | { readonly kind: "replace" | "rejoin"; readonly target: Datacenter };
type Props = {
  readonly join: Join;
  readonly datacenters: readonly Datacenter[];
  onAccepted(response: ChangeResponse): void;
  onClose(): void;
};
type Fields = {
  readonly name: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
  readonly isLearner: boolean;
};

const VERBS = { add: "Add", replace: "Replace", rejoin: "Rejoin" } as const;
const EXPLANATIONS = {
  add: "Start the new datacenter with an empty store first. It receives a snapshot while the cluster keeps serving.",
  replace:
    "Start the new datacenter with an empty store first. The old one is removed once the new one has joined, and may be down.",
  rejoin:
    "Start the datacenter with an empty store first. Its lost replica is removed, and it joins again under a new id.",
} as const;

export function JoinDialog({ join, datacenters, onAccepted, onClose }: Props): JSX.Element {
  const session = useSession();
  const { kind, target } = join;
  const { name = "", peerUrl = "" } = kind === "rejoin" ? target : {};
  const [fields, setFields] = useState<Fields>({ name, peerUrl, apiUrl: "", isLearner: false });
  const listed = {
    name: fields.name.trim(),
    peerUrl: fields.peerUrl.trim(),
    apiUrl: fields.apiUrl.trim(),
  };
  const [checked, setChecked] = useState<(CandidateCheck & { readonly of: string }) | null>(null);
  const action = useAction();
  // A result is valid only for the name and addresses that were checked.
  const result = checked?.of === JSON.stringify(listed) ? checked : null;
  const taken = datacenters.find(
    (each) => kind !== "rejoin" && each.name === listed.name && each.id !== target?.id,
  );
  const hasPassed =
    result?.checks.every(({ problem }) => problem === null) === true && taken === undefined;
  const check = (): void =>
    action.run(async () => {
      setChecked(null);
      setChecked({
        ...(await session.get<CandidateCheck>("/console/candidate", listed)),
        of: JSON.stringify(listed),
      });
    });
  const submit = (): void => {
    const member = {
      ...listed,
      apiUrl: listed.apiUrl || (result?.apiUrl ?? ""),
      voter: !fields.isLearner,
    };
    action.run(async () => onAccepted(await send(session.client, join, member)));
  };
  useEffect(() => (kind === "rejoin" ? check() : undefined), []);
  const coordinatorProblem =
    kind === "rejoin" && target.isCoordinator ? null : coordinatorProblemOf(datacenters);
  const title = `${VERBS[kind]} ${target?.name ?? "a datacenter"}`;
  // Two buttons, so that a double click or a repeated Enter on the check cannot change the members.
  const buttons = (
    <>
      <button type="submit">{action.isBusy && result === null ? "Checking…" : "Check"}</button>
      <button type="button" class="primary" disabled={!hasPassed || action.isBusy} onClick={submit}>
        {VERBS[kind]}
      </button>
    </>
  );
  return (
    <Dialog title={title} onClose={onClose} onSubmit={check} actions={buttons}>
      <p class="muted">{EXPLANATIONS[kind]}</p>
      {kind !== "rejoin" && (
        <Form
          fields={fields}
          reportedApiUrl={result?.apiUrl ?? null}
          canBeLearner={kind === "add"}
          onChange={setFields}
        />
      )}
      {taken !== undefined && !action.isBusy && (
        <Notice tone="bad">
          {taken.name} is a member already. If it has lost its data, use Rejoin instead.
        </Notice>
      )}
      {result !== null && <Checks checks={result.checks} />}
      {hasPassed && listed.apiUrl !== "" && listed.apiUrl !== result?.apiUrl && (
        <Notice tone="warning">
          Its settings have the API address {result?.apiUrl}. Keep {listed.apiUrl} only if clients
          reach it there, as through a load balancer.
        </Notice>
      )}
      <ForecastView
        forecast={forecastOf(datacenters, {
          removes: target?.id ?? null,
          addsVoter: target?.votes ?? !fields.isLearner,
        })}
      />
      {coordinatorProblem !== null && (
        <Notice tone="warning">
          <Sentence text={coordinatorProblem} />
        </Notice>
      )}
      <ErrorNotice error={action.error} />
    </Dialog>
  );
}

function send(
  client: Client,
  { kind, target }: Join,
  { voter = true, ...member }: NewMember,
): Promise<ChangeResponse> {
  if (kind === "add") return client.addReplica({ ...member, voter });
  // A replacement inherits the role of the datacenter that it replaces.
  return kind === "replace" ? client.replaceReplica(target.id, member) : client.rejoin(target.name);
}

type FormProps = {
  readonly fields: Fields;
  readonly reportedApiUrl: string | null;
  readonly canBeLearner: boolean;
  onChange(update: (fields: Fields) => Fields): void;
};

function Form({ fields, reportedApiUrl, canBeLearner, onChange }: FormProps): JSX.Element {
  const set = (change: Partial<Fields>): void => onChange((last) => ({ ...last, ...change }));
  const input = (
    name: "name" | "peerUrl" | "apiUrl",
    label: string,
    placeholder: string,
  ): JSX.Element => (
    <label class="field">
      {label}
      <input
        value={fields[name]}
        placeholder={placeholder}
        required={name !== "apiUrl"}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => set({ [name]: event.currentTarget.value })}
      />
    </label>
  );
  return (
    <>
      {input("name", "Name", "osaka")}
      <div class="address-fields">
        {input("peerUrl", "Peer address", "https://10.4.0.1:7111")}
        {input("apiUrl", "API address (optional)", reportedApiUrl ?? "From its settings")}
      </div>
      {canBeLearner && (
        <label>
          <input
            type="checkbox"
            checked={fields.isLearner}
            onChange={(event) => set({ isLearner: event.currentTarget.checked })}
          />{" "}
          Add as a learner, which does not vote
        </label>
      )}
    </>
  );
}

function Checks({ checks }: Pick<CandidateCheck, "checks">): JSX.Element {
  return (
    <div role="status">
      <ul class="candidate-checks" aria-label="Checks">
        {checks.map(({ title, problem }) => (
          <li key={title}>
            <Badge tone={problem === null ? "good" : "bad"}>
              {problem === null ? "Passed" : "Failed"}
            </Badge>
            <div>
              {title}
              {problem !== null && (
                <p class="muted">
                  <Sentence text={problem} />
                </p>
              )}
            </div>
          </li>
        ))}
      </ul>
    </div>
  );
}
