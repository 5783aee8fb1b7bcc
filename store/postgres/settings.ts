/** The settings under which PostgreSQL could lose an acknowledged commit, as SQL conditions. */

export type UnsafeSetting = {
  readonly condition: string;
  readonly what: string;
  readonly fix: string;
};

const setting = (name: string): string => `current_setting('${name}')`;
export const HAS_STANDBY = `${setting("synchronous_standby_names")} <> ''`;
const POWER_LOSS = "so a power loss would lose acknowledged writes";

/** @param needsStandby an SQL condition: whether the failover setting is `synchronous` */
export function unsafeSettings(needsStandby: string): UnsafeSetting[] {
  return [
    {
      condition: `${setting("fsync")} = 'off'`,
      what: `has fsync off, ${POWER_LOSS}`,
      fix: "set fsync = on",
    },
    {
      condition: `${setting("full_page_writes")} = 'off'`,
      what: "has full_page_writes off, so a power loss could corrupt its data",
      fix: "set full_page_writes = on",
    },
    {
      condition: `${setting("synchronous_commit")} = 'off'`,
      what: `has synchronous_commit off, ${POWER_LOSS}`,
      fix: "set synchronous_commit = on",
    },
    {
      condition: `${setting("synchronous_commit")} IN ('local', 'remote_write') AND ${HAS_STANDBY}`,
      what: "does not wait until its synchronous standby has flushed a commit, so a failover could lose acknowledged writes",
      fix: "set synchronous_commit = on",
    },
    {
      condition: `${needsStandby} AND NOT ${HAS_STANDBY}`,
      what: "has no synchronous standby although failover is synchronous, so a failover could lose acknowledged writes",
      fix: "attach a standby and set synchronous_standby_names",
    },
    {
      condition: `${setting("client_min_messages")} = 'error'`,
      what: "suppresses warnings, which are its only report of an incomplete commit",
      fix: "set client_min_messages = notice",
    },
  ];
}
