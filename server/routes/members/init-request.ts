/** The request to form a cluster, as a client or another datacenter sends it. */
import { EpoxyError } from "../../../protocol/errors.ts";
import { fixedLimits } from "../../../protocol/limits.ts";
import { CONTROL_CHARACTER, parseMember } from "../../../protocol/parse-member.ts";
import { isHttpUrl } from "../../http/http-url.ts";
import type { Listed } from "./candidate.ts";

export type InitRequest = {
  readonly datacenters: readonly Listed[];
  readonly single: boolean;
  readonly purgeTombstones: boolean;
};

/** @throws EpoxyError badRequest */
export function parseInitRequest(body: unknown): InitRequest {
  const {
    datacenters: given,
    single,
    purgeTombstones,
  } = Object(body) as {
    readonly datacenters?: unknown;
    readonly single?: unknown;
    readonly purgeTombstones?: unknown;
  };
  if (!Array.isArray(given) || given.length === 0)
    throw refusal("the list of datacenters is empty");
  if (given.length > fixedLimits.votersMax)
    throw refusal(
      `at most ${fixedLimits.votersMax} datacenters can vote: list those, and add the others as learners afterwards`,
    );
  if (given.length === 1 && single !== true)
    throw refusal(
      "only one datacenter is listed. List all of them. For a cluster of one, which loses its data with that disk, give --single (in the API: single)",
    );
  if (given.length > 1 && single === true)
    throw refusal(`--single is for one datacenter, but ${given.length} are listed`);
  const datacenters = given.map(parseListed);
  for (const field of ["name", "peerUrl"] as const) {
    const values = datacenters.map((each) => each[field]);
    const repeated = values.find((value, i) => values.indexOf(value) !== i);
    if (repeated !== undefined) throw refusal(`${repeated} is listed twice`);
  }
  return { datacenters, single: single === true, purgeTombstones: purgeTombstones !== false };
}

function parseListed(entry: unknown, index: number): Listed {
  const { name, peerUrl } = Object(entry) as Readonly<Record<string, unknown>>;
  const parsed = parseMember({ name, peerUrl, apiUrl: peerUrl });
  if (parsed.kind === "refused")
    throw refusal(`datacenter ${index + 1} of the list: ${parsed.message}`);
  const { member } = parsed;
  if (!isHttpUrl(member.peerUrl) || CONTROL_CHARACTER.test(member.peerUrl))
    throw refusal(`the peerUrl of ${member.name} must be a URL like https://host:7111`);
  return { name: member.name, peerUrl: member.peerUrl };
}

function refusal(reason: string): EpoxyError {
  return new EpoxyError("badRequest", `no cluster was formed: ${reason}`);
}
