/** The names that the response types had in 0.1.0. */
import type {
  ChangeResponse,
  ClusterResponse,
  InstanceResponse,
  KeyResponse,
  ListResponse,
  ProposalResponse,
  UpgradeResponse,
  WriteResponse,
} from "./core/types.ts";
import type { UpdateResponse } from "./kv/update.ts";

/** @deprecated Use `ProposalResponse`. */
export type ProposalAnswer = ProposalResponse;
/** @deprecated Use `WriteResponse`. */
export type WriteAnswer = WriteResponse;
/** @deprecated Use `KeyResponse`. */
export type KeyAnswer = KeyResponse;
/** @deprecated Use `ListResponse`. */
export type ListAnswer = ListResponse;
/** @deprecated Use `ClusterResponse`. */
export type ClusterAnswer = ClusterResponse;
/** @deprecated Use `ChangeResponse`. */
export type ChangeAnswer = ChangeResponse;
/** @deprecated Use `UpgradeResponse`. */
export type UpgradeAnswer = UpgradeResponse;
/** @deprecated Use `InstanceResponse`. */
export type InstanceAnswer = InstanceResponse;
/** @deprecated Use `UpdateResponse`. */
export type UpdateAnswer<Next> = UpdateResponse<Next>;
