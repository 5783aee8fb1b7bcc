/**
 * Finds a datacenter by the name or id that a user gives. Digits are always an id, even if a
 * datacenter has that name.
 */

import { describeStep, stepsInProgress } from "../admin/health/change-steps.ts";
import type { Client } from "../epoxy-client/src/client.ts";
import type { Member } from "../epoxy-client/src/core/types.ts";
import { integer } from "./context.ts";
import { UsageError } from "./exit.ts";

/** @throws UsageError if no datacenter has this name, or more than one has it */
export async function datacenterId(client: Pick<Client, "cluster">, text: string): Promise<number> {
  if (/^\d+$/.test(text)) return integer("ID", text, { min: 1, max: 8_191 });
  const cluster = await client.cluster();
  const { replicas } = cluster;
  const [found, ...others] = replicas.filter(({ name }) => name === text);
  if (found === undefined) {
    const step = stepsInProgress(cluster).get(text);
    if (step !== undefined)
      throw new UsageError(
        `${text} is still being added, and has no id yet: ${describeStep(step)}. ${howToCorrect(text)}`,
      );
    throw new UsageError(
      `there is no datacenter ${JSON.stringify(text)}; there are ${listed(replicas)}`,
    );
  }
  // A leaving datacenter and its replacement may have the same name.
  if (others.length > 0)
    throw new UsageError(
      `more than one datacenter is named ${text}: give the id, of ${listed([found, ...others])}`,
    );
  return found.id;
}

function howToCorrect(name: string): string {
  return `If an address is wrong, give the right ones: epoxy members add ${name} --peer-url URL --api-url URL. To cancel all changes that are in progress: epoxy members cancel`;
}

function listed(replicas: readonly Member[]): string {
  return replicas.map(({ id, name, status }) => `${id} (${name}, ${status})`).join(", ") || "none";
}
