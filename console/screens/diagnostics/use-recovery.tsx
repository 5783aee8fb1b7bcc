import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useCluster } from "../../core/cluster.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";

export type Recovery = {
  readonly isAllowed: boolean;
  readonly isBusy: boolean;
  /** The progress or the result of the last recovery. */
  readonly notice: JSX.Element | null;
  recover(instance: string): void;
};

export function useRecovery(onRecovered?: () => void): Recovery {
  const { client, may } = useSession();
  const { reload } = useCluster();
  const { isBusy, error, run } = useAction();
  const [text, setText] = useState("");
  const recover = (instance: string): void =>
    run(async () => {
      setText(`Recovering ${instance}…`);
      const { status, nop } = await client.recover(instance);
      setText(
        `Instance ${instance} is ${status}${nop === true ? " as a Nop: its commands were abandoned" : ""}.`,
      );
      reload();
      onRecovered?.();
    });
  const progress = text === "" ? null : <Notice tone={isBusy ? "neutral" : "good"}>{text}</Notice>;
  return {
    isAllowed: may("admin"),
    isBusy,
    notice: error === null ? progress : <ErrorNotice error={error} />,
    recover,
  };
}
