/**
 * Shows whether every datacenter supports the new format. The server checks that again before it
 * upgrades.
 */
import type { JSX } from "preact";
import { useCluster } from "../../core/cluster.ts";
import { useHealth } from "../../core/health.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { Badge, ErrorNotice, Notice } from "../../ui/notice.tsx";

type Props = { readonly format: number; onClose(): void; onUpgraded(format: number): void };

export function UpgradeDialog({ format, onClose, onUpgraded }: Props): JSX.Element {
  const { client } = useSession();
  const { reload } = useCluster();
  const health = useHealth();
  const { isBusy, error, run } = useAction();
  const checks = (health?.members ?? []).map(({ id, name, reachable, knowsFormat }) => {
    if (!reachable)
      return { id, ok: false, text: `${name} does not respond. Start it, or remove it.` };
    if (knowsFormat < format)
      return {
        id,
        ok: false,
        text: `${name} has a process that supports only format ${knowsFormat}. Restart it with the newer build.`,
      };
    return { id, ok: true, text: `${name} supports format ${format}.` };
  });
  const hasQuorum = health?.summary.state !== "unavailable";
  const isReady = hasQuorum && checks.every(({ ok }) => ok);
  const upgrade = (): void =>
    run(async () => {
      onUpgraded((await client.upgrade()).format);
      reload();
      onClose();
    });
  const button = {
    label: isBusy ? "Upgrading…" : "Upgrade",
    isDanger: true,
    isDisabled: !isReady || isBusy,
  };
  return (
    <Dialog
      title={`Upgrade to format ${format}`}
      onClose={onClose}
      onSubmit={upgrade}
      submit={button}
    >
      <ul class="upgrade-checks">
        {checks.map(({ id, ok, text }) => (
          <li key={id}>
            <Badge tone={ok ? "good" : "bad"}>{ok ? "ok" : "blocked"}</Badge> {text}
          </li>
        ))}
      </ul>
      {!hasQuorum && <Notice tone="bad">An upgrade needs a quorum.</Notice>}
      <Notice tone="warning">
        <strong>This cannot be undone.</strong> Builds that do not support format {format} can no
        longer run in this cluster. Writes pause briefly.
      </Notice>
      <ErrorNotice error={error} />
    </Dialog>
  );
}
