/** The schemas of the cluster and of changes of its members. */
import { Type } from "typebox";
import { STAGE_CODES } from "../../../protocol/codes.ts";
import { REPLICA_ID_MAX } from "../../../protocol/ids.ts";
import { fixedLimits } from "../../../protocol/limits.ts";
import { MEMBER_NAME, MEMBER_URL_CHARACTERS_MAX } from "../../../protocol/parse-member.ts";
import { closed, oneOfTexts, open, orNull } from "./primitives.ts";

const Url = Type.String({
  minLength: 1,
  maxLength: MEMBER_URL_CHARACTERS_MAX,
  pattern: "^https?://",
  description: "An address is a URL like https://host:7110, without user or query.",
});
const Name = Type.String({
  pattern: MEMBER_NAME.source,
  description:
    "A name has 1 to 63 letters, digits, dots, dashes or underscores, and begins with a letter or digit.",
});
const newMember = { name: Name, peerUrl: Url, apiUrl: Url };
export const ReplicaParameter = Type.Object({
  id: Type.Integer({ minimum: 1, maximum: REPLICA_ID_MAX }),
});
export const AddReplicaBody = closed("AddedMember", {
  ...newMember,
  voter: Type.Optional(Type.Boolean()),
});
export const ReplaceReplicaBody = closed("ReplacementMember", newMember);
export const InitBody = closed("InitRequest", {
  datacenters: Type.Array(closed("FoundingMember", { name: Name, peerUrl: Url })),
  single: Type.Optional(Type.Boolean({ description: "Allows a cluster of one datacenter." })),
  purgeTombstones: Type.Optional(
    Type.Boolean({
      description:
        "Unless this is false, a new cluster purges tombstones, which cannot be turned off. An existing or restored cluster keeps its setting.",
    }),
  ),
});
export const InitResponse = open("InitResponse", {
  clusterId: Type.String(),
  created: Type.Boolean({
    description: "Whether this request formed the cluster. If not, it changed nothing.",
  }),
  restoredFrom: Type.Optional(
    Type.String({ description: "The datacenter whose restored backup the cluster began with." }),
  ),
  forming: Type.Boolean({
    description:
      "Whether the cluster still waits for its founding members to vote, and so serves no client.",
  }),
  purgesTombstones: Type.Optional(
    Type.Boolean({
      description: "Whether a listed member reports that the cluster purges tombstones.",
    }),
  ),
  outside: Type.Array(Type.String(), {
    description: "For each listed datacenter that will not join by itself, why.",
  }),
  waitingFor: Type.Array(Type.String(), {
    description: "For each other listed datacenter that does not serve, why.",
  }),
});
export const RejoinBody = closed("RejoinRequest", { name: Name });
export const RejoinResponse = open("RejoinResponse", {
  status: Type.Union([
    Type.Literal("started"),
    Type.Literal("inProgress"),
    Type.Literal("notNeeded"),
  ]),
  generation: Type.Integer({ description: "0 unless this request started the change." }),
  replaces: Type.Optional(
    Type.Integer({ description: "The id that the datacenter had with its lost data." }),
  ),
  tookOver: Type.Boolean({
    description: "Whether the coordinator has moved to the datacenter that received the request.",
  }),
});
export const UpdateReplicaBody = closed(
  "MemberUrls",
  { peerUrl: Type.Optional(Url), apiUrl: Type.Optional(Url) },
  { minProperties: 1 },
);
const DesiredMember = closed("DesiredMember", {
  id: Type.Optional(Type.Integer({ minimum: 1 })),
  ...newMember,
  voter: Type.Optional(Type.Boolean()),
  status: Type.Optional(
    Type.Union([Type.Literal("active"), Type.Literal("learning"), Type.Literal("joining")], {
      description:
        "As in the response of `/v1/cluster`, so that its list can be sent back. A datacenter that does not vote yet must have its id; it goes on joining.",
    }),
  ),
});
export const SetReplicasBody = closed("DesiredMembers", {
  replicas: Type.Array(DesiredMember, { minItems: 1, maxItems: fixedLimits.membersMax }),
  expectedGeneration: Type.Optional(Type.Integer({ minimum: 0 })),
});
export const CancelBody = closed("CancelRequest", {
  generation: Type.Optional(Type.Integer({ minimum: 0 })),
});
export const AcceptedResponse = open("ChangeResponse", {
  generation: Type.Integer(),
  id: Type.Optional(Type.Integer()),
});
export const UpgradedResponse = open("UpgradeResponse", {
  format: Type.Integer({ description: "The format that the cluster has now." }),
  epoch: Type.Integer(),
});

const Member = open("Member", {
  id: Type.Integer(),
  name: Type.String(),
  status: oneOfTexts(["joining", "learning", "active", "leaving"]),
  peerUrl: Type.String(),
  apiUrl: Type.String(),
});
const ReconfigurationStep = open("ReconfigurationStep", {
  name: Type.String(),
  code: Type.String({
    description: `The stage: ${STAGE_CODES.join(", ")}. Later releases may add codes.`,
  }),
  stage: Type.String({ description: "The stage in words." }),
  lag: orNull(Type.Integer(), {
    description: "How many log entries a learner is behind the voters.",
  }),
  error: orNull(Type.String(), {
    description: "The last error of this stage, which is being retried.",
  }),
});
const Reconfiguration = open("Reconfiguration", {
  generation: Type.Integer(),
  phase: oneOfTexts([
    "checking",
    "learning",
    "freezing",
    "closing",
    "draining",
    "activating",
    "settled",
  ]),
  since: Type.Integer({
    description: "When the phase became or ceased to be `settled`, in milliseconds since 1970.",
  }),
  detail: Type.String(),
  steps: Type.Array(ReconfigurationStep, { description: "What `detail` says, for programs." }),
  dropped: Type.Optional(
    Type.Array(open("Generations", { from: Type.Integer(), to: Type.Integer() }), {
      description:
        "Ranges of generations of which the coordinator has dropped a request. They are not done, whatever the phase is.",
    }),
  ),
  workflowUrl: orNull(Type.String()),
});
export const ReplicaStatus = Type.String({ description: "joining, learning, active or removed" });
export const Database = oneOfTexts(["Redis", "PostgreSQL"], {
  description: "The database of the responding datacenter's store.",
});
export const ClusterResponse = open("ClusterResponse", {
  clusterId: orNull(Type.String()),
  name: orNull(Type.String()),
  epoch: Type.Integer(),
  format: Type.Integer(),
  forgetsDeletedKeys: Type.Boolean({ description: "Whether tombstones are purged." }),
  deletedKeys: orNull(open("TombstoneCount", { count: Type.Integer(), bytes: Type.Integer() }), {
    description: "null: not counted yet.",
  }),
  store: Database,
  coordinator: orNull(Type.Integer()),
  replica: open("RespondingReplica", { id: orNull(Type.Integer()), status: ReplicaStatus }),
  replicas: Type.Array(Member),
  reconfiguration: orNull(Reconfiguration, {
    description: "null: the coordinator is unreachable.",
  }),
});
