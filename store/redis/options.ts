import type { DatabaseStoreOptions } from "../database.ts";

export type RedisStoreOptions = DatabaseStoreOptions & {
  /** A prefix for every Redis key, so that several replicas can share one Redis. Default: "". */
  readonly prefix?: string;
};
