/**
 * `epoxy secrets generate`, `client` and `renew`. Each checks all of its input before it writes a
 * file, and none prints a secret.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { shellWord } from "../../lib/input/shell-word.ts";
import { dayOf } from "../../server/access/certificates.ts";
import { certificatesIn } from "../../server/access/pem.ts";
import { CommandError, UsageError } from "../exit.ts";
import { line } from "../output.ts";
import { checkNames, parseSubject } from "../secrets/arguments.ts";
import {
  CA_CERT,
  CA_KEY,
  CERT,
  CLIENTS,
  createFiles,
  type Files,
  type FolderCa,
  isNew,
  KEY,
  newCluster,
  newSecret,
  readCa,
  readCertificates,
  readShared,
  replaceCertificates,
} from "../secrets/folder.ts";
import { CA_DAYS, certify, DAY_MS, hostsIn, issue, type Profile } from "../secrets/x509.ts";
import { durationOf } from "../time-option.ts";

type Options = { readonly out: string; readonly days: string };

export async function generate(args: readonly string[], options: Options): Promise<void> {
  const { out, days } = parseOptions(options);
  const datacenters = args.map(parseSubject).map(({ name, hosts }) => {
    if (hosts === null)
      throw new UsageError(
        `${JSON.stringify(name)} has no hosts: give NAME=HOST[,HOST…], as in paris=epoxy.paris.example`,
      );
    return { name, hosts };
  });
  checkNames(datacenters.map(({ name }) => name));
  const kept = datacenters.filter(({ name }) => existsSync(join(out, name)));
  for (const { name, hosts } of kept) refuseOtherHosts(out, name, hosts);
  const added = datacenters.filter((each) => !kept.includes(each));
  if (added.length === 0)
    return line(
      `${out} already has ${kept.map(({ name }) => name).join(", ")}. Nothing was changed.`,
    );
  const {
    ca,
    shared,
    files: caFiles,
  } = isNew(out) ? await newCluster() : { ca: readCa(out), shared: readShared(out), files: {} };
  const files: Record<string, string> = { ...caFiles };
  for (const { name, hosts } of added) {
    const { cert, key } = await issue(ca, hosts, profileOf(ca, name, days));
    Object.assign(
      files,
      under(name, {
        ...shared,
        "store-password": newSecret(),
        [CA_CERT]: ca.cert,
        [CERT]: cert,
        [KEY]: key,
      }),
    );
  }
  createFiles(out, files);
  if (CA_KEY in files)
    line(
      `Created a CA in ${out}. Keep ${join(out, CA_KEY)} off the servers: it is needed only to issue certificates.`,
    );
  for (const { name } of kept) line(`Kept ${join(out, name)} as it is.`);
  for (const { name } of added)
    line(
      `Created ${join(out, name)}, with a certificate ${describe(files[join(name, CERT)] as string)}.`,
    );
  line("\nGive each datacenter its own folder. On Kubernetes, run its command in its cluster:");
  for (const { name } of added)
    line(`  kubectl create secret generic epoxy --from-file ${shellWord(join(out, name))}`);
  line(
    "Elsewhere, copy the folder for Epoxy's user, and name its files in the settings as SECURITY.md shows.",
  );
}

export async function client(names: readonly string[], options: Options): Promise<void> {
  const { out, days } = parseOptions(options);
  checkNames(names);
  const ca = readCa(out);
  const files: Record<string, string> = {};
  for (const name of names) {
    const folder = join(CLIENTS, name);
    if (existsSync(join(out, folder)))
      throw new CommandError(
        `${join(out, folder)} already exists: choose another name, or run \`${renewCommand(out, `${CLIENTS}/${name}`)}\``,
      );
    const { cert, key } = await issue(ca, [], { ...profileOf(ca, name, days), usedBy: ["client"] });
    Object.assign(files, under(folder, { [CA_CERT]: ca.cert, [CERT]: cert, [KEY]: key }));
  }
  createFiles(out, files);
  for (const name of names)
    line(
      `Created ${join(out, CLIENTS, name)}, with a certificate ${describe(files[join(CLIENTS, name, CERT)] as string)}.`,
    );
  const pathOf = (file: string) => shellWord(join(out, CLIENTS, names[0] as string, file));
  line("\nA client presents it together with its token:");
  line(
    `  epoxy status --ca-file ${pathOf(CA_CERT)} --cert-file ${pathOf(CERT)} --key-file ${pathOf(KEY)}`,
  );
}

/**
 * The key stays, so that only one file changes, and a key that was encrypted since needs no
 * passphrase.
 */
export async function renew(args: readonly string[], options: Options): Promise<void> {
  const { out, days } = parseOptions(options);
  const subjects = args.map(parseSubject).map(({ name: folder, hosts }) => {
    const isClient = folder.startsWith(`${CLIENTS}/`);
    if (isClient && hosts !== null)
      throw new UsageError(`a client's certificate has no hosts: give only ${folder}`);
    return { folder, name: isClient ? folder.slice(CLIENTS.length + 1) : folder, hosts, isClient };
  });
  for (const kind of [true, false])
    checkNames(subjects.filter(({ isClient }) => isClient === kind).map(({ name }) => name));
  const ca = readCa(out);
  const files: Record<string, string> = {};
  for (const { folder, name, hosts, isClient } of subjects) {
    const path = join(out, folder, CERT);
    if (!existsSync(path))
      throw new CommandError(
        `${path} does not exist: give the name of a datacenter in ${out}, or ${CLIENTS}/NAME for a client`,
      );
    const [old] = readCertificates(path).parsed;
    if (!old.verify(ca.publicKey))
      throw new CommandError(
        `${path} is from another CA than ${join(out, CA_CERT)}: renew it with that CA`,
      );
    const profile = {
      ...profileOf(ca, name, days),
      ...(isClient && { usedBy: ["client"] as const }),
    };
    files[join(folder, CERT)] = await certify(ca, hosts ?? hostsIn(old), profile, old.publicKey);
  }
  replaceCertificates(out, files);
  for (const [name, cert] of Object.entries(files))
    line(`Renewed ${join(out, name)} ${describe(cert)}.`);
  line(`\nReplace ${CERT} where it is deployed. Servers and workers reload it without a restart.`);
  line("If a proxy such as HAProxy presents it, reload that proxy.");
}

function parseOptions({ out, days }: Options): { readonly out: string; readonly days: number } {
  if (out === "") throw new UsageError("--out is empty: give the path of a folder");
  return { out, days: durationOf("--days", days, 1, CA_DAYS, "days") };
}

/** A certificate ends with its CA at the latest, since it is not accepted after that. */
function profileOf({ certificate }: FolderCa, subject: string, days: number): Partial<Profile> {
  const fromMs = Date.now();
  return {
    subject,
    fromMs,
    days: Math.min(days, (Date.parse(certificate.validTo) - fromMs) / DAY_MS),
  };
}

/**
 * The same command may be repeated with more datacenters, but it never replaces a certificate.
 * @throws CommandError
 */
function refuseOtherHosts(out: string, name: string, hosts: readonly string[]): void {
  const path = join(out, name, CERT);
  if (!existsSync(path))
    throw new CommandError(
      `${join(out, name)} exists, but has no ${CERT}: move it away, or choose another folder`,
    );
  const present = hostsIn(readCertificates(path).parsed[0]);
  const missing = hosts.filter((host) => !present.includes(host));
  if (missing.length > 0)
    throw new CommandError(
      `${path} exists, and is not for ${missing.join(", ")}: replace it with \`${renewCommand(out, `${name}=${hosts.join(",")}`)}\``,
    );
}

function renewCommand(out: string, argument: string): string {
  return `epoxy secrets renew --out ${shellWord(out)} ${shellWord(argument)}`;
}

function under(folder: string, files: Files): Files {
  return Object.fromEntries(
    Object.entries(files).map(([name, content]) => [join(folder, name), content]),
  );
}

function describe(cert: string): string {
  const [certificate] = certificatesIn(cert);
  return `for ${hostsIn(certificate).join(", ") || "a client"} until ${dayOf(certificate.validTo)}`;
}
