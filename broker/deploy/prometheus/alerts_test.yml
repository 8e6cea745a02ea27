# Tests of alerts.yml, for `promtool test rules`. A series has one value for each 15 seconds.
rule_files:
  - alerts.yml
evaluation_interval: 15s

tests:
  - name: a rolling restart with 30 seconds for each node fires nothing
    interval: 15s
    input_series:
      - series: 'up{job="ottla", cluster="c", instance="n1"}'
        values: 1 1 0 0 1x60
      - series: 'up{job="ottla", cluster="c", instance="n2"}'
        values: 1x4 0 0 1x57
      - series: 'up{job="ottla", cluster="c", instance="n3"}'
        values: 1x7 0 0 1x54
      - series: 'kafka_controller_kafkacontroller_activecontrollercount{job="ottla", cluster="c", instance="n1"}'
        values: 1 1 stale _ 0 1x59
      - series: 'kafka_controller_kafkacontroller_activecontrollercount{job="ottla", cluster="c", instance="n2"}'
        values: 0 0 0 1 1 stale _ 0x57
      - series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="ottla", cluster="c", instance="n1"}'
        values: 0 0 1x8 0x53
      - series: 'kafka_server_replicamanager_underreplicatedpartitions{job="ottla", cluster="c", instance="n1"}'
        values: 0 0 9x9 0x52
      # Partitions with one replica are offline while their broker is.
      - series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="ottla", cluster="c", instance="n1"}'
        values: 0 0 2 2 0 2 2 0 2 2 0x54
      - series: 'kafka_server_raftmetrics_current_epoch{job="ottla", cluster="c", instance="n1"}'
        values: 1 1 stale _ 2 3 3 3 4x56
      - series: 'process_start_time_seconds{job="ottla", cluster="c", instance="n1"}'
        values: 5 5 stale _ 65x60
    promql_expr_test:
      - eval_time: 15m
        expr: count_over_time(ALERTS{alertstate="firing"}[15m])
        exp_samples: []

  - name: a killed node is critical within a minute
    interval: 15s
    input_series:
      - series: 'up{job="ottla", cluster="c", instance="n1"}'
        values: 1x20
      - series: 'up{job="ottla", cluster="c", instance="n2"}'
        values: 1x4 0x15
    alert_rule_test:
      - eval_time: 2m
        alertname: OttlaNodeDown
        exp_alerts:
          - exp_labels: { severity: critical, job: ottla, cluster: c, instance: n2 }
            exp_annotations:
              summary: Node n2 is down
              description: >-
                Its admin port does not respond. Read its log and start it again. `ottla cluster status` shows
                the effect on partitions.
              runbook: docs/operate/troubleshoot.md#a-crashed-broker

  - name: a pod without an address is down, unless its node was removed
    interval: 15s
    input_series:
      - series: 'up{job="ottla", cluster="broker", instance="n1"}'
        values: 1x4 stale
      - series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="ottla", cluster="broker", instance="n2"}'
        values: 0x4 1x8
      - series: 'up{job="ottla", cluster="voter", instance="n1"}'
        values: 1x4 stale
      - series: 'kafka_server_raftmetrics_number_of_voters{job="ottla", cluster="voter", instance="n2"}'
        values: 2x12
      - series: 'up{job="ottla", cluster="removed", instance="n1"}'
        values: 1x4 stale
      - series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="ottla", cluster="removed", instance="n2"}'
        values: 0x12
      - series: 'kafka_server_raftmetrics_number_of_voters{job="ottla", cluster="removed", instance="n2"}'
        values: 1x12
    promql_expr_test:
      - eval_time: 3m
        expr: count by (cluster, instance) (ALERTS{alertstate="firing", alertname="OttlaNodeDown"})
        exp_samples:
          - { labels: '{cluster="broker", instance="n1"}', value: 1 }
          - { labels: '{cluster="voter", instance="n1"}', value: 1 }

  - name: a healthy cluster does not hide another one without a controller
    interval: 15s
    input_series:
      - series: 'kafka_controller_kafkacontroller_activecontrollercount{job="ottla", cluster="c", instance="n1"}'
        values: 0x8
      - series: 'kafka_controller_kafkacontroller_activecontrollercount{job="ottla", cluster="other", instance="n2"}'
        values: 1x8
    promql_expr_test:
      - eval_time: 1m
        expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        exp_samples:
          - { labels: '{alertname="OttlaNoActiveController"}', value: 1 }

  - name: each other critical alert fires on its fault
    interval: 15s
    input_series:
      - series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="ottla", cluster="c", instance="n1"}'
        values: 0 1x8
      - series: 'kafka_server_replicamanager_underminisrpartitioncount{job="ottla", cluster="c", instance="n1"}'
        values: 0 1x8
      - series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="ottla", cluster="c", instance="n1"}'
        values: 0 1x8
      - series: 'kafka_log_logmanager_offlinelogdirectorycount{job="ottla", cluster="c", instance="n1"}'
        values: 0 1x8
      - series: 'ottla_full_log_directories{job="ottla", cluster="c", instance="n1"}'
        values: 0 1x8
      - series: 'ottla_damaged_replicas{job="ottla", cluster="c", instance="n1", copy="none"}'
        values: 0 1x8
    promql_expr_test:
      - eval_time: 2m
        expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        exp_samples:
          - { labels: '{alertname="OttlaOfflinePartitions"}', value: 1 }
          - { labels: '{alertname="OttlaUnderMinIsr"}', value: 1 }
          - { labels: '{alertname="OttlaUncleanLeaderElection"}', value: 1 }
          - { labels: '{alertname="OttlaLogDirectoryOffline"}', value: 1 }
          - { labels: '{alertname="OttlaLogDirectoryFull"}', value: 1 }
          - { labels: '{alertname="OttlaUnreadableRecords"}', value: 1 }

  - name: a lossy election before the first scrape after an outage fires for 15 minutes
    interval: 15s
    input_series:
      - series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="ottla", cluster="c", instance="n1"}'
        values: 0 stale _x118 4x100
      - series: 'process_start_time_seconds{job="ottla", cluster="c", instance="n1"}'
        values: 0 stale _x118 1795x100
    promql_expr_test:
      - eval_time: 31m
        expr: count(ALERTS{alertstate="firing", alertname="OttlaUncleanLeaderElection"})
        exp_samples:
          - { labels: '{}', value: 1 }
      - eval_time: 46m
        expr: count(ALERTS{alertstate="firing", alertname="OttlaUncleanLeaderElection"})
        exp_samples: []

  - name: a clock that stays ahead or behind warns, and a small or brief skew does not
    interval: 15s
    input_series:
      - series: 'ottla_clock_skew_seconds{job="ottla", cluster="c", instance="ahead"}'
        values: 2592000x20
      - series: 'ottla_clock_skew_seconds{job="ottla", cluster="c", instance="behind"}'
        values: -60x20
      - series: 'ottla_clock_skew_seconds{job="ottla", cluster="c", instance="small"}'
        values: 10x20
      - series: 'ottla_clock_skew_seconds{job="ottla", cluster="c", instance="brief"}'
        values: 0x17 60x2
    promql_expr_test:
      - eval_time: 5m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing", cluster="c"})
        exp_samples:
          - { labels: '{alertname="OttlaClockSkew", instance="ahead"}', value: 1 }
          - { labels: '{alertname="OttlaClockSkew", instance="behind"}', value: 1 }

  - name: each warning fires on its fault
    interval: 15s
    input_series:
      - series: 'kafka_server_replicamanager_underreplicatedpartitions{job="ottla", cluster="c", instance="n1"}'
        values: 1x80
      - series: 'kafka_controller_kafkacontroller_fencedbrokercount{job="ottla", cluster="c", instance="n1"}'
        values: 1x80
      - series: 'process_start_time_seconds{job="ottla", cluster="c", instance="n1"}'
        values: 0+15x80
      - series: 'kafka_server_raftmetrics_current_epoch{job="ottla", cluster="c", instance="n1"}'
        values: 0+1x80
      - series: 'ottla_metadata_lag{job="ottla", cluster="c", instance="n1"}'
        values: 3x80
      - series: 'kafka_server_brokermetadatametrics_last_applied_record_offset{job="ottla", cluster="c", instance="n1"}'
        values: 7x80
      - series: 'ottla_log_directory_free_bytes{job="ottla", cluster="c", instance="n1", path="/d"}'
        values: 10x80
      - series: 'ottla_log_directory_capacity_bytes{job="ottla", cluster="c", instance="n1", path="/d"}'
        values: 100x80
      - series: 'kafka_server_replicamanager_offlinereplicacount{job="ottla", cluster="c", instance="n1"}'
        values: 1x80
      - series: 'kafka_log_logcleanermanager_uncleanable_partitions_count{job="ottla", cluster="c", instance="n1"}'
        values: 1x80
      - series: 'ottla_log_damage_found_total{job="ottla", cluster="c", instance="n1"}'
        values: 0 1x79
      - series: 'ottla_fsync_duration_seconds_bucket{job="ottla", cluster="c", instance="n1", path="/d", le="5.0"}'
        values: 0x80
      - series: 'ottla_fsync_duration_seconds_bucket{job="ottla", cluster="c", instance="n1", path="/d", le="+Inf"}'
        values: 0+1x80
      - series: 'ottla_raft_sync_duration_seconds_bucket{job="ottla", cluster="c", instance="n1", le="5.0"}'
        values: 0x80
      - series: 'ottla_raft_sync_duration_seconds_bucket{job="ottla", cluster="c", instance="n1", le="+Inf"}'
        values: 0+1x80
      - series: 'ottla_request_duration_seconds_bucket{job="ottla", cluster="c", instance="n1", request="Produce", le="5.0"}'
        values: 0x80
      - series: 'ottla_request_duration_seconds_bucket{job="ottla", cluster="c", instance="n1", request="Produce", le="+Inf"}'
        values: 0+1x80
      - series: 'kafka_network_requestmetrics_errors_total{job="ottla", cluster="c", instance="n1", request="Produce", error="REQUEST_TIMED_OUT"}'
        values: 0+1x80
      - series: 'kafka_server_socket_server_metrics_connection_count{job="ottla", cluster="c", instance="n1", listener="A"}'
        values: 95x80
      - series: 'ottla_connections_limit{job="ottla", cluster="c", instance="n1", listener="A"}'
        values: 100x80
      - series: 'process_open_fds{job="ottla", cluster="c", instance="n1"}'
        values: 95x80
      - series: 'process_max_fds{job="ottla", cluster="c", instance="n1"}'
        values: 100x80
      - series: 'ottla_hanging_transactions{job="ottla", cluster="c", instance="n1"}'
        values: 1x80
      - series: 'ottla_transaction_oldest_age_seconds{job="ottla", cluster="c", instance="n1"}'
        values: 1200+15x80
      - series: 'ottla_balancer_state{job="ottla", cluster="c", instance="n1", state="paused"}'
        values: 1x80
      - series: 'ottla_balancer_state{job="ottla", cluster="other", instance="n2", state="balancing"}'
        values: 1x80
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="OttlaUnderReplicatedPartitions"}', value: 1 }
          - { labels: '{alertname="OttlaBrokerFenced"}', value: 1 }
          - { labels: '{alertname="OttlaBalancerStopped"}', value: 1 }
          - { labels: '{alertname="OttlaNodeRestarting"}', value: 1 }
          - { labels: '{alertname="OttlaQuorumUnstable"}', value: 1 }
          - { labels: '{alertname="OttlaMetadataLag"}', value: 1 }
          - { labels: '{alertname="OttlaNotScraped"}', value: 1 }
          - { labels: '{alertname="OttlaDiskSpaceLow"}', value: 1 }
          - { labels: '{alertname="OttlaOfflineReplicas"}', value: 1 }
          - { labels: '{alertname="OttlaCompactionFailed"}', value: 1 }
          - { labels: '{alertname="OttlaReplicaDamaged"}', value: 1 }
          - { labels: '{alertname="OttlaSlowFsync"}', value: 1 }
          - { labels: '{alertname="OttlaSlowRaftSync"}', value: 1 }
          - { labels: '{alertname="OttlaSlowProduce"}', value: 1 }
          - { labels: '{alertname="OttlaServerErrors"}', value: 1 }
          - { labels: '{alertname="OttlaConnectionsNearLimit"}', value: 1 }
          - { labels: '{alertname="OttlaOpenFilesNearLimit"}', value: 1 }
          - { labels: '{alertname="OttlaHangingTransactions"}', value: 1 }
          - { labels: '{alertname="OttlaTransactionStuck"}', value: 1 }

  - name: an evicted possible last copy is critical for an hour, and an evicted deleted topic is not
    interval: 1m
    input_series:
      - series: 'ottla_trash_evictions_total{job="ottla", cluster="c", instance="n1", class="possible_last_copy"}'
        values: 0x4 1x80
      - series: 'ottla_trash_evictions_total{job="ottla", cluster="c", instance="n2", class="deleted_topic"}'
        values: 0+1x85
    alert_rule_test:
      - eval_time: 6m
        alertname: OttlaLastCopyEvicted
        exp_alerts:
          - exp_labels: { severity: critical, job: ottla, cluster: c, instance: n1, class: possible_last_copy }
            exp_annotations:
              summary: Broker n1 has evicted a possible last copy of records from its trash
              description: Its log names the records. Save what you need from `ottla trash list`, and free space.
              runbook: docs/operate/disks.md#a-possible-last-copy-was-evicted
      - eval_time: 70m
        alertname: OttlaLastCopyEvicted
        exp_alerts: []

  - name: an old record warns although its coordinator moves, and only lasting dead-letter failures warn
    interval: 15s
    input_series:
      - series: 'ottla_share_group_oldest_unfinished_age_seconds{job="ottla", cluster="c", instance="n1", consumergroup="old", topic="t", partition="0"}'
        values: 3600+15x30 stale
      - series: 'ottla_share_group_oldest_unfinished_age_seconds{job="ottla", cluster="c", instance="n2", consumergroup="old", topic="t", partition="0"}'
        values: _x31 4065+15x10
      - series: 'ottla_share_group_oldest_unfinished_age_seconds{job="ottla", cluster="c", instance="n1", consumergroup="recent", topic="t", partition="0"}'
        values: 0+15x40
      - series: 'ottla_share_dead_letter_failures_total{job="ottla", cluster="c", instance="n1"}'
        values: 0+1x40
      - series: 'ottla_share_dead_letter_failures_total{job="ottla", cluster="c", instance="n2"}'
        values: 0x15 2x25
      - series: 'ottla_share_deleted_unfinished_records_total{job="ottla", cluster="c", instance="n1"}'
        values: 0 0 7x38
      - series: 'ottla_share_group_stopped{job="ottla", cluster="c", instance="n1", consumergroup="old", topic="t", partition="0"}'
        values: 1x40
      - series: 'ottla_share_group_stopped{job="ottla", cluster="c", instance="n1", consumergroup="recent", topic="t", partition="0"}'
        values: 0x38 1 1
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, consumergroup, instance) (ALERTS{alertstate="firing", cluster="c"})
        exp_samples:
          - { labels: '{alertname="OttlaShareGroupBehind", consumergroup="old"}', value: 1 }
          - { labels: '{alertname="OttlaDeadLetterWritesFailing", instance="n1"}', value: 1 }
          - { labels: '{alertname="OttlaShareGroupMissedRecords", instance="n1"}', value: 1 }
          - { labels: '{alertname="OttlaShareGroupStopped", consumergroup="old"}', value: 1 }

  - name: a failing store hides its partitions' problems, and only a rising copy lag warns
    interval: 1m
    input_series:
      - series: 'ottla_remote_store_failing{job="ottla", cluster="c", instance="n1", operation="put"}'
        values: 1x50
      - series: 'ottla_remote_store_failing{job="ottla", cluster="c", instance="n2", operation="put"}'
        values: 0x48 1 1
      - series: 'ottla_remote_store_failing{job="ottla", cluster="c", instance="n3", operation="put"}'
        values: 0x50
      - series: 'ottla_remote_problem_partitions{job="ottla", cluster="c", instance="n1"}'
        values: 3x50
      - series: 'ottla_remote_problem_partitions{job="ottla", cluster="c", instance="n3"}'
        values: 1x50
      - series: 'ottla_remote_unreadable_objects_total{job="ottla", cluster="c", instance="n2"}'
        values: 0x45 1x4
      - series: 'kafka_server_brokertopicmetrics_remotecopylagbytes{job="ottla", cluster="c", instance="n1"}'
        values: 0+1000x50
      - series: 'kafka_server_brokertopicmetrics_remotecopylagbytes{job="ottla", cluster="c", instance="n1", topic="t"}'
        values: 0+1000x50
      # A backlog that is being copied, as after enabling a large topic.
      - series: 'kafka_server_brokertopicmetrics_remotecopylagbytes{job="ottla", cluster="c", instance="n2"}'
        values: 0x15 90000-1000x34
    promql_expr_test:
      - eval_time: 50m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing", cluster="c"})
        exp_samples:
          - { labels: '{alertname="OttlaObjectStoreFailing", instance="n1"}', value: 1 }
          - { labels: '{alertname="OttlaRemoteObjectUnreadable", instance="n2"}', value: 1 }
          - { labels: '{alertname="OttlaTieringProblem", instance="n3"}', value: 1 }
          - { labels: '{alertname="OttlaCopyLagGrowing", instance="n1"}', value: 1 }

  - name: a mirror warns of lasting failures and of a long or unknown lag, unless it is paused
    interval: 1m
    input_series:
      # The failed partition moves to another leader.
      - series: 'ottla_mirror_failed_partitions{job="ottla", cluster="c", instance="n1", mirror="failed"}'
        values: 1x17 0x2
      - series: 'ottla_mirror_failed_partitions{job="ottla", cluster="c", instance="n2", mirror="failed"}'
        values: 0x17 1x2
      - series: 'ottla_mirror_problems{job="ottla", cluster="c", instance="n1", mirror="refused"}'
        values: 2x20
      - series: 'ottla_mirror_failed_partitions{job="ottla", cluster="c", instance="n1", mirror="brief"}'
        values: 0x17 3x2
      - series: 'ottla_mirror_lag_seconds{job="ottla", cluster="c", instance="n1", mirror="slow"}'
        values: 400+60x20
      - series: 'ottla_mirror_paused{job="ottla", cluster="c", instance="n1", mirror="slow"}'
        values: 0x20
      - series: 'ottla_mirror_lag_seconds{job="ottla", cluster="c", instance="n2", mirror="slow"}'
        values: 0x20
      - series: 'ottla_mirror_unknown_lag_partitions{job="ottla", cluster="c", instance="n1", mirror="unknown"}'
        values: 1x20
      - series: 'ottla_mirror_unknown_lag_partitions{job="ottla", cluster="c", instance="n1", mirror="brief"}'
        values: 0x17 3x2
      - series: 'ottla_mirror_lag_seconds{job="ottla", cluster="c", instance="n1", mirror="brief"}'
        values: 2x17 400x2
      - series: 'ottla_mirror_lag_seconds{job="ottla", cluster="c", instance="n1", mirror="paused"}'
        values: 400+60x20
      - series: 'ottla_mirror_unknown_lag_partitions{job="ottla", cluster="c", instance="n2", mirror="paused"}'
        values: 1x20
      - series: 'ottla_mirror_paused{job="ottla", cluster="c", instance="n1", mirror="paused"}'
        values: 1x20
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname, mirror) (ALERTS{alertstate="firing", cluster="c"})
        exp_samples:
          - { labels: '{alertname="OttlaMirrorFailing", mirror="failed"}', value: 1 }
          - { labels: '{alertname="OttlaMirrorFailing", mirror="refused"}', value: 1 }
          - { labels: '{alertname="OttlaMirrorLagging", mirror="slow"}', value: 1 }
          - { labels: '{alertname="OttlaMirrorLagging", mirror="unknown"}', value: 1 }

  - name: skipped offsets are critical for an hour, also those before the first scrape
    interval: 1m
    input_series:
      - series: 'ottla_mirror_skipped_offsets_total{job="ottla", cluster="c", instance="n1", mirror="overtaken"}'
        values: 0x69 500x70
      - series: 'ottla_mirror_skipped_offsets_total{job="ottla", cluster="c", instance="n1", mirror="resumed"}'
        values: _x70 500x70
      # Scrapes failed an hour before the first check.
      - series: 'ottla_mirror_skipped_offsets_total{job="ottla", cluster="c", instance="n1", mirror="old"}'
        values: 500x17 stale _x4 500x117
      - series: 'ottla_mirror_skipped_offsets_total{job="ottla", cluster="c", instance="n1", mirror="complete"}'
        values: 0x140
    promql_expr_test:
      - eval_time: 80m
        expr: count by (alertname, mirror) (ALERTS{alertstate="firing", cluster="c"})
        exp_samples:
          - { labels: '{alertname="OttlaMirrorSkippedOffsets", mirror="overtaken"}', value: 1 }
          - { labels: '{alertname="OttlaMirrorSkippedOffsets", mirror="resumed"}', value: 1 }
      - eval_time: 135m
        expr: count by (alertname, mirror) (ALERTS{alertstate="firing", cluster="c"})
        exp_samples: []

  - name: a backup is too old after 26 hours, also if the brokers have restarted since
    interval: 1m
    input_series:
      # The tests start at the Unix epoch. These are 27 hours and 25 hours before it.
      - series: 'ottla_backup_last_success_timestamp_seconds{job="ottla", cluster="old", instance="n1"}'
        values: -97200x20
      - series: 'ottla_backup_last_success_timestamp_seconds{job="ottla", cluster="restarted", instance="n1"}'
        values: -97200x2 stale
      # One broker has missed the last report.
      - series: 'ottla_backup_last_success_timestamp_seconds{job="ottla", cluster="recent", instance="n1"}'
        values: -97200x20
      - series: 'ottla_backup_last_success_timestamp_seconds{job="ottla", cluster="recent", instance="n2"}'
        values: -90000x20
    promql_expr_test:
      - eval_time: 20m
        expr: count by (cluster) (ALERTS{alertstate="firing", alertname="OttlaBackupTooOld"})
        exp_samples:
          - { labels: '{cluster="old"}', value: 1 }
          - { labels: '{cluster="restarted"}', value: 1 }

  - name: a certificate warns at 14 days and is critical at 2, and a refused renewal warns
    interval: 15s
    input_series:
      # The tests start at the Unix epoch. These are 15 days, 13 days and 1 day.
      - series: 'ottla_tls_certificate_expiry_timestamp_seconds{job="ottla", cluster="c", instance="n1", listener="A", role="own", subject="CN=a"}'
        values: 1296000x80
      - series: 'ottla_tls_certificate_expiry_timestamp_seconds{job="ottla", cluster="c", instance="n2", listener="A", role="own", subject="CN=a"}'
        values: 1123200x80
      - series: 'ottla_tls_certificate_expiry_timestamp_seconds{job="ottla", cluster="c", instance="n3", listener="A", role="issuer", subject="CN=ca"}'
        values: 86400x80
      - series: 'ottla_tls_reload_failing{job="ottla", cluster="c", instance="n1", listener="A"}'
        values: 0x80
      - series: 'ottla_tls_reload_failing{job="ottla", cluster="c", instance="n2", listener="A"}'
        values: 1x80
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing", listener="A"})
        exp_samples:
          - { labels: '{alertname="OttlaCertificateExpiresSoon", instance="n2"}', value: 1 }
          - { labels: '{alertname="OttlaCertificateExpiresSoon", instance="n3"}', value: 1 }
          - { labels: '{alertname="OttlaCertificateExpiring", instance="n3"}', value: 1 }
          - { labels: '{alertname="OttlaTlsReloadFailing", instance="n2"}', value: 1 }
