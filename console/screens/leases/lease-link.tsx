import type { JSX } from "preact";
import { hrefOf } from "../../core/router.ts";

export function LeaseLink({ id }: { readonly id: string }): JSX.Element {
  return (
    <a class="bytes" href={hrefOf("leases", { lease: id })}>
      {id}
    </a>
  );
}
