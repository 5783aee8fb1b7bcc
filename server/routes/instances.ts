import type { FastifyInstance } from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";
import { frontierIds } from "../../protocol/frontier.ts";
import { instanceName, parseInstanceName } from "../../protocol/ids.ts";
import type { InstanceId, InstanceRecord } from "../../protocol/types.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { expected } from "../http/json.ts";
import { measuredPayload } from "../http/large-json.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { commandToJson } from "./commands.ts";
import { InstanceParameter, InstanceResponse } from "./schemas/diagnostics.ts";
import { TimeoutHeaders } from "./schemas/headers.ts";

export function addInstanceRoutes(app: FastifyInstance, deps: AppDeps, admission: Admission): void {
  const { replica } = deps;
  const common = {
    tags: ["instances"],
    params: InstanceParameter,
    documented: { response: { 200: InstanceResponse } },
  };
  type Named = { Params: { name: string } };
  app.get<Named>(
    "/v1/instances/:name",
    {
      config: { scope: "read" },
      schema: {
        ...common,
        operationId: "getInstance",
        summary: "One instance of this replica's log",
      },
    },
    async ({ params }, reply) =>
      measuredPayload(reply, admission, await instanceHere(deps, params.name)),
  );
  app.post<Named>(
    "/v1/instances/:name/recover",
    {
      config: { scope: "admin" },
      schema: {
        ...common,
        operationId: "recoverInstance",
        summary: "Recover an instance now, and return what was decided",
        headers: TimeoutHeaders,
      },
    },
    async (request) => {
      return instanceToJson(
        await replica.recover(instanceIdOf(request.params.name), timeoutOf(request.headers)),
      );
    },
  );
}

/** @throws EpoxyError badRequest, notReady, notFound */
export async function instanceHere(deps: AppDeps, name: string): Promise<object> {
  const id = instanceIdOf(name);
  deps.replica.assertPermits("readMetadata");
  const record = await deps.replica.instance(id);
  if (record !== null) return instanceToJson(record);
  throw new EpoxyError(
    "notFound",
    "this replica's log has no such instance: it was never proposed, or every datacenter has executed it and it was dropped",
    { instance: id },
  );
}

/** @throws EpoxyError badRequest */
export function instanceIdOf(name: string): InstanceId {
  const id = parseInstanceName(name);
  if (id === null) throw expected("the instance in the path", "R.SLOT, like 1.42");
  return id;
}

export function instanceToJson(record: InstanceRecord): object {
  const { value } = record;
  const { epoch, counter, replica } = record.ballot;
  return {
    instance: instanceName(record.id),
    status: record.executed ? "executed" : record.phase,
    epoch: record.epoch,
    ballot: { epoch, counter, replica },
    /** null when this replica does not know them. A Nop has none. */
    commands:
      value === null
        ? null
        : value === "nop"
          ? []
          : value.entries.flatMap((entry) => entry.commands.map(commandToJson)),
    nop: value === "nop",
    /**
     * `floor` names the last instance of each column up to which all are included; `explicit` lists
     * single ones.
     */
    deps: {
      floor: frontierIds(record.deps.floor).map(instanceName),
      explicit: record.deps.explicit.map(instanceName),
    },
    seq: value === null || value === "nop" ? null : value.seq,
    path: record.path,
    ...(record.resubmittedAs === null ? {} : { resubmittedAs: instanceName(record.resubmittedAs) }),
  };
}
