/**
 * The names and certificates of a server or worker. Names are info metrics that queries join,
 * because a label on every series would change the results of existing queries.
 */
import type { Registry } from "prom-client";
import type { ReplicaReport } from "../../proposals/api.ts";
import { addGauges } from "./gauge.ts";

/** `certificate` names the file: api, api-ca, peer, peer-ca or temporal. */
export type CertificateValidity = {
  readonly certificate: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
};

export type ProcessIdentity = {
  readonly role: "server" | "worker";
  readonly version: string;
  readonly settings: { readonly cluster: string; readonly name: string };
  readonly report: () => ReplicaReport;
  readonly certificates: () => readonly CertificateValidity[];
};

export function addIdentityGauges(
  registry: Registry,
  { role, version, settings, report, certificates }: ProcessIdentity,
): void {
  const validity = (field: "notBeforeMs" | "notAfterMs") => () =>
    certificates().map((each) => ({
      labels: { certificate: each.certificate },
      value: each[field] / 1000,
    }));
  addGauges(registry, [
    {
      name: "epoxy_info",
      help: "Always 1. The labels name this process.",
      labels: ["cluster", "datacenter", "role", "version"],
      read() {
        // The peers know a member by its name in the cluster, which can differ from its setting.
        const { self, members } = report();
        const datacenter = members?.members.find(({ id }) => id === self)?.name ?? settings.name;
        return [{ labels: { cluster: settings.cluster, datacenter, role, version }, value: 1 }];
      },
    },
    {
      name: "epoxy_peer_info",
      help: "Always 1. The labels give the name of each other member's datacenter.",
      labels: ["peer", "peer_name"],
      read() {
        const { self, members } = report();
        const others = (members?.members ?? []).filter(({ id }) => id !== self);
        return others.map(({ id, name }) => ({
          labels: { peer: String(id), peer_name: name },
          value: 1,
        }));
      },
    },
    {
      name: "epoxy_certificate_not_after_timestamp_seconds",
      help: "When a certificate in use expires. Of a file with several certificates, it is the first to expire.",
      labels: ["certificate"],
      read: validity("notAfterMs"),
    },
    {
      name: "epoxy_certificate_not_before_timestamp_seconds",
      help: "When that certificate became valid.",
      labels: ["certificate"],
      read: validity("notBeforeMs"),
    },
  ]);
}
