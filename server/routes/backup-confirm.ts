/**
 * `POST /v1/backup/confirm`. A server cannot know whether a backup that it has sent was saved, so
 * only confirmed ones count as good.
 */

import type { FastifyInstance } from "fastify";
import { Type } from "typebox";
import { recordBackup } from "../backup/last-backup.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { asObject } from "../http/fields.ts";
import { expected } from "../http/json.ts";
import { open } from "./schemas/primitives.ts";

export function addBackupConfirmRoute(app: FastifyInstance, deps: AppDeps): void {
  const schema = {
    tags: ["cluster"],
    operationId: "confirmBackup",
    summary:
      "Record for the metrics that a backup was saved completely. The body is its first line",
    body: open("BackupHeader", {
      clusterId: Type.String(),
      takenAt: Type.String(),
      stale: Type.Boolean(),
    }),
    response: {
      200: open("BackupConfirmed", {
        lastBackupAt: Type.String({ description: "When the newest confirmed backup began." }),
      }),
    },
  };
  // The schema is only documentation.
  const noCheck = () => () => true;
  app.post(
    "/v1/backup/confirm",
    { config: { scope: "admin" }, schema, validatorCompiler: noCheck },
    async ({ body }) => {
      const { clusterId, takenAt, stale } = asObject(body, "the body");
      const takenAtMs = typeof takenAt === "string" ? Date.parse(takenAt) : Number.NaN;
      if (!(takenAtMs >= 0) || new Date(takenAtMs).toISOString() !== takenAt)
        throw expected("takenAt", "a time like 2026-01-31T03:00:00.000Z");
      if (stale !== false) throw expected("stale", "false, because a stale backup does not count");
      deps.replica.assertPermits("backUp");
      const own = deps.replica.report().clusterId;
      if (clusterId !== own) throw expected("clusterId", `the id of this cluster, ${own}`);
      return { lastBackupAt: new Date(await recordBackup(deps, takenAtMs)).toISOString() };
    },
  );
}
