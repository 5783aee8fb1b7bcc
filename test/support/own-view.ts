/** A healthy voter's own report, as far as the health checks read it. */
export function ownView(changes: object = {}) {
  return {
    build: "1",
    store: "Redis",
    processes: [{ name: "server", build: "1", format: 9 }],
    hasWorker: true,
    status: "active",
    epoch: 3,
    voters: [1, 2, 3],
    problems: [],
    problemCodes: [],
    warnings: [],
    advisories: [],
    settingsProblems: [],
    peers: [],
    stuck: [],
    unexecuted: null,
    frozenEpoch: null,
    figures: { usage: { usedBytes: null, capacityBytes: null } },
    contents: null,
    replication: null,
    reconfiguration: null,
    ...changes,
  };
}

/** One datacenter's part in a membership change. */
export function changeStep(name: string, code: string, changes: object = {}) {
  return { name, code, stage: code, lag: null, error: null, ...changes };
}
