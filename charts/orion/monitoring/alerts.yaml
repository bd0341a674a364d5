# Prometheus alerting rules for Orion. The chart wraps them in a PrometheusRule, and `rule_files` takes this file
# as it is. All members of a group must be scraped under the same `job`.
groups:
- name: orion-nodes
  rules:
  - alert: OrionNodeDown
    expr: up == 0 and on (job, instance) present_over_time(orion_node_ready[1d])
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Prometheus cannot scrape the node {{ $labels.instance }}.
      runbook_url: docs/operate/alert-runbook.md#orionnodedown

  - alert: OrionAllNodesDown
    expr: |-
      max by (namespace, job) (up) == 0
        and on (namespace, job) present_over_time(orion_node_ready[1d])
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: Prometheus cannot scrape any node of {{ $labels.job }}.
      runbook_url: docs/operate/alert-runbook.md#orionallnodesdown

  - alert: OrionNodeNotReady
    expr: orion_node_ready == 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The node {{ $labels.instance }} is not ready.
      runbook_url: docs/operate/alert-runbook.md#orionnodenotready

  - alert: OrionNoLeader
    expr: max by (namespace, job, group) (orion_group_leader) == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The group {{ $labels.group }} has no leader, so its writes fail.
      runbook_url: docs/operate/alert-runbook.md#orionnoleader

  - alert: OrionReplicationLag
    expr: orion_group_member_lacks_entries > 10000
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: The member {{ $labels.member }} of the group {{ $labels.group }} is far behind its leader.
      runbook_url: docs/operate/alert-runbook.md#orionreplicationlag

  - alert: OrionRequestsFailing
    expr: |-
      sum by (namespace, job, code) (rate(orion_http_errors_total{
        code=~"ORION_UNAVAILABLE|ORION_OVERLOADED|ORION_COMMIT_UNKNOWN|ORION_CORRUPT|ORION_INTERNAL"
      }[5m])) > 0.1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Requests to {{ $labels.job }} fail with {{ $labels.code }}.
      runbook_url: docs/operate/alert-runbook.md#orionrequestsfailing

  - alert: OrionSlowCommits
    expr: histogram_quantile(0.99, rate(orion_commit_seconds_bucket[5m])) > 0.5
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The 99th percentile of commit latency on {{ $labels.instance }} is above 500 ms.
      runbook_url: docs/operate/alert-runbook.md#orionslowcommits

  - alert: OrionStuckStatements
    expr: orion_sql_threads_stuck > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A statement on {{ $labels.instance }} cannot be stopped.
      runbook_url: docs/operate/alert-runbook.md#orionstuckstatements

  - alert: OrionDiskFull
    expr: orion_log_writable == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The node {{ $labels.instance }} has no space for its log.
      runbook_url: docs/operate/alert-runbook.md#oriondiskfull

  - alert: OrionDiskHangs
    expr: orion_log_hangs > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: A write to the log of {{ $labels.instance }} does not finish.
      runbook_url: docs/operate/alert-runbook.md#oriondiskhangs

  - alert: OrionClockDisagrees
    expr: orion_clock_disagrees > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The clock of {{ $labels.instance }} may be wrong, so the node deletes nothing that has expired.
      runbook_url: docs/operate/alert-runbook.md#orionclockdisagrees

  - alert: OrionDiskCacheErrors
    expr: increase(orion_disk_cache_errors_total[15m]) > 0
    for: 20m
    labels: {severity: warning}
    annotations:
      summary: Reads or writes of the disk cache on {{ $labels.instance }} keep failing.
      runbook_url: docs/operate/alert-runbook.md#oriondiskcacheerrors

  - alert: OrionObjectStoreErrors
    expr: |-
      sum by (namespace, job, instance) (rate(orion_object_store_errors_total[5m]))
        / sum by (namespace, job, instance) (rate(orion_object_store_requests_total[5m])) > 0.25
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: More than a quarter of the object store requests of {{ $labels.instance }} fail.
      runbook_url: docs/operate/alert-runbook.md#orionobjectstoreerrors

  - alert: OrionOverlayAlmostFull
    expr: orion_overlay_bytes / orion_overlay_limit_bytes > 0.9
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The overlay of {{ $labels.instance }} is almost full, and writes will soon be rejected.
      runbook_url: docs/operate/alert-runbook.md#orionoverlayalmostfull

  - alert: OrionArchiveBehind
    expr: orion_archive_loss_window_milliseconds > 60000
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The log archive of {{ $labels.instance }} is more than a minute behind.
      runbook_url: docs/operate/alert-runbook.md#orionarchivebehind

  - alert: OrionArchiveGap
    expr: increase(orion_archive_gaps_total[1h]) > 0
    labels: {severity: warning}
    annotations:
      summary: The log archive of {{ $labels.instance }} has a new gap.
      runbook_url: docs/operate/alert-runbook.md#orionarchivegap

  - alert: OrionDatabaseCorrupt
    expr: orion_databases_corrupt > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: A database on {{ $labels.instance }} has damaged or missing objects, and rejects writes.
      runbook_url: docs/operate/alert-runbook.md#oriondatabasecorrupt

  - alert: OrionCompactionFailing
    expr: orion_databases_unmergeable > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A database on {{ $labels.instance }} cannot be compacted, which may indicate damage.
      runbook_url: docs/operate/alert-runbook.md#orioncompactionfailing

  - alert: OrionStandbyUnfit
    expr: orion_standby_unfit_databases > 0
    for: 20m
    labels: {severity: warning}
    annotations:
      summary: Standbys on {{ $labels.instance }} are seeding, stale or failed.
      runbook_url: docs/operate/alert-runbook.md#orionstandbyunfit

  - alert: OrionStandbyCheckOverdue
    expr: orion_standby_check_age_seconds > 2 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A standby on {{ $labels.instance }} has not been checked for two days.
      runbook_url: docs/operate/alert-runbook.md#orionstandbycheckoverdue

  - alert: OrionFailoverLeaseLost
    expr: orion_failover_lease_held == 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: A group that {{ $labels.instance }} leads has lost its failover lease, and refuses writes.
      runbook_url: docs/operate/alert-runbook.md#orionfailoverleaselost

  - alert: OrionTakeover
    expr: time() - orion_takeover_timestamp_seconds < 3600
    labels: {severity: warning}
    annotations:
      summary: A group on {{ $labels.instance }} has taken over the databases of another group.
      runbook_url: docs/operate/alert-runbook.md#oriontakeover

  - alert: OrionFleetFillingUp
    expr: min by (namespace, job) (orion_fleet_days_until_full) < 14
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: At its present growth, the fleet of {{ $labels.job }} is full in {{ $value | humanize }} days.
      runbook_url: docs/operate/alert-runbook.md#orionfleetfillingup

  - alert: OrionCertificateExpiring
    expr: orion_peer_certificate_expires_seconds < 7 * 86400
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The peer certificate of {{ $labels.instance }} expires within a week.
      runbook_url: docs/operate/alert-runbook.md#orioncertificateexpiring

  - alert: OrionAuditEventsLost
    expr: increase(orion_audit_lost_events_total[15m]) > 0
    labels: {severity: warning}
    annotations:
      summary: The node {{ $labels.instance }} could not write events to its audit log.
      runbook_url: docs/operate/alert-runbook.md#orionauditeventslost

- name: orion-actions
  rules:
  - alert: OrionWebhookStopped
    expr: sum by (namespace, job) (orion_webhooks_stopped) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value }} webhooks of {{ $labels.job }} have stopped.'
      runbook_url: docs/operate/alert-runbook.md#orionwebhookstopped

  - alert: OrionWebhookLagging
    expr: max by (namespace, job) (orion_webhook_lag_milliseconds) > 600000
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'A webhook of {{ $labels.job }} is more than ten minutes behind.'
      runbook_url: docs/operate/alert-runbook.md#orionwebhooklagging

  - alert: OrionSagaStuck
    expr: max by (namespace, job) (orion_saga_age_milliseconds) > 900000
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: 'A saga of {{ $labels.job }} has run for more than 15 minutes.'
      runbook_url: docs/operate/alert-runbook.md#orionsagastuck

  - alert: OrionScheduleFailing
    expr: sum by (namespace, job) (orion_schedules_failing) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: 'The last run of {{ $value }} schedules of {{ $labels.job }} has failed.'
      runbook_url: docs/operate/alert-runbook.md#orionschedulefailing

- name: orion-operator
  rules:
  - alert: OrionOperatorDown
    expr: |-
      max by (namespace, job) (present_over_time(orion_operator_leader[1d]))
        unless max by (namespace, job) (orion_operator_leader) == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: No replica of the operator in {{ $labels.namespace }} is the leader.
      runbook_url: docs/operate/alert-runbook.md#orionoperatordown

  - alert: OrionReconcilesFailing
    expr: |-
      sum by (namespace, job, kind) (rate(orion_operator_reconciles_total{result="error"}[10m]))
        / sum by (namespace, job, kind) (rate(orion_operator_reconciles_total[10m])) > 0.5
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Most reconciles of {{ $labels.kind }} objects fail.
      runbook_url: docs/operate/alert-runbook.md#orionreconcilesfailing

  - alert: OrionObjectsUnhealthy
    expr: |-
      max by (namespace, job, kind, phase) (
        orion_operator_objects{kind!="PlacementMove", phase=~"Degraded|Unavailable|Failed"}
      ) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $value }} {{ $labels.kind }} objects are {{ $labels.phase }}.'
      runbook_url: docs/operate/alert-runbook.md#orionobjectsunhealthy
