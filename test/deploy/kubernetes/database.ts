/** A PostgreSQL on the node, set up with the shipped SQL, for a datacenter without Valkey. */
import { randomBytes } from "node:crypto";
import { findPostgres } from "../../../scripts/tools.mjs";
import { nodeAddress, podCidr } from "../node/kube-config.ts";
import { quote } from "../node/shell.ts";
import type { Workstation } from "./workstation.ts";

export function postgresFolder(): string {
  const folder = findPostgres();
  if (folder === null)
    throw new Error("PostgreSQL is missing: npm run setup -- --store postgres installs it");
  return folder;
}

/** @returns its URL. It runs until the node stops. */
export async function startDatabase(at: Workstation): Promise<string> {
  const password = randomBytes(16).toString("hex");
  await at.run(`
    as_nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups ${quote(postgresFolder())}/"$@"; }
    install --directory --owner 65534 --mode 700 database
    as_nobody initdb --pgdata database --username postgres --auth-local trust --auth-host scram-sha-256 --no-sync
    echo "host epoxy epoxy ${podCidr} scram-sha-256" >> database/pg_hba.conf
    as_nobody pg_ctl start --pgdata database --log database/log --timeout 300 --options "-h ${nodeAddress} -k /tmp"
    sed "s/'SECRET'/'${password}'/" deploy/postgres/setup.sql | as_nobody psql --host /tmp --username postgres --set ON_ERROR_STOP=1`);
  return `postgres://epoxy:${password}@${nodeAddress}:5432/epoxy`;
}
