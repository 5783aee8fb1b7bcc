/**
 * One instance as each datacenter has it. It is not polled, because a response includes the values
 * that the instance writes.
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { InstanceResponse } from "../../../epoxy-client/src/core/types.ts";
import type { ClusterState } from "../../core/cluster.ts";
import { hrefOf, navigate } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Card, Empty, KeyLink } from "../../ui/layout.tsx";
import { Badge, ErrorNotice, Notice, sentenceOf } from "../../ui/notice.tsx";
import { useRecovery } from "./use-recovery.tsx";

type Copy = {
  readonly id: number;
  readonly instance: (InstanceResponse & { readonly path?: string | null }) | null;
  readonly error: { readonly message: string } | null;
};
type Props = { readonly name: string; readonly state: ClusterState };

const NAME = /^\d+\.\d+$/;
/** A batch may have thousands of commands and dependencies. */
const LISTED_MAX = 20;

export function InstanceLookup({ name, state }: Props): JSX.Element {
  const [lookups, setLookups] = useState(0);
  const lookUp = (event: Event): void => {
    event.preventDefault();
    const instance = String(
      new FormData(event.currentTarget as HTMLFormElement).get("instance"),
    ).trim();
    if (instance === name) setLookups(lookups + 1);
    else navigate(hrefOf("diagnostics", { instance }));
  };
  const form = (
    <form class="actions" onSubmit={lookUp}>
      <input
        key={name}
        name="instance"
        aria-label="Instance"
        placeholder="1.42"
        defaultValue={name}
        size={12}
        autocomplete="off"
        required
      />
      <button type="submit">Look up</button>
    </form>
  );
  return (
    <Card title={NAME.test(name) ? `Instance ${name}` : "Look up an instance"} actions={form}>
      {NAME.test(name) ? (
        <Copies key={`${name} ${lookups}`} name={name} state={state} />
      ) : (
        <Notice tone={name === "" ? "neutral" : "bad"}>
          An instance is named by the id of its datacenter and its slot, as in 1.42.
        </Notice>
      )}
    </Card>
  );
}

function Copies({ name, state }: Props): JSX.Element {
  const { get } = useSession();
  const { data, error, reload } = useLoad(
    (signal) => get<{ datacenters: readonly Copy[] }>(`/console/instances/${name}`, {}, signal),
    [name],
  );
  const { isAllowed, isBusy, notice, recover } = useRecovery(reload);
  if (data === undefined)
    return error === null ? (
      <Empty>Querying the datacenters…</Empty>
    ) : (
      <ErrorNotice error={error} />
    );
  if (data.datacenters.every((copy) => copy.instance === null && copy.error === null))
    return (
      <>
        {notice}
        <Empty>
          No datacenter has this instance. Either all have executed and pruned it, or it never
          existed.
        </Empty>
      </>
    );
  return (
    <>
      <ErrorNotice error={error} />
      {notice}
      <table class="stacked copies">
        <thead>
          <tr>
            {["Datacenter", "Status", "Ballot", "Depends on", "Commands"].map((column) => (
              <th key={column} scope="col">
                {column}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {data.datacenters.map(({ id, instance, error: failure }) => (
            <tr key={id}>
              <th scope="row">
                {state.cluster.replicas.find((member) => member.id === id)?.name ?? id}
              </th>
              {instance === null ? (
                <td colSpan={4} class="muted">
                  {failure === null
                    ? "Not in its log."
                    : `Not known: ${sentenceOf(failure.message)}`}
                </td>
              ) : (
                <Cells instance={instance} />
              )}
            </tr>
          ))}
        </tbody>
      </table>
      {isAllowed && (
        <div class="actions">
          <button type="button" disabled={isBusy} onClick={() => recover(name)}>
            Recover
          </button>
          <span class="muted">
            Recovery decides the instance now. It does not change one that is decided.
          </span>
        </div>
      )}
    </>
  );
}

function Cells({ instance }: { readonly instance: NonNullable<Copy["instance"]> }): JSX.Element {
  const { status, path, epoch, seq, ballot, deps, commands, nop, resubmittedAs } = instance;
  const link = (name: string) => <a href={hrefOf("diagnostics", { instance: name })}>{name}</a>;
  const dependencies = [
    ...(deps?.floor ?? []).map((name) => <>all up to {link(name)}</>),
    ...(deps?.explicit ?? []).map(link),
  ];
  const described = (commands ?? []).map((command) => (
    <>
      {command.kind} {"key" in command && <KeyLink name={command.key} />}
    </>
  ));
  return (
    <>
      <td>
        <Badge tone={status === "executed" || status === "committed" ? "good" : "warning"}>
          {status}
        </Badge>
        <p class="muted">
          {[`epoch ${epoch}`, seq != null && `seq ${seq}`, path && `path: ${path}`]
            .filter(Boolean)
            .join(", ")}
        </p>
        {resubmittedAs !== undefined && <p>Resubmitted as {link(resubmittedAs)}</p>}
      </td>
      <td data-label="Ballot">
        {ballot === undefined || ballot.counter === 0
          ? "the owner's"
          : `${ballot.counter} of datacenter ${ballot.replica}`}
      </td>
      <td data-label="Depends on">
        {dependencies.length === 0 ? "nothing" : <Listed items={dependencies} />}
      </td>
      <td data-label="Commands">
        {nop === true ? "Nop" : commands == null ? "not known there" : <Listed items={described} />}
      </td>
    </>
  );
}

function Listed({ items }: { readonly items: readonly JSX.Element[] }): JSX.Element {
  return (
    <ul>
      {items.slice(0, LISTED_MAX).map((item, i) => (
        <li key={i}>{item}</li>
      ))}
      {items.length > LISTED_MAX && <li class="muted">and {items.length - LISTED_MAX} more</li>}
    </ul>
  );
}
