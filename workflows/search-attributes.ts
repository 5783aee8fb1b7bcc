/**
 * The search attributes that the workflows set, with their types. This file imports nothing:
 * `epoxy dev` names them to its Temporal without loading Temporal's library, which takes a second.
 */
export const searchAttributes = {
  phase: { name: "EpoxyPhase", type: "KEYWORD" },
  datacenter: { name: "EpoxyDatacenter", type: "KEYWORD" },
  epoch: { name: "EpoxyEpoch", type: "INT" },
  voters: { name: "EpoxyVoters", type: "KEYWORD_LIST" },
} as const;

const CLI_TYPES = { KEYWORD: "Keyword", INT: "Int", KEYWORD_LIST: "KeywordList" } as const;

/** Each as Temporal's command line takes it: NAME=TYPE. */
export const searchAttributeArguments: readonly string[] = Object.values(searchAttributes).map(
  ({ name, type }) => `${name}=${CLI_TYPES[type]}`,
);
