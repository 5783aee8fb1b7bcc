import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";
import type { Entry } from "../../../lib/input/entry-formats.ts";
import { binaryOf, fromBinary, labelOf, lineOf } from "../../core/bytes.ts";
import { Notice } from "../../ui/notice.tsx";
import type { ImportOptions } from "./import-plan.ts";

type Props = {
  readonly folder: WireBytes;
  readonly entries: readonly Entry[];
  onChange(change: Pick<ImportOptions, "stripPrefix" | "prefix">): void;
};

/** Offers to import into the open folder, if the file has keys outside it. */
export function OtherFolder({ folder, entries, onChange }: Props): JSX.Element | null {
  const source = useMemo(() => {
    const names = entries.map(({ key }) => binaryOf(key));
    const open = binaryOf(folder);
    return names.every((name) => name.startsWith(open)) ? null : fromBinary(commonFolderOf(names));
  }, [entries, folder]);
  if (source === null) return null;
  return (
    <Notice tone="warning">
      <p>
        The file has keys outside the open folder <span class="bytes">{labelOf(folder, 100)}</span>.
      </p>
      {fitsField(source) && fitsField(folder) && (
        <button type="button" onClick={() => onChange({ stripPrefix: source, prefix: folder })}>
          Import into the open folder
        </button>
      )}
    </Notice>
  );
}

function commonFolderOf(names: readonly string[]): string {
  const folderOf = (name: string): string => name.slice(0, name.lastIndexOf("/") + 1);
  let common = folderOf(names[0] ?? "");
  for (const name of names) while (!name.startsWith(common)) common = folderOf(common.slice(0, -1));
  return common;
}

function fitsField(name: WireBytes): name is string {
  return lineOf(name) === name;
}
