import { findHelm, hasPython, onPath, pythonWanted } from "../tools.mjs";
import { findEngine } from "./image.mjs";

/**
 * @param {readonly string[]} others the programs that must be on PATH, besides Helm and a container
 *   engine
 * @param {{ withPython?: boolean }} [needs]
 * @throws {Error} that names every missing program
 */
export function requirePrograms(others, { withPython = false } = {}) {
  const helm = findHelm();
  const engine = findEngine();
  const missing = others.filter((name) => onPath(name) === null);
  if (withPython && !hasPython()) missing.push(pythonWanted);
  if (helm !== null && engine !== null && missing.length === 0) return { helm, engine };
  if (helm === null) missing.push("Helm 3 or newer");
  if (engine === null) missing.push("Buildah or Docker with buildx");
  throw new Error(`install these programs first: ${missing.join(", ")}.`);
}
