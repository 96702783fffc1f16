# Prometheus alert rules for Quorate's members, proxies and backup services: see docs/monitoring.md.
# Scrape each cluster as one job, whose name begins with "quorate".
groups:
  - name: quorate-targets
    rules:
      - alert: QuorateNotScraped
        expr: absent(up{job=~"quorate.*"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has no job whose name begins with quorate, so most Quorate alerts cannot fire."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#prometheus-and-grafana

      - alert: QuorateMetricsMissing
        expr: |
          count by (job) (up{job=~"quorate.*"} == 1)
          unless on (job) (etcd_server_has_leader or quorate_proxy_client_connections or quorate_backup_stands_by)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The targets of {{ $labels.job }} respond, but none has the metrics of a member, proxy or backup service."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#prometheus-and-grafana

      - alert: QuorateTargetDown
        expr: up{job=~"quorate.*"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The member, proxy or backup service at {{ $labels.instance }} does not respond."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#a-target-is-down

      - alert: QuorateFileDescriptorsLow
        expr: process_open_fds{job=~"quorate.*"} / process_max_fds > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          runbook_url: file:///usr/share/doc/quorate/docs/limits.md#connections

  - name: quorate-members
    rules:
      # The other rules are silent without the members' series. Members that left service discovery are remembered for a day.
      # A job that has only proxies is in order while one of them reaches a member.
      - alert: QuorateClusterDown
        expr: |
          (
            count by (job) (last_over_time(etcd_server_has_leader{job=~"quorate.*"}[1d]))
            or (count by (job) (up{job=~"quorate.*"} == 0) unless on (job) quorate_proxy_endpoint_serving == 1)
          ) unless on (job) etcd_server_has_leader
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.job }} responds to Prometheus."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#a-target-is-down

      - alert: QuorateNoLeader
        expr: max by (job) (etcd_server_has_leader{job=~"quorate.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.job }} has a leader, so the cluster cannot serve writes."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/quorum-lost.md

      - alert: QuorateMemberWithoutLeader
        expr: etcd_server_has_leader{job=~"quorate.*"} == 0 and on (job) etcd_server_has_leader == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no leader, although other members do."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#a-target-is-down

      # etcd and earlier releases have no verdict, and count as serving while they have a leader. Alarms, and a minute without a
      # leader, have their own alerts. The averages keep an occasional success from restarting the wait.
      - alert: QuorateWritesFailing
        expr: |
          count by (job) (quorate_server_verdict{verdict="read-write"} == 0 or avg_over_time(quorate_server_verdict{verdict="read-write"}[1m]) < 0.5)
          unless on (job) (
            etcd_server_has_leader == 1
            unless on (job, instance) (quorate_server_verdict{verdict="read-write"} == 0 or avg_over_time(quorate_server_verdict{verdict="read-write"}[1m]) < 0.5)
          )
          unless on (job) etcd_debugging_server_alarms == 1
          unless on (job) max by (job) (max_over_time(etcd_server_has_leader[1m])) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.job }} completes writes. quorate status on a member's host prints the reason."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#requests-do-not-complete

      - alert: QuorateMemberNotServing
        expr: |
          sum by (job, instance) (quorate_server_verdict{verdict="read-write"} == 0 or avg_over_time(quorate_server_verdict{verdict="read-write"}[1m]) < 0.5)
          and on (job) quorate_server_verdict{verdict="read-write"} == 1
          unless on (job, instance) (etcd_server_is_learner == 1 or max_over_time(etcd_server_has_leader[1m]) == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests fail at {{ $labels.instance }}, although other members serve them."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#requests-do-not-complete

      # The lowest figure counts, because a member that has to estimate cannot see every fault. One that is cut off or stalled has none.
      - alert: QuorateNoFailureTolerance
        expr: |
          min by (job) (
            quorate_server_failure_tolerance and quorate_server_voters >= 3 and etcd_server_has_leader == 1
            unless on (job, instance) (quorate_server_voters_healthy == 0 or etcd_server_is_learner == 1)
          ) == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} loses its quorum if one more voter fails."
          runbook_url: file:///usr/share/doc/quorate/docs/membership.md#replace-a-failed-host

      - alert: QuorateLinkBroken
        expr: max by (job, member, peer) (quorate_server_link_broken) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The members {{ $labels.member }} and {{ $labels.peer }} of {{ $labels.job }} cannot reach each other."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#a-broken-link-between-followers

      - alert: QuorateClockWrong
        expr: quorate_server_clock_offset_seconds != 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the other members' by {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#a-wrong-clock

      # A member that is cut off from the leader considers all others silent. The reason is no label, because each change of it would
      # restart the wait.
      - alert: QuorateMemberUnhealthy
        expr: max by (job, member) (quorate_server_member_unhealthy and on (job, instance) etcd_server_has_leader == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} of {{ $labels.job }} is unhealthy. quorate status prints the reason."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#healthy-members

      # Without a leader, QuorateNoLeader fires instead.
      - alert: QuorateFrequentElections
        expr: max by (job) (changes(quorate_server_term[15m])) > 3 and on (job) etcd_server_has_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had more than 3 elections in 15 minutes."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#slow-disks-and-frequent-elections

      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"quorate.*"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of WAL fsync time on {{ $labels.instance }} is above 250 ms."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#slow-disks-and-frequent-elections

      - alert: QuorateRequestsFailing
        expr: |
          sum by (job, instance) (rate(grpc_server_handled_total{job=~"quorate.*", grpc_type="unary", grpc_code=~"Unavailable|DeadlineExceeded|Internal|DataLoss"}[5m]))
          / sum by (job, instance) (rate(grpc_server_handled_total{job=~"quorate.*", grpc_type="unary"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail or time out."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#slow-disks-and-frequent-elections

      # Free pages count against the quota only on etcd members.
      - alert: QuorateDatabaseNearQuota
        expr: |
          (
            etcd_mvcc_db_total_size_in_use_in_bytes{job=~"quorate.*"} and on (job, instance) quorate_build_info
            or etcd_mvcc_db_total_size_in_bytes{job=~"quorate.*"}
          ) / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The database of {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its quota."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/nospace.md

      - alert: QuorateHistoryFillsQuota
        expr: min by (job) (quorate_server_history_fills_quota_seconds > 0) < 3 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "History may fill the quota of {{ $labels.job }} within {{ $value | humanizeDuration }}."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#history-that-nothing-compacts

      - alert: QuorateNoSpaceAlarm
        expr: max by (job) (etcd_debugging_server_alarms{job=~"quorate.*", alarm_type="NOSPACE"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} rejects writes because of a NOSPACE alarm."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/nospace.md

      - alert: QuorateCorruptAlarm
        expr: max by (job, server_id) (etcd_debugging_server_alarms{job=~"quorate.*", alarm_type="CORRUPT"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} rejects writes because member {{ $labels.server_id }} has a CORRUPT alarm."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/corrupt-member.md

      - alert: QuorateDataDiffers
        expr: max by (job, server_id) (quorate_server_data_differs) == 1
        labels: {severity: critical}
        annotations:
          summary: "The data of member {{ $labels.server_id }} of {{ $labels.job }} differs from that of the others."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/corrupt-member.md

      # A member that can replace itself does so within seconds.
      - alert: QuorateForked
        expr: quorate_server_forked_peers > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has met a member with the ID of {{ $labels.job }} and a different history."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/reverted-host.md

      # Not increase(): a repair at startup is counted before the first scrape.
      - alert: QuorateAutomaticRepair
        expr: |
          quorate_server_automatic_repairs_total > 0
          unless quorate_server_automatic_repairs_total == quorate_server_automatic_repairs_total offset 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had a damaged file (result: {{ $labels.result }}). Check its disk."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/corrupt-member.md#automatic-repair

      - alert: QuorateDataDirectoryGone
        expr: quorate_server_data_directory_gone == 1
        labels: {severity: critical}
        annotations:
          summary: "The data directory of {{ $labels.instance }} was deleted or replaced. Save a snapshot before you stop it."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#when-the-data-directory-is-gone

      - alert: QuorateClientLimited
        expr: rate(quorate_server_client_limited_total[5m]) > 0 or rate(quorate_proxy_client_limited_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Client {{ $labels.client }} keeps reaching its memory limit at {{ $labels.instance }}."
          runbook_url: file:///usr/share/doc/quorate/docs/limits.md#the-memory-budget

      - alert: QuorateLimitNearlyReached
        expr: max by (job, subject, limit) (quorate_server_limit_used / quorate_server_limit{limit!="lease-ttl"}) > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} uses {{ $value | humanizePercentage }} of its limit {{ $labels.limit }} in {{ $labels.job }}."
          runbook_url: file:///usr/share/doc/quorate/docs/limits.md#limits-for-each-tenant

      - alert: QuorateLimitExceeded
        expr: sum by (job, subject, limit) (rate(quorate_server_limit_refusals_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} keeps refusing requests because of the limit {{ $labels.limit }} of {{ $labels.subject }}."
          runbook_url: file:///usr/share/doc/quorate/docs/limits.md#limits-for-each-tenant

      - alert: QuorateDiskSpaceLow
        expr: quorate_server_disk_free_bytes < 1.25 * quorate_server_disk_reserved_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.volume }} disk of {{ $labels.instance }} has little more free space than the member may need."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/full-disk.md

      - alert: QuorateRestartPending
        expr: max by (job, instance) (quorate_server_restart_pending) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A restart of {{ $labels.instance }} has been pending for 30 minutes."
          runbook_url: file:///usr/share/doc/quorate/docs/runbook/restart-and-upgrade.md#pending-restarts

      - alert: QuoratePromotionPending
        expr: max by (job, instance) (quorate_server_promotion_pending) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The learner {{ $labels.instance }} has been waiting for its promotion for an hour."
          runbook_url: file:///usr/share/doc/quorate/docs/membership.md#automatic-promotion

      # The voters report the lag, so this also fires while the standby is down.
      - alert: QuorateStandbyBehind
        expr: max by (job, member) (quorate_server_standby_lag_seconds) > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.member }} of {{ $labels.job }} is {{ $value }} seconds behind."
          runbook_url: file:///usr/share/doc/quorate/docs/membership.md#watch-its-lag

      - alert: QuorateZoneCritical
        expr: max by (job, zone) (quorate_server_zone_critical) == 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.job }} would lose its quorum with zone {{ $labels.zone }}."
          runbook_url: file:///usr/share/doc/quorate/docs/membership.md#surviving-the-loss-of-a-zone

  - name: quorate-proxies
    rules:
      # A proxy that has discovered no endpoint has no series for one.
      - alert: QuorateProxyWithoutEndpoints
        expr: |
          count by (job, instance) (quorate_proxy_endpoint_serving or quorate_proxy_client_connections)
          unless on (job, instance) quorate_proxy_endpoint_serving == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The proxy {{ $labels.instance }} has no member to forward to."
          runbook_url: file:///usr/share/doc/quorate/docs/proxy.md#health-checks-and-load-balancing

      # A job that has members reports the cause itself.
      - alert: QuorateProxyWritesFailing
        expr: count by (job) (quorate_proxy_writes_fail == 1 or avg_over_time(quorate_proxy_writes_fail[1m]) > 0.5) unless on (job) etcd_server_has_leader
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Writes fail at {{ $value }} proxies of {{ $labels.job }}. quorate status on their hosts prints the reason."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#requests-do-not-complete

      # 0 is serving, and 4 a learner.
      - alert: QuorateProxyEndpointUnavailable
        expr: count by (job, endpoint) (quorate_proxy_endpoint_standing != 0 != 4)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} proxies of {{ $labels.job }} cannot use the endpoint {{ $labels.endpoint }}."
          runbook_url: file:///usr/share/doc/quorate/docs/proxy.md#health-checks-and-load-balancing

      - alert: QuorateProxyRefusesConnections
        expr: rate(quorate_proxy_client_connections_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The proxy {{ $labels.instance }} has reached its connection limit."
          runbook_url: file:///usr/share/doc/quorate/docs/limits.md#connections

  - name: quorate-backups
    rules:
      - alert: QuorateBackupFailing
        expr: quorate_backup_failed == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Backups fail on {{ $labels.instance }}. quorate status on that host prints the reason."
          runbook_url: file:///usr/share/doc/quorate/docs/backup.md#monitoring

      # Fires for about an hour, also if a restart resets the metric.
      - alert: QuorateBackupGap
        expr: min_over_time(quorate_backup_last_gap_age_seconds[50m]) < 600
        labels: {severity: warning}
        annotations:
          summary: "Point-in-time recovery on {{ $labels.instance }} has a new gap. The backup service's log names the cause."
          runbook_url: file:///usr/share/doc/quorate/docs/backup.md#monitoring

      # The rules on the age of backups need an active service. One that has disappeared is remembered for a week.
      - alert: QuorateNoActiveBackupService
        expr: count by (job) (last_over_time(quorate_backup_stands_by[7d])) unless on (job) quorate_backup_stands_by == 0
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "No backup service of {{ $labels.job }} has been active for an hour."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#a-target-is-down

      # Two runs of the default schedule. A standby host reports a missing active host as a failure.
      - alert: QuorateFullBackupOld
        expr: quorate_backup_last_success_age_seconds > 13 * 3600 and quorate_backup_stands_by == 0
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no full backup from the last 13 hours."
          runbook_url: file:///usr/share/doc/quorate/docs/backup.md#take-a-backup-on-demand

      # The age stays infinite with log-interval: 0.
      - alert: QuorateBackupChangesOld
        expr: quorate_backup_last_change_age_seconds > 600 < +Inf and quorate_backup_stands_by == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The newest recovery point on {{ $labels.instance }} is more than 10 minutes old."
          runbook_url: file:///usr/share/doc/quorate/docs/backup.md#monitoring

  - name: quorate-certificates
    rules:
      # Lower both thresholds if certificate-lifetime is less than 30 days.
      - alert: QuorateCertificateExpiresSoon
        expr: |
          quorate_server_certificate_expiry_timestamp_seconds - time() >= 2 * 86400 < 14 * 86400
          or quorate_proxy_certificate_expiry_timestamp_seconds - time() >= 2 * 86400 < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires within 14 days."
          runbook_url: file:///usr/share/doc/quorate/docs/tls.md#renewing-certificates

      # The metrics exist only near the end of a certificate's lifetime.
      - alert: QuorateClientCertificateExpiring
        expr: |
          min by (job, name) (
            quorate_server_expiring_client_certificate_timestamp_seconds or quorate_proxy_expiring_client_certificate_timestamp_seconds
          ) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of the client {{ $labels.name }} of {{ $labels.job }} expires within 14 days, or has expired."
          runbook_url: file:///usr/share/doc/quorate/docs/monitoring.md#certificates-of-clients

      - alert: QuorateCertificateExpiring
        expr: |
          quorate_server_certificate_expiry_timestamp_seconds - time() < 2 * 86400
          or quorate_proxy_certificate_expiry_timestamp_seconds - time() < 2 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires within 2 days, or has expired."
          runbook_url: file:///usr/share/doc/quorate/docs/tls.md#renewing-certificates
