/**
 * Creates the search attributes that the workflows set. While Temporal lacks one, every workflow
 * task that sets it fails.
 */

import { Connection, type ConnectionOptions } from "@temporalio/client";
import type { Logger } from "../../proposals/ports.ts";
import { searchAttributeArguments, searchAttributes } from "../../workflows/search-attributes.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";
import { GRPC, grpcCode, isNoResponse } from "./connection.ts";

const SETUP_MS = 5_000;
/** Values of the enum `IndexedValueType` in Temporal's gRPC API. */
const INDEXED_VALUE_TYPES = { KEYWORD: 2, INT: 3, KEYWORD_LIST: 7 } as const;
const attributes = Object.values(searchAttributes);

/** For messages, in the form of Temporal's command line. */
export const searchAttributesWanted = searchAttributeArguments.join(", ");

/**
 * The attributes that the namespace lacks; null if Temporal refuses the check. Probes each
 * attribute with a search, since only an operator may list them, and Temporal Cloud grants nobody
 * that permission.
 *
 * @throws if Temporal does not respond, or has no such namespace
 */
export async function missingSearchAttributes(
  connection: Connection,
  namespace: string,
): Promise<readonly string[] | null> {
  const isKnown = async (name: string) => {
    try {
      await connection.workflowService.countWorkflowExecutions({
        namespace,
        query: `${name} IS NULL`,
      });
      return true;
    } catch (error) {
      if (grpcCode(error) === GRPC.invalidArgument) return false;
      throw error;
    }
  };
  try {
    const known = await connection.withDeadline(Date.now() + SETUP_MS, () =>
      Promise.all(attributes.map(({ name }) => isKnown(name))),
    );
    return attributes.flatMap(({ name }, index) => (known[index] === true ? [] : [name]));
  } catch (error) {
    const code = grpcCode(error);
    if (code === GRPC.permissionDenied || code === GRPC.unimplemented) return null;
    throw error;
  }
}

/**
 * Creates missing attributes, where Temporal lets a worker do that, as its dev server does.
 * Otherwise logs what its operator must create.
 *
 * @throws if it cannot connect, or if Temporal lacks an attribute and does not respond to its
 *   creation
 */
export async function registerSearchAttributes(
  options: ConnectionOptions,
  namespace: string,
  log: Logger,
): Promise<void> {
  const connection = Connection.lazy(options);
  try {
    // `Connection.connect` would leave the connection open when it fails.
    await connection.ensureConnected();
    const missing = await missingSearchAttributes(connection, namespace).catch(
      logAndReturn(log, "the search attributes could not be listed", null),
    );
    if (missing?.length !== 0) await create(connection, namespace, missing, log);
  } finally {
    await connection.close();
  }
}

async function create(
  connection: Connection,
  namespace: string,
  missing: readonly string[] | null,
  log: Logger,
): Promise<void> {
  const wanted = attributes.filter(({ name }) => missing === null || missing.includes(name));
  const types = Object.fromEntries(
    wanted.map(({ name, type }) => [name, INDEXED_VALUE_TYPES[type]]),
  );
  try {
    await connection.withDeadline(Date.now() + SETUP_MS, () =>
      connection.operatorService.addSearchAttributes({ namespace, searchAttributes: types }),
    );
    log.info(
      { searchAttributes: wanted.map(({ name }) => name) },
      "search attributes were registered",
    );
  } catch (error) {
    // Another worker that started at the same time has created them.
    if (grpcCode(error) === GRPC.alreadyExists) return;
    // If it is unknown whether any are missing, the worker starts, since they may all exist.
    if (missing !== null && isNoResponse(error)) throw error;
    const text = error instanceof Error ? error.message : String(error);
    const advice = `ask Temporal's operator to create in namespace ${namespace}: ${searchAttributesWanted}`;
    if (missing === null)
      log.warn(
        { error: text },
        `Temporal does not report whether it has the search attributes, without which members cannot be changed. If not, ${advice}`,
      );
    else
      log.error(
        { error: text, missing },
        `search attributes are missing, and without them members cannot be changed: ${advice}`,
      );
  }
}
