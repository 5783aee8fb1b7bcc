/**
 * The subject of a log line, under the same names everywhere: one search finds all lines about an
 * instance or a peer.
 */
import { instanceName } from "../../protocol/ids.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { Epoch, InstanceId, ReplicaId } from "../../protocol/types.ts";
import type { Logger } from "../ports.ts";

export type Subject = {
  readonly instance?: InstanceId | null;
  readonly epoch?: Epoch;
  readonly peer?: ReplicaId;
};

/**
 * A logger whose lines all have `instance` (R.SLOT), `epoch` and `peer`, as far as they are given.
 */
export function about(log: Logger, { instance, epoch, peer }: Subject): Logger {
  const names = {
    ...(instance == null ? {} : { instance: instanceName(instance) }),
    ...(epoch === undefined ? {} : { epoch }),
    ...(peer === undefined ? {} : { peer }),
  };
  return {
    debug: (fields, message) => log.debug({ ...names, ...fields }, message),
    info: (fields, message) => log.info({ ...names, ...fields }, message),
    warn: (fields, message) => log.warn({ ...names, ...fields }, message),
    error: (fields, message) => log.error({ ...names, ...fields }, message),
  };
}

/** The instance that a request is about, if it is about one. */
export function instanceOf(request: PeerRequest): Pick<Subject, "instance"> {
  return "id" in request ? { instance: request.id } : {};
}
