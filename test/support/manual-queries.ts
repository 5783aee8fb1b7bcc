/**
 * What a user of etcd would type into the manual's search, with the sections that answer it. A path
 * without an anchor is the page's introduction. A model wrote the queries before it read the
 * manual, and chose the sections before it searched. If one fails, improve the page, not the query.
 */
export const manualQueries: Record<string, string[]> = {
  "lost region": ["docs/operating/recovery.md#lost-region"],
  "backup and restore": [
    "docs/operating/recovery.md",
    "docs/operating/recovery.md#back-up",
    "docs/operating/recovery.md#restore",
  ],
  "add a new member": [
    "docs/operating/members.md#add",
    "docs/operating/kubernetes.md#add-a-datacenter",
  ],
  "remove failed node": [
    "docs/operating/members.md#remove",
    "docs/operating/kubernetes.md#remove-a-datacenter",
    "docs/operating/recovery.md#lost-region",
  ],
  "enable TLS": ["SECURITY.md#tls", "SECURITY.md#turning-on-tls-in-a-running-cluster"],
  "rotate certificates": ["SECURITY.md#renewing-a-certificate", "SECURITY.md#how-to-rotate-the-ca"],
  "create user and role": ["SECURITY.md#access-control-by-key-prefix"],
  "watch key prefix": [
    "docs/guides/watches.md",
    "docs/client.md#clientwatchoptions",
    "docs/http-api.md#watch-streams",
  ],
  "lease keep alive": ["docs/guides/leases.md#renewal-keep-alive", "docs/guides/leases.md"],
  "distributed lock": ["docs/guides/locks.md"],
  "leader election": ["docs/guides/locks.md#leader-election", "docs/guides/locks.md"],
  "compare and swap": ["docs/guides/writes.md#compare-and-swap"],
  "database space exceeded": [
    "docs/operating/runbook.md#a-full-store",
    "docs/operating/runbook.md#free-space-in-a-store",
  ],
  "compact old revisions": [
    "docs/guides/migrating.md#what-differs",
    "docs/operating/runbook.md#free-space-in-a-store",
  ],
  "prometheus metrics": ["docs/operating/monitoring.md#metrics", "docs/metrics.md"],
  "rolling upgrade": ["docs/operating/members.md#upgrade"],
  "migrate from etcd": ["docs/guides/migrating.md", "docs/guides/migrating.md#move-the-data"],
  "run on kubernetes": [
    "docs/operating/kubernetes.md",
    "docs/operating/kubernetes.md#install-three-regions",
  ],
  "maximum value size": ["docs/limits.md", "docs/limits.md#a-request"],
  "slow writes": [
    "docs/operating/monitoring.md#slow-requests",
    "docs/operating/runbook.md#latency-and-limits",
  ],
};
