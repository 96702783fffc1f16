# Unit tests of the alert rules, for `promtool test rules`. Each expectation lists every alert that fires at that time.
rule_files: [../../packaging/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a job with another name is noticed, and its metrics are ignored
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="a"}', values: 0x90}
      - {series: 'etcd_server_has_leader{job="etcd", instance="a"}', values: 0x90}
    promql_expr_test:
      - eval_time: 9m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 10m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateNotScraped"}', value: 1}

  - name: a target is down, and another only restarts
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 0x90}
      - {series: 'up{job="quorate", instance="b"}', values: 1 0 0 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="c"}', values: 1x90}
    promql_expr_test:
      - eval_time: 2m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 3m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateTargetDown", job="quorate", instance="a"}', value: 1}

  - name: all members die, were never seen, or leave service discovery
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1 0x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1 stale}
      - {series: 'up{job="quorate", instance="backup"}', values: 1x90}
      - {series: 'quorate_backup_stands_by{job="quorate", instance="backup"}', values: 0x90}
      - {series: 'up{job="quorate-new", instance="a"}', values: 0x90}
      - {series: 'up{job="quorate-gone", instance="a"}', values: 1 stale}
      - {series: 'etcd_server_has_leader{job="quorate-gone", instance="a"}', values: 1 stale}
      - {series: 'up{job="quorate-proxies", instance="a"}', values: 0x90}
      - {series: 'quorate_proxy_endpoint_serving{job="quorate-proxies", instance="b", endpoint="one"}', values: 1x90}
    promql_expr_test:
      - eval_time: 0m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 60m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateClusterDown", job="quorate"}', value: 1}
          - {labels: '{alertname="QuorateClusterDown", job="quorate-new"}', value: 1}
          - {labels: '{alertname="QuorateClusterDown", job="quorate-gone"}', value: 1}
          - {labels: '{alertname="QuorateTargetDown", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateTargetDown", job="quorate-new", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateTargetDown", job="quorate-proxies", instance="a"}', value: 1}

  - name: a job scrapes something else
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="node-exporter"}', values: 1x90}
      - {series: 'up{job="quorate-members", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate-members", instance="a"}', values: 1x90}
      - {series: 'up{job="quorate-proxies", instance="a"}', values: 1x90}
      - {series: 'quorate_proxy_client_connections{job="quorate-proxies", instance="a"}', values: 0x90}
      - {series: 'quorate_proxy_endpoint_serving{job="quorate-proxies", instance="a", endpoint="one"}', values: 1x90}
      - {series: 'up{job="quorate-backups", instance="a"}', values: 1x90}
      - {series: 'quorate_backup_stands_by{job="quorate-backups", instance="a"}', values: 0x90}
    promql_expr_test:
      - eval_time: 9m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 10m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateMetricsMissing", job="quorate"}', value: 1}

  - name: history fills the quota soon, or only in weeks
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_history_fills_quota_seconds{job="quorate", instance="a"}', values: 2280x10 0x80}
      - {series: 'quorate_server_history_fills_quota_seconds{job="quorate", instance="b"}', values: 0x90}
      - {series: 'quorate_server_history_fills_quota_seconds{job="quorate-slow", instance="a"}', values: 1000000x90}
    promql_expr_test:
      - eval_time: 5m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateHistoryFillsQuota", job="quorate"}', value: 1}
      - eval_time: 11m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: file descriptors
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'process_open_fds{job="quorate", instance="a"}', values: 900x90}
      - {series: 'process_open_fds{job="quorate", instance="b"}', values: 700x90}
      - {series: 'process_max_fds{job="quorate", instance="a"}', values: 1000x90}
      - {series: 'process_max_fds{job="quorate", instance="b"}', values: 1000x90}
    promql_expr_test:
      - eval_time: 10m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateFileDescriptorsLow", job="quorate", instance="a"}', value: 1}

  - name: a lost quorum raises one alert
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_server_voters{job="quorate", instance="a"}', values: 3x90}
      - {series: 'quorate_server_member_unhealthy{job="quorate", instance="a", member="b", reason="silent"}', values: 1x90}
      - {series: 'quorate_server_term{job="quorate", instance="a"}', values: 1+1x90}
    promql_expr_test:
      - eval_time: 0m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 20m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateNoLeader", job="quorate"}', value: 1}

  - name: a member is cut off
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_server_voters{job="quorate", instance="a"}', values: 3x90}
      - {series: 'quorate_server_member_unhealthy{job="quorate", instance="a", member="b", reason="silent"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="b"}', values: 1x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate", instance="b"}', values: 0x90}
      - {series: 'quorate_server_voters{job="quorate", instance="b"}', values: 3x90}
      - {series: 'quorate_server_member_unhealthy{job="quorate", instance="b", member="a", reason="silent"}', values: 1x90}
    promql_expr_test:
      - eval_time: 2m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 10m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateMemberWithoutLeader", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateNoFailureTolerance", job="quorate"}', value: 1}
          - {labels: '{alertname="QuorateMemberUnhealthy", job="quorate", member="a"}', value: 1}

  - name: a single member is healthy, with or without a quota
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_server_voters{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="a"}', values: 900x90}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="a"}', values: 0x90}
    promql_expr_test:
      - eval_time: 20m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: elections
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_term{job="quorate", instance="a"}', values: 1 2 3 4x20 5+1x20}
    promql_expr_test:
      - eval_time: 15m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 35m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateFrequentElections", job="quorate"}', value: 1}

  - name: a slow disk
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", le="0.128"}', values: 0+90x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", le="1.024"}', values: 0+100x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", le="+Inf"}', values: 0+100x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", le="0.128"}', values: 0+100x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", le="+Inf"}', values: 0+100x90}
    promql_expr_test:
      - eval_time: 12m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateSlowDisk", job="quorate", instance="a"}', value: 1}

  - name: failed requests, but not closed streams or client errors
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'grpc_server_handled_total{job="quorate", instance="a", grpc_type="unary", grpc_code="OK"}', values: 0+90x90}
      - {series: 'grpc_server_handled_total{job="quorate", instance="a", grpc_type="unary", grpc_code="Unavailable"}', values: 0+10x90}
      - {series: 'grpc_server_handled_total{job="quorate", instance="b", grpc_type="unary", grpc_code="NotFound"}', values: 0+90x90}
      - {series: 'grpc_server_handled_total{job="quorate", instance="b", grpc_type="bidi_stream", grpc_code="Unavailable"}', values: 0+90x90}
    promql_expr_test:
      - eval_time: 12m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateRequestsFailing", job="quorate", instance="a"}', value: 1}

  - name: the database fills up
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="a"}', values: 700x10 900x80}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="a"}', values: 1000x90}
      - {series: 'etcd_debugging_server_alarms{job="quorate", instance="a", alarm_type="NOSPACE", server_id="1f"}', values: 0x30 1x60}
    promql_expr_test:
      - eval_time: 20m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 25m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateDatabaseNearQuota", job="quorate", instance="a"}', value: 1}
      - eval_time: 31m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateDatabaseNearQuota", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateNoSpaceAlarm", job="quorate"}', value: 1}

  - name: free pages count against the quota of etcd, but not of Quorate
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="compacted"}', values: 900x90}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="quorate", instance="compacted"}', values: 20x90}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="compacted"}', values: 1000x90}
      - {series: 'quorate_build_info{job="quorate", instance="compacted", version="1"}', values: 1x90}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="full"}', values: 900x90}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="quorate", instance="full"}', values: 850x90}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="full"}', values: 1000x90}
      - {series: 'quorate_build_info{job="quorate", instance="full", version="1"}', values: 1x90}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="etcd"}', values: 900x90}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="quorate", instance="etcd"}', values: 20x90}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="etcd"}', values: 1000x90}
    promql_expr_test:
      - eval_time: 10m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateDatabaseNearQuota", job="quorate", instance="full"}', value: 1}
          - {labels: '{alertname="QuorateDatabaseNearQuota", job="quorate", instance="etcd"}', value: 1}

  - name: corruption, until it is repaired
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_debugging_server_alarms{job="quorate", instance="a", alarm_type="CORRUPT", server_id="1f"}', values: 1 0x90}
      - {series: 'quorate_server_data_differs{job="quorate", instance="a", server_id="1f"}', values: 1 0x90}
    promql_expr_test:
      - eval_time: 0m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateCorruptAlarm", job="quorate", server_id="1f"}', value: 1}
          - {labels: '{alertname="QuorateDataDiffers", job="quorate", server_id="1f"}', value: 1}
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: a fork that lasts
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_forked_peers{job="quorate", instance="a"}', values: 1 0 1x90}
    promql_expr_test:
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 3m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateForked", job="quorate", instance="a"}', value: 1}

  - name: a repair at startup is reported for an hour
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_automatic_repairs_total{job="quorate", instance="a", result="repaired"}', values: 1x90}
      - {series: 'quorate_server_automatic_repairs_total{job="quorate", instance="a", result="failed"}', values: 0x90}
    promql_expr_test:
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateAutomaticRepair", job="quorate", instance="a", result="repaired"}', value: 1}
      - eval_time: 61m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: the data directory is deleted
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_data_directory_gone{job="quorate", instance="a"}', values: 0 1}
    promql_expr_test:
      - eval_time: 0m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateDataDirectoryGone", job="quorate", instance="a"}', value: 1}

  - name: clients at their limit
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_client_limited_total{job="quorate", instance="a", client="app"}', values: 0+1x90}
      - {series: 'quorate_proxy_client_limited_total{job="quorate", instance="b", client="app"}', values: 0+1x90}
      - {series: 'quorate_server_client_limited_total{job="quorate", instance="c", client="app"}', values: 0 1x90}
    promql_expr_test:
      - eval_time: 17m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateClientLimited", job="quorate", instance="a", client="app"}', value: 1}
          - {labels: '{alertname="QuorateClientLimited", job="quorate", instance="b", client="app"}', value: 1}

  - name: pending operations, also while their reason changes
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_restart_pending{job="quorate", instance="a", reason="first"}', values: 1x10 0x80}
      - {series: 'quorate_server_restart_pending{job="quorate", instance="a", reason="second"}', values: 0x10 1x80}
      - {series: 'quorate_server_promotion_pending{job="quorate", instance="a", reason="first"}', values: 1x90}
      - {series: 'quorate_server_zone_critical{job="quorate", instance="a", zone="east"}', values: 1x90}
      - {series: 'quorate_server_zone_critical{job="quorate", instance="a", zone="west"}', values: 0x90}
    promql_expr_test:
      - eval_time: 29m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 30m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateRestartPending", job="quorate", instance="a"}', value: 1}
      - eval_time: 60m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateRestartPending", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuoratePromotionPending", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateZoneCritical", job="quorate", zone="east"}', value: 1}

  - name: proxies
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_proxy_endpoint_serving{job="quorate", instance="a", endpoint="one"}', values: 0x90}
      - {series: 'quorate_proxy_endpoint_standing{job="quorate", instance="a", endpoint="one"}', values: 5x90}
      - {series: 'quorate_proxy_endpoint_serving{job="quorate", instance="b", endpoint="one"}', values: 1x90}
      - {series: 'quorate_proxy_endpoint_standing{job="quorate", instance="b", endpoint="one"}', values: 0x90}
      - {series: 'quorate_proxy_endpoint_serving{job="quorate", instance="b", endpoint="learner"}', values: 0x90}
      - {series: 'quorate_proxy_endpoint_standing{job="quorate", instance="b", endpoint="learner"}', values: 4x90}
      - {series: 'quorate_proxy_client_connections_refused_total{job="quorate", instance="b"}', values: 0+1x90}
    promql_expr_test:
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateProxyWithoutEndpoints", job="quorate", instance="a"}', value: 1}
      - eval_time: 15m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateProxyWithoutEndpoints", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateProxyEndpointUnavailable", job="quorate", endpoint="one"}', value: 1}
          - {labels: '{alertname="QuorateProxyRefusesConnections", job="quorate", instance="b"}', value: 1}

  - name: a proxy has discovered no endpoint
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_proxy_client_connections{job="quorate", instance="a"}', values: 0x90}
    promql_expr_test:
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateProxyWithoutEndpoints", job="quorate", instance="a"}', value: 1}

  - name: the active backup service disappears, and a standby takes over or does not
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_backup_stands_by{job="quorate", instance="a"}', values: 0 stale}
      - {series: 'quorate_backup_stands_by{job="quorate-stuck", instance="a"}', values: 0 stale}
      - {series: 'quorate_backup_stands_by{job="quorate-stuck", instance="b"}', values: 1x90}
      - {series: 'quorate_backup_stands_by{job="quorate-well", instance="a"}', values: 0 stale}
      - {series: 'quorate_backup_stands_by{job="quorate-well", instance="b"}', values: 1x20 0x70}
    promql_expr_test:
      - eval_time: 60m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 61m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateNoActiveBackupService", job="quorate"}', value: 1}
          - {labels: '{alertname="QuorateNoActiveBackupService", job="quorate-stuck"}', value: 1}

  - name: backups stop, and a standby host stays quiet
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_backup_failed{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_backup_stands_by{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_backup_last_success_age_seconds{job="quorate", instance="a"}', values: 46800+60x90}
      - {series: 'quorate_backup_last_change_age_seconds{job="quorate", instance="a"}', values: 0+60x90}
      - {series: 'quorate_backup_stands_by{job="quorate", instance="b"}', values: 1x90}
      - {series: 'quorate_backup_last_success_age_seconds{job="quorate", instance="b"}', values: 99999x90}
      - {series: 'quorate_backup_last_change_age_seconds{job="quorate", instance="b"}', values: 99999x90}
    promql_expr_test:
      - eval_time: 14m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 16m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateBackupFailing", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateBackupChangesOld", job="quorate", instance="a"}', value: 1}
      - eval_time: 61m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateBackupFailing", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateBackupChangesOld", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateFullBackupOld", job="quorate", instance="a"}', value: 1}

  - name: a gap in the stored changes
    interval: 1m
    input_series:
      - {series: 'quorate_backup_last_gap_age_seconds{job="quorate", instance="a"}', values: Inf Inf 0 Inf Inf}
    promql_expr_test:
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertname="QuorateBackupGap"})
        exp_samples: []
      - eval_time: 3m
        expr: sum without (alertstate, severity) (ALERTS{alertname="QuorateBackupGap", alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateBackupGap", job="quorate", instance="a"}', value: 1}
      - eval_time: 65m
        expr: sum without (alertstate, severity) (ALERTS{alertname="QuorateBackupGap"})
        exp_samples: []

  - name: full backups only
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_backup_failed{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_backup_stands_by{job="quorate", instance="a"}', values: 0x90}
      - {series: 'quorate_backup_last_success_age_seconds{job="quorate", instance="a"}', values: 0+60x90}
      - {series: 'quorate_backup_last_change_age_seconds{job="quorate", instance="a"}', values: Inf Inf Inf Inf Inf Inf Inf}
    promql_expr_test:
      - eval_time: 6m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: certificates
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_certificate_expiry_timestamp_seconds{job="quorate", instance="a", use="peer"}', values: 864000x90}
      - {series: 'quorate_server_certificate_expiry_timestamp_seconds{job="quorate", instance="a", use="client"}', values: 5184000x90}
      - {series: 'quorate_proxy_certificate_expiry_timestamp_seconds{job="quorate", instance="b", use="upstream"}', values: 300x90}
    promql_expr_test:
      - eval_time: 10m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateCertificateExpiresSoon", job="quorate", instance="a", use="peer"}', value: 1}
          - {labels: '{alertname="QuorateCertificateExpiring", job="quorate", instance="b", use="upstream"}', value: 1}

  - name: one standby falls behind, one keeps up, and one has left
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_standby_lag_seconds{job="quorate", instance="a", member="down"}', values: 0+60x90}
      - {series: 'quorate_server_standby_lag_seconds{job="quorate", instance="a", member="well"}', values: 1x90}
      - {series: 'quorate_server_standby_lag_seconds{job="quorate", instance="a", member="left"}', values: -1x90}
    promql_expr_test:
      - eval_time: 2m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 3m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateStandbyBehind", job="quorate", member="down"}', value: 1}

  - name: limits, disk space and a client's certificate
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_limit{job="quorate", instance="a", subject="/a/", limit="keys"}', values: 100x90}
      - {series: 'quorate_server_limit_used{job="quorate", instance="a", subject="/a/", limit="keys"}', values: 90x19 91x70}
      - {series: 'quorate_server_limit{job="quorate", instance="a", subject="a", limit="lease-ttl"}', values: 60x90}
      - {series: 'quorate_server_limit_used{job="quorate", instance="a", subject="a", limit="lease-ttl"}', values: 60x90}
      - {series: 'quorate_server_limit_refusals_total{job="quorate", instance="a", subject="a", limit="watchers"}', values: 5x19 6+1x70}
      - {series: 'quorate_server_disk_free_bytes{job="quorate", instance="a", volume="data"}', values: 130x19 120x70}
      - {series: 'quorate_server_disk_reserved_bytes{job="quorate", instance="a", volume="data"}', values: 100x90}
      - {series: 'quorate_server_expiring_client_certificate_timestamp_seconds{job="quorate", instance="a", name="app"}', values: 1211400x90}
    promql_expr_test:
      - eval_time: 19m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 40m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateLimitNearlyReached", job="quorate", subject="/a/", limit="keys"}', value: 1}
          - {labels: '{alertname="QuorateLimitExceeded", job="quorate", subject="a", limit="watchers"}', value: 1}
          - {labels: '{alertname="QuorateDiskSpaceLow", job="quorate", instance="a", volume="data"}', value: 1}
          - {labels: '{alertname="QuorateClientCertificateExpiring", job="quorate", name="app"}', value: 1}

  - name: no member completes writes, also while the leader comes and goes
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_verdict{job="quorate", instance="a", verdict="read-write"}', values: 0x90}
      - {series: 'etcd_server_has_leader{job="quorate-flapping", instance="a"}', values: 1 0 1 0 1 0 1 0 1 0 1 0}
      - {series: 'quorate_server_verdict{job="quorate-flapping", instance="a", verdict="read-write"}', values: 0x90}
      - {series: 'etcd_server_has_leader{job="quorate-mixed", instance="a"}', values: 1x90}
      - {series: 'quorate_server_verdict{job="quorate-mixed", instance="a", verdict="read-write"}', values: 0x90}
      - {series: 'etcd_server_has_leader{job="quorate-mixed", instance="etcd"}', values: 1x90}
    promql_expr_test:
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 6m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateWritesFailing", job="quorate"}', value: 1}
          - {labels: '{alertname="QuorateWritesFailing", job="quorate-flapping"}', value: 1}

  - name: a write succeeds now and then
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x20}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x20}
      - {series: 'quorate_server_verdict{job="quorate", instance="a", verdict="read-write"}', values: 0 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1}
    promql_expr_test:
      - eval_time: 4m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateWritesFailing", job="quorate"}', value: 1}

  - name: one member completes no requests, and a learner never does
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_verdict{job="quorate", instance="a", verdict="read-write"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="b"}', values: 1x90}
      - {series: 'quorate_server_verdict{job="quorate", instance="b", verdict="read-write"}', values: 0x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="c"}', values: 1x90}
      - {series: 'quorate_server_verdict{job="quorate", instance="c", verdict="read-write"}', values: 0x90}
      - {series: 'etcd_server_is_learner{job="quorate", instance="c"}', values: 1x90}
    promql_expr_test:
      - eval_time: 4m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 5m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateMemberNotServing", job="quorate", instance="b"}', value: 1}

  - name: a member is behind and silent in turn
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_verdict{job="quorate", instance="a", verdict="read-write"}', values: 1x90}
      - {series: 'quorate_server_member_unhealthy{job="quorate", instance="a", member="c", reason="behind"}', values: 1 0 1 0 1 0 1 0 1 0 1 0}
      - {series: 'quorate_server_member_unhealthy{job="quorate", instance="a", member="c", reason="silent"}', values: 0 1 0 1 0 1 0 1 0 1 0 1}
    promql_expr_test:
      - eval_time: 5m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateMemberUnhealthy", job="quorate", member="c"}', value: 1}

  - name: a hopeful estimate does not hide the lack of tolerance, and a stalled member does not invent it
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_voters{job="quorate", instance="a"}', values: 3x90}
      - {series: 'quorate_server_voters_healthy{job="quorate", instance="a"}', values: 2x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate", instance="a"}', values: 0x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="b"}', values: 1x90}
      - {series: 'quorate_server_voters{job="quorate", instance="b"}', values: 3x90}
      - {series: 'quorate_server_voters_healthy{job="quorate", instance="b"}', values: 3x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate", instance="b"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate-five", instance="a"}', values: 1x90}
      - {series: 'quorate_server_voters{job="quorate-five", instance="a"}', values: 5x90}
      - {series: 'quorate_server_voters_healthy{job="quorate-five", instance="a"}', values: 4x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate-five", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate-five", instance="b"}', values: 1x90}
      - {series: 'quorate_server_voters{job="quorate-five", instance="b"}', values: 5x90}
      - {series: 'quorate_server_voters_healthy{job="quorate-five", instance="b"}', values: 0x90}
      - {series: 'quorate_server_failure_tolerance{job="quorate-five", instance="b"}', values: 0x90}
    promql_expr_test:
      - eval_time: 10m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateNoFailureTolerance", job="quorate"}', value: 1}

  - name: a broken link, a wrong clock, and proxies of members that are not scraped
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x90}
      - {series: 'etcd_server_has_leader{job="quorate", instance="a"}', values: 1x90}
      - {series: 'quorate_server_verdict{job="quorate", instance="a", verdict="read-write"}', values: 1x90}
      - {series: 'quorate_server_link_broken{job="quorate", instance="a", member="b", peer="c"}', values: 1x90}
      - {series: 'quorate_server_clock_offset_seconds{job="quorate", instance="a"}', values: -86400x90}
      - {series: 'quorate_proxy_writes_fail{job="quorate", instance="p"}', values: 1x90}
      - {series: 'quorate_proxy_writes_fail{job="quorate-proxies", instance="p"}', values: 1x90}
    promql_expr_test:
      - eval_time: 1m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 5m
        expr: sum without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="QuorateLinkBroken", job="quorate", member="b", peer="c"}', value: 1}
          - {labels: '{alertname="QuorateClockWrong", job="quorate", instance="a"}', value: 1}
          - {labels: '{alertname="QuorateProxyWritesFailing", job="quorate-proxies"}', value: 1}
