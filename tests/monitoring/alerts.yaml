# Tests of the alerts, for `promtool test rules`. Series have one sample a minute.
#
# In each test, the job `bad` has the problem. The job `good` is healthy, or has the problem only briefly. After
# 30 minutes, exactly one alert must fire, and only for `bad`.
rule_files: [../../charts/orion/monitoring/alerts.yaml]
tests:
- interval: 1m
  input_series:
  - {series: 'up{job="bad"}', values: 1 0+0x39}
  - {series: 'up{job="good"}', values: 1+0x29 0 1+0x9}
  - {series: 'orion_node_ready{job="bad"}', values: 1 stale}
  - {series: 'orion_node_ready{job="good"}', values: 1+0x40}
  - {series: 'up{job="bad", instance="other"}', values: 1+0x40}
  - {series: 'up{job="not-orion"}', values: 0+0x40}
  promql_expr_test:
  - expr: &firing count by (alertname, job) (ALERTS{alertstate="firing"})
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionNodeDown", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'up{job="bad", instance="a"}', values: 1 0+0x39}
  - {series: 'up{job="good", instance="a"}', values: 1 0+0x39}
  - {series: 'up{job="good", instance="b"}', values: 1+0x40}
  - {series: 'up{job="not-orion"}', values: 0+0x40}
  - {series: 'orion_node_ready{job="bad", instance="a"}', values: 1 stale}
  - {series: 'orion_node_ready{job="good", instance="a"}', values: 1 stale}
  promql_expr_test:
  - expr: count by (alertname, job) (ALERTS{alertstate="firing", alertname!="OrionNodeDown"})
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionAllNodesDown", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_node_ready{job="bad"}', values: 0+0x40}
  - {series: 'orion_node_ready{job="good"}', values: 1+0x29 0 1+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionNodeNotReady", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_group_leader{job="bad", instance="a"}', values: 0+0x40}
  - {series: 'orion_group_leader{job="good", instance="a"}', values: 1+0x29 0+0x10}
  - {series: 'orion_group_leader{job="good", instance="b"}', values: 0+0x30 1+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionNoLeader", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_group_member_lacks_entries{job="bad"}', values: 20000+0x40}
  - {series: 'orion_group_member_lacks_entries{job="good"}', values: 500+0x25 20000+0x5}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionReplicationLag", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_http_errors_total{job="bad", code="ORION_OVERLOADED"}', values: 0+60x40}
  - {series: 'orion_http_errors_total{job="good", code="ORION_OVERLOADED"}', values: 0+1x40}
  - {series: 'orion_http_errors_total{job="good", code="AUTH_INVALID"}', values: 0+600x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionRequestsFailing", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_commit_seconds_bucket{job="bad", le="0.1"}', values: 0+50x40}
  - {series: 'orion_commit_seconds_bucket{job="good", le="0.1"}', values: 0+100x40}
  - {series: 'orion_commit_seconds_bucket{job="bad", le="1"}', values: 0+100x40}
  - {series: 'orion_commit_seconds_bucket{job="good", le="1"}', values: 0+100x40}
  - {series: 'orion_commit_seconds_bucket{job="bad", le="+Inf"}', values: 0+100x40}
  - {series: 'orion_commit_seconds_bucket{job="good", le="+Inf"}', values: 0+100x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionSlowCommits", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_sql_threads_stuck{job="bad"}', values: 1+0x40}
  - {series: 'orion_sql_threads_stuck{job="good"}', values: 0+0x29 1 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionStuckStatements", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_log_writable{job="bad"}', values: 0+0x40}
  - {series: 'orion_log_writable{job="good"}', values: 1+0x29 0 1+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionDiskFull", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_log_hangs{job="bad"}', values: 1+0x40}
  - {series: 'orion_log_hangs{job="good"}', values: 0+0x29 1 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionDiskHangs", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_clock_disagrees{job="bad"}', values: 1+0x40}
  - {series: 'orion_clock_disagrees{job="good"}', values: 0+0x27 1 1 1 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionClockDisagrees", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_disk_cache_errors_total{job="bad"}', values: 0+1x40}
  - {series: 'orion_disk_cache_errors_total{job="good"}', values: 0+0x19 1+0x20}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionDiskCacheErrors", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_object_store_errors_total{job="bad"}', values: 0+50x40}
  - {series: 'orion_object_store_errors_total{job="good"}', values: 0+1x40}
  - {series: 'orion_object_store_requests_total{job="bad"}', values: 0+100x40}
  - {series: 'orion_object_store_requests_total{job="good"}', values: 0+100x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionObjectStoreErrors", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_overlay_bytes{job="bad"}', values: 95+0x40}
  - {series: 'orion_overlay_bytes{job="good"}', values: 75+0x29 95 75+0x9}
  - {series: 'orion_overlay_limit_bytes{job="bad"}', values: 100+0x40}
  - {series: 'orion_overlay_limit_bytes{job="good"}', values: 100+0x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionOverlayAlmostFull", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_archive_loss_window_milliseconds{job="bad"}', values: 90000+0x40}
  - {series: 'orion_archive_loss_window_milliseconds{job="good"}', values: 1500+0x29 90000 1500+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionArchiveBehind", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_archive_gaps_total{job="bad"}', values: 0+0x19 1+0x20}
  - {series: 'orion_archive_gaps_total{job="good"}', values: 1+0x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionArchiveGap", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_databases_corrupt{job="bad"}', values: 1+0x40}
  - {series: 'orion_databases_corrupt{job="good"}', values: 0+0x29 1 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionDatabaseCorrupt", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_databases_unmergeable{job="bad"}', values: 1+0x40}
  - {series: 'orion_databases_unmergeable{job="good"}', values: 0+0x29 1 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionCompactionFailing", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_standby_unfit_databases{job="bad"}', values: 2+0x40}
  - {series: 'orion_standby_unfit_databases{job="good"}', values: 0+0x29 2 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionStandbyUnfit", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_standby_check_age_seconds{job="bad"}', values: 180000+60x40}
  - {series: 'orion_standby_check_age_seconds{job="good"}', values: 90000+60x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionStandbyCheckOverdue", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_failover_lease_held{job="bad"}', values: 0+0x40}
  - {series: 'orion_failover_lease_held{job="good"}', values: 1+0x29 0 1+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionFailoverLeaseLost", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_takeover_timestamp_seconds{job="bad"}', values: _x20 1200+0x20}
  - {series: 'orion_takeover_timestamp_seconds{job="good"}', values: -7200+0x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionTakeover", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_fleet_days_until_full{job="bad"}', values: 10+0x40}
  - {series: 'orion_fleet_days_until_full{job="good"}', values: 90+0x24 10+0x15}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionFleetFillingUp", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_peer_certificate_expires_seconds{job="bad"}', values: 86400-60x40}
  - {series: 'orion_peer_certificate_expires_seconds{job="good"}', values: 2592000-60x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionCertificateExpiring", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_audit_lost_events_total{job="bad"}', values: 0+0x24 3+0x15}
  - {series: 'orion_audit_lost_events_total{job="good"}', values: 3+0x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionAuditEventsLost", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_operator_leader{job="bad"}', values: 1 stale}
  - {series: 'orion_operator_leader{job="good", instance="a"}', values: 1+0x29 stale}
  - {series: 'orion_operator_leader{job="good", instance="b"}', values: 0+0x30 1+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionOperatorDown", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_operator_reconciles_total{job="bad", result="error"}', values: 0+9x40}
  - {series: 'orion_operator_reconciles_total{job="good", result="error"}', values: 0+1x40}
  - {series: 'orion_operator_reconciles_total{job="bad", result="ok"}', values: 0+1x40}
  - {series: 'orion_operator_reconciles_total{job="good", result="ok"}', values: 0+9x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionReconcilesFailing", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_operator_objects{job="bad", kind="Database", phase="Failed"}', values: 1+0x40}
  - {series: 'orion_operator_objects{job="good", kind="Database", phase="Ready"}', values: 9+0x40}
  - {series: 'orion_operator_objects{job="good", kind="PlacementMove", phase="Failed"}', values: 1+0x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionObjectsUnhealthy", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_webhooks_stopped{job="bad"}', values: 1+0x40}
  - {series: 'orion_webhooks_stopped{job="good"}', values: 0+0x28 1 1 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionWebhookStopped", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_webhook_lag_milliseconds{job="bad"}', values: 0+60000x40}
  - {series: 'orion_webhook_lag_milliseconds{job="good"}', values: 30000+0x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionWebhookLagging", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_saga_age_milliseconds{job="bad"}', values: 0+60000x40}
  - {series: 'orion_saga_age_milliseconds{job="good"}', values: 2000+0x40}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionSagaStuck", job="bad"}', value: 1}]

- interval: 1m
  input_series:
  - {series: 'orion_schedules_failing{job="bad"}', values: 1+0x40}
  - {series: 'orion_schedules_failing{job="good"}', values: 0+0x25 1+0x5 0+0x9}
  promql_expr_test:
  - expr: *firing
    eval_time: 30m
    exp_samples: [{labels: '{alertname="OrionScheduleFailing", job="bad"}', value: 1}]
