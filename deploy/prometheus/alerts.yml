# What each alert means and what to do: docs/operating/runbook.md, "Alerts".
# Workers export the same metrics as servers. To avoid duplicate alerts, rules exclude them by epoxy_temporal_reachable, which only
# workers have. So a server and its worker need different `instance` labels, which they have unless you relabel them.
groups:
  - name: epoxy
    rules:
      # The alerts take the labels `cluster` and `datacenter` from these two rules, which must come first. There is exactly one series for
      # each process, so a join never drops or fails an alert. A process that is down keeps its last names. One that has never reported
      # any has a series without them.
      - record: instance:epoxy_names
        expr: >-
          topk by (job, instance) (1, group by (job, instance, cluster, datacenter) (
            epoxy_info
            or on (job, instance) (instance:epoxy_names{datacenter!=""} and on (job, instance) up == 0)
            or on (job, instance) last_over_time(epoxy_info[1d])
            or on (job, instance) up{job="epoxy"}
          ))
      # Here `datacenter` is the name of the peer.
      - record: instance_peer:epoxy_names
        expr: >-
          topk by (job, instance, peer) (1, group by (job, instance, peer, cluster, datacenter) (label_replace(
            (epoxy_peer_info or on (job, instance, peer) epoxy_peer_reachable) * on (job, instance) group_left (cluster) instance:epoxy_names,
            "datacenter", "$1", "peer_name", "(.*)"
          )))
      - alert: EpoxyDown
        # With service discovery, a pod that is gone has no `up`. So this also fires for an hour once a datacenter has no server among
        # the targets. It compares datacenters and not instances, because a pod may return under another address.
        expr: >-
          (up{job="epoxy"} == 0) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
          or group by (job, cluster, datacenter) (
            last_over_time(instance:epoxy_names{datacenter!=""}[1h]) and on (job, instance) (last_over_time(up{job="epoxy"}[1h]) unless on (job, instance) up)
            unless on (job, cluster, datacenter) (instance:epoxy_names and on (job, instance) up unless on (job, instance) epoxy_temporal_reachable)
          )
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ or $labels.instance "the server" }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has not responded for a minute'
      - alert: EpoxyNotReady
        # A healthy learner is ready for reads. Without a quorum, EpoxyNoQuorum fires instead.
        expr: (epoxy_ready == 0 unless on (instance) epoxy_ready_for_reads == 1 unless on (instance) epoxy_temporal_reachable unless on (instance) (epoxy_quorum == 0 and epoxy_epoch > 0 and epoxy_store_writable == 1)) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has served no proposals for a minute"
      - alert: EpoxyNoQuorum
        # A server without its store sends no heartbeats, so it has no quorum either. EpoxyNotReady covers that case.
        expr: (epoxy_quorum == 0 and epoxy_epoch > 0 and epoxy_store_writable == 1 unless on (instance) epoxy_temporal_reachable) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} reaches too few voters for a quorum"
      - alert: EpoxyDatacenterAway
        # A server without a quorum is probably the partitioned one, so its view of its peers is ignored.
        expr: min by (job, cluster, datacenter, peer) ((epoxy_peer_reachable unless on (instance) (epoxy_quorum == 0 or epoxy_temporal_reachable)) * on (job, instance, peer) group_left (cluster, datacenter) instance_peer:epoxy_names) == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "datacenter {{ or $labels.datacenter $labels.peer }} has been unreachable for 5 minutes"
      - alert: EpoxyLogGrows
        # Fires for the members that lag most, at half of the bound.
        expr: >-
          max by (job, cluster, datacenter, peer) ((
            epoxy_peer_lag_instances > on (job, instance) group_left () max by (job, instance) (epoxy_peer_lag_instances) / 2
            and on (job, instance) epoxy_log_retained_bytes > epoxy_log_bound_bytes / 2
          ) * on (job, instance, peer) group_left (cluster, datacenter) instance_peer:epoxy_names)
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "datacenter {{ or $labels.datacenter $labels.peer }} is {{ $value }} instances behind, and the others have to keep these instances"
      - alert: EpoxyInstancesStuck
        expr: max by (job, cluster) (epoxy_oldest_undecided_seconds * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 300
        labels: { severity: ticket }
        annotations:
          summary: "an instance has been undecided for {{ $value }} seconds, and later instances wait for it"
      - alert: EpoxyExecutionStalled
        # Without a quorum or a store, EpoxyNoQuorum or EpoxyNotReady fires instead.
        expr: (epoxy_oldest_unexecuted_seconds > 60 and epoxy_quorum == 1 and epoxy_store_writable == 1 unless on (instance) epoxy_temporal_reachable) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has not executed a committed instance for {{ $value }} seconds"
      - alert: EpoxyEpochFrozen
        expr: (epoxy_epoch_frozen_seconds > 60 unless on (instance) epoxy_temporal_reachable) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has accepted no writes for {{ $value }} seconds, because a change of voters does not finish"
      - alert: EpoxyOldSnapshot
        expr: (epoxy_store_oldest_snapshot_age_transactions > 10000 unless on (instance) epoxy_temporal_reachable) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "the PostgreSQL of {{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has a snapshot that is {{ $value }} transactions old, which slows commits"
      - alert: EpoxyStoreTooSlow
        # The window spans the gaps in the reports of a store that is only a little too slow.
        expr: (max_over_time(epoxy_store_too_slow[1m]) == 1 unless on (instance) epoxy_temporal_reachable) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "the store of {{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} is too slow for the write rate, so the datacenter falls behind"
      - alert: EpoxyRecoveries
        expr: (rate(epoxy_recoveries_total[5m]) > 5) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} recovers {{ $value }} instances a second that other datacenters left undecided"
      - alert: EpoxyDamagedRecords
        expr: (increase(epoxy_damaged_records_total[1h]) > 0) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has read corrupt records (checksum mismatch)"
      - alert: EpoxyRecordsLost
        expr: (epoxy_store_has_lost_records == 1) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} serves no clients, because its store has lost records or was cloned"
      - alert: EpoxyRecordsDiffer
        expr: (epoxy_differing_records > 0) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has found records that differ between datacenters: run epoxy verify"
      - alert: EpoxyVotersDiffer
        expr: (increase(epoxy_digests_compared_total{with="voters",outcome="differs"}[1d]) > 0) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} and another voter have executed the same instances but have different data"
      - alert: EpoxyCopyDiffered
        expr: (increase(epoxy_digests_compared_total{with="old voters",outcome="differs"}[1h]) > 0) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has a snapshot that differs from the voters' data, and resyncs before it votes"
      - alert: EpoxyContradiction
        expr: (increase(epoxy_contradictions_total[1h]) > 0) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} received a decision that contradicts a decision there"
      - alert: EpoxyTemporalAway
        expr: (epoxy_temporal_reachable == 0) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "the worker {{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} has not reached Temporal for 5 minutes: members cannot be changed"
      - alert: EpoxyWorkflowFailing
        expr: epoxy_advisories{code="workflowFailing"} * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "the tasks of a workflow of {{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} keep failing, which blocks membership changes: epoxy doctor quotes the error, and Terminate in Temporal's UI starts a new run"
      - alert: EpoxyReloadRefused
        expr: epoxy_advisories{code="reloadRefused"} * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} refuses its changed settings: a revoked token still works there, and the process cannot restart"
      - alert: EpoxyKeysUnavailable
        expr: epoxy_advisories{code="jwksUnavailable"} * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} cannot fetch the keys of an identity: a removed key still works there, and a new one does not"
      - alert: EpoxySlowProposals
        expr: (histogram_quantile(0.99, sum by (instance, le) (rate(epoxy_proposal_seconds_bucket[5m]))) > 1) * on (instance) group_left (cluster, datacenter) topk by (instance) (1, instance:epoxy_names)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "the p99 proposal latency at {{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} is above one second"
      - alert: EpoxyPeerMessagesRefused
        expr: (rate(epoxy_peer_refused_total[5m]) > 1) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} rejects messages from peers: {{ $labels.reason }}"
      - alert: EpoxyNoFailureTolerated
        # Without a quorum, EpoxyNoQuorum fires instead. A cluster of one voter is not meant to tolerate a failure.
        expr: min by (job, cluster) ((epoxy_failures_tolerated and epoxy_quorum == 1 and epoxy_voters > 1) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) == 0
        for: 15m
        labels: { severity: ticket }
        annotations: { summary: "one more failure stops writes in cluster {{ $labels.cluster }}" }
      - alert: EpoxyNoWorker
        # Heartbeats need a writable store, and a restarted worker writes none until a quorum has verified the storage.
        expr: max by (job, cluster, datacenter) ((epoxy_workers and epoxy_store_writable == 1 and (epoxy_quorum == 1 or epoxy_epoch == 0)) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "datacenter {{ $labels.datacenter }} has had no worker for 5 minutes: it cannot join or coordinate a membership change"
      - alert: EpoxyStoreCapacityUnknown
        # The next three alerts need a capacity, and PostgreSQL cannot report the size of its disk.
        expr: group by (job, cluster, datacenter) ((epoxy_store_used_bytes unless epoxy_store_capacity_bytes) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names)
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "the store of {{ $labels.datacenter }} has no known capacity, so no alert fires before it is full: set storeCapacity"
      - alert: EpoxyStoreFilling
        expr: max by (job, cluster, datacenter) (epoxy_store_used_bytes / epoxy_store_capacity_bytes * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 0.8
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "the store of {{ $labels.datacenter }} is at {{ $value | humanizePercentage }} of its capacity"
      - alert: EpoxyStoreFullSoon
        # A bounded log stops growing by itself, so its growth is not extrapolated.
        expr: >-
          max by (job, cluster, datacenter) ((
            epoxy_store_used_bytes / epoxy_store_capacity_bytes > 0.5
            and predict_linear(epoxy_store_used_bytes[15m], 3600) > epoxy_store_capacity_bytes
            unless max_over_time(epoxy_log_retained_bytes[20m]) > epoxy_log_bound_bytes / 10
          ) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names)
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "the store of {{ $labels.datacenter }} is at {{ $value | humanizePercentage }} of its capacity, and will be full within an hour at this rate"
      - alert: EpoxyStoreAlmostFull
        expr: max by (job, cluster, datacenter) (epoxy_store_used_bytes / epoxy_store_capacity_bytes * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 0.95
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "the store of {{ $labels.datacenter }} is at {{ $value | humanizePercentage }} of its capacity, and refuses writes when it is full"
      - alert: EpoxyAofRewriteFailing
        expr: max by (job, cluster, datacenter) (epoxy_redis_aof_rewrite_failures * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "the Redis of {{ $labels.datacenter }} fails to rewrite its append-only file, which keeps growing"
      - alert: EpoxyClockSkew
        # Workers count too, because they may run on other machines.
        expr: max by (job, cluster, datacenter) (epoxy_clock_skew_seconds * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 10
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "a clock in {{ $labels.datacenter }} is {{ $value | humanizeDuration }} off from its peers"
      - alert: EpoxyClockSkewCritical
        expr: max by (job, cluster, datacenter) (epoxy_clock_skew_seconds * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 60
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "a clock in {{ $labels.datacenter }} is {{ $value | humanizeDuration }} off, so requests can fail"
      - alert: EpoxyCertificateExpiring
        # The share of the lifetime keeps short-lived certificates that are renewed automatically from firing this all the time.
        expr: min by (job, cluster, datacenter, certificate) ((epoxy_certificate_not_after_timestamp_seconds - time() < clamp_max((epoxy_certificate_not_after_timestamp_seconds - epoxy_certificate_not_before_timestamp_seconds) / 4, 21 * 86400)) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "the {{ $labels.certificate }} certificate of {{ $labels.datacenter }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}"
      - alert: EpoxyCertificateAlmostExpired
        expr: min by (job, cluster, datacenter, certificate) ((epoxy_certificate_not_after_timestamp_seconds - time() < clamp_max((epoxy_certificate_not_after_timestamp_seconds - epoxy_certificate_not_before_timestamp_seconds) / 10, 3 * 86400)) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "the {{ $labels.certificate }} certificate of {{ $labels.datacenter }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}"
      # A backup of any datacenter counts. The alerts look back, because that datacenter may be down.
      - record: cluster:epoxy_last_backup_timestamp_seconds
        expr: max by (job, cluster) (epoxy_last_backup_timestamp_seconds * on (job, instance) group_left (cluster) instance:epoxy_names)
      - alert: EpoxyBackupTooOld
        expr: time() - (max_over_time(cluster:epoxy_last_backup_timestamp_seconds[3d]) > 0) > 36 * 3600 and on (job, cluster) (epoxy_last_backup_timestamp_seconds * on (job, instance) group_left (cluster) instance:epoxy_names)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "the last good backup of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old"
      - alert: EpoxyBackupMissing
        # The offset gives a new cluster time for its first backup. Unlike `for`, it does not start again after a gap in the scrapes.
        expr: max_over_time(cluster:epoxy_last_backup_timestamp_seconds[3d]) == 0 and max_over_time(cluster:epoxy_last_backup_timestamp_seconds[1d] offset 36h) and on (job, cluster) (epoxy_last_backup_timestamp_seconds * on (job, instance) group_left (cluster) instance:epoxy_names)
        labels: { severity: ticket }
        annotations:
          summary: "no datacenter of cluster {{ $labels.cluster }} reports a good backup"
      - alert: EpoxyManyLeases
        expr: max by (job, cluster) (epoxy_leases / epoxy_leases_limit * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 0.8
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "cluster {{ $labels.cluster }} is at {{ $value | humanizePercentage }} of its limit of leases"
      - alert: EpoxyManyLongLeases
        expr: max by (job, cluster) (epoxy_long_leases / epoxy_long_leases_limit * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names) > 0.8
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "cluster {{ $labels.cluster }} is at {{ $value | humanizePercentage }} of its limit of long leases"
      - alert: EpoxyManyWatchers
        expr: (epoxy_watchers / epoxy_watchers_limit > 0.8) * on (job, instance) group_left (cluster, datacenter) instance:epoxy_names
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.datacenter }} in {{ . }}{{ end }} is at {{ $value | humanizePercentage }} of its limit of watchers"
      # 1 for a learner, as long as all servers agree. A Prometheus that scrapes only the learner keeps the last value while it is down.
      - record: datacenter:epoxy_learner
        expr: >-
          min by (job, cluster, datacenter) (label_replace(
            epoxy_member_learner * on (job, instance) group_left (cluster) instance:epoxy_names, "datacenter", "$1", "member_name", "(.*)"
          ))
          or (last_over_time(datacenter:epoxy_learner[1d]) and on (job, cluster, datacenter) instance:epoxy_names)
      - alert: EpoxyLearnerFault
        # Repeats a learner's page as a ticket, so that Alertmanager can inhibit the page. It must come last, to fire in the same evaluation.
        # The two excepted alerts name the datacenter that noticed a fault, which may be a voter's.
        expr: >-
          group without (alertstate) (label_replace(
            (ALERTS{alertstate="firing", severity="page", alertname=~"Epoxy.*", alertname!~"EpoxyContradiction|EpoxyRecordsDiffer"}),
            "fault", "$1", "alertname", "(.*)"
          ))
          and on (job, cluster, datacenter) datacenter:epoxy_learner == 1
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.fault }} fires for the learner {{ $labels.datacenter }}"
