// Validates the arguments of building and publishing. No destination has a default.
import { resolve } from "node:path";

export const architectures = ["amd64", "arm64"];

/**
 * npm runs a script in the checkout, and a relative path is meant from where npm was called.
 *
 * @param {string} flag
 * @param {string | undefined} text
 */
export function parseFolder(flag, text = "") {
  if (text === "") throw new Error(`${flag} needs a folder.`);
  return resolve(process.env["INIT_CWD"] ?? "", text);
}

/**
 * An image's name must be in lower case, and an owner's on GitHub need not be. Without a host, the
 * tools would choose Docker Hub.
 *
 * @param {string | undefined} text
 */
export function parseRegistry(text = "") {
  const registry = text.toLowerCase();
  const [host = "", ...path] = registry.split("/");
  const isHost = /^[a-z\d][a-z\d.-]*(:\d+)?$/.test(host) && /[.:]/.test(host);
  if (isHost && path.every((part) => /^[a-z\d][\w.-]*$/.test(part))) return registry;
  throw new Error(
    `--registry needs a host and an optional path, such as registry.example.com/team, not "${text}".`,
  );
}

/**
 * @param {string} flag
 * @param {string | undefined} text
 */
export function parseUrl(flag, text = "") {
  const url = /^https?:\/\//.test(text) && URL.canParse(text) ? new URL(text) : null;
  // The URL is printed, or written into the packages.
  if (url === null || url.username !== "" || url.password !== "")
    throw new Error(`${flag} needs an HTTP or HTTPS URL without credentials.`);
  return url.href.replace(/\/$/, "");
}

/** @param {string} text */
export function parseArchitectures(text = process.arch.replace("x64", "amd64")) {
  const wanted = new Set(text.split(","));
  if ([...wanted].every((each) => architectures.includes(each))) return wanted;
  throw new Error(
    `--arch must be ${architectures.join(", ")} or ${architectures.join(",")}, not "${text}".`,
  );
}
