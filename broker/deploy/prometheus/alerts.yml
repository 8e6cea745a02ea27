# Alert rules for Ottla. `critical` means that data is unavailable or at risk, or that a node is down;
# a rolling restart fires none of them. `runbook` is a page of Ottla's manual.
#
# The tests are in alerts_test.yml: promtool test rules alerts_test.yml
groups:
  - name: ottla-availability
    rules:
      # Raise `for` if a restart takes longer than this, as it may where pods are rescheduled.
      # A pod without an address is no target. It counts as down, and not as removed, while its cluster
      # lacks a broker or a voter.
      - alert: OttlaNodeDown
        expr: >-
          up{job="ottla"} == 0
          or (max_over_time(up{job="ottla"}[1h]) unless on (cluster, instance) up{job="ottla"})
          and on (cluster) (
            kafka_controller_kafkacontroller_fencedbrokercount{job="ottla"} > 0
            or count by (cluster) (kafka_server_raftmetrics_number_of_voters{job="ottla"})
              < max by (cluster) (kafka_server_raftmetrics_number_of_voters{job="ottla"})
          )
        for: 45s
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} is down"
          description: >-
            Its admin port does not respond. Read its log and start it again. `ottla cluster status` shows the
            effect on partitions.
          runbook: docs/operate/troubleshoot.md#a-crashed-broker

      - alert: OttlaNoActiveController
        expr: sum by (cluster) (kafka_controller_kafkacontroller_activecontrollercount{job="ottla"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no active controller"
          description: >-
            No leader can be elected and no topic changed. Start a majority of the controllers, and check the links
            between them.
          runbook: docs/operate/troubleshoot.md#node-and-network-failures

      - alert: OttlaOfflinePartitions
        expr: sum by (cluster) (kafka_controller_kafkacontroller_offlinepartitionscount{job="ottla"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} partitions without a leader"
          description: >-
            They can be neither read nor written. `ottla topic explain TOPIC` gives the cause and the repair.
          runbook: docs/operate/troubleshoot.md

      - alert: OttlaUnderMinIsr
        expr: sum by (cluster) (kafka_server_replicamanager_underminisrpartitioncount{job="ottla"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} partitions under min.insync.replicas"
          description: "They refuse writes with acks=all. `ottla topic explain TOPIC` names the missing replicas."
          runbook: docs/operate/troubleshoot.md

      # After an outage, the election precedes the first scrape, so there is no increase to see.
      - alert: OttlaUncleanLeaderElection
        expr: >-
          sum by (cluster)
          (increase(kafka_controller_controllerstats_uncleanleaderelections_total{job="ottla"}[15m]) > 0
          or (kafka_controller_controllerstats_uncleanleaderelections_total{job="ottla"} > 0
          and time() - process_start_time_seconds{job="ottla"} < 900))
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} had an unclean leader election"
          description: "Acknowledged records may be lost. `ottla cluster events` names the partitions."
          runbook: docs/operate/troubleshoot.md

      - alert: OttlaUnderReplicatedPartitions
        expr: sum by (cluster) (kafka_server_replicamanager_underreplicatedpartitions{job="ottla"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} under-replicated partitions"
          description: "A follower is down or too slow. `ottla topic explain TOPIC` names it."
          runbook: docs/operate/troubleshoot.md

      - alert: OttlaBrokerFenced
        expr: sum by (cluster) (kafka_controller_kafkacontroller_fencedbrokercount{job="ottla"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} fenced brokers"
          description: "`ottla cluster events` gives the cause. Decommission a broker that will not return."
          runbook: docs/operate/troubleshoot.md#node-and-network-failures

      - alert: OttlaBalancerStopped
        expr: max by (cluster, state) (ottla_balancer_state{job="ottla", state=~"paused|blocked"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The balancer of cluster {{ $labels.cluster }} is {{ $labels.state }}"
          description: "It cannot rebuild or move replicas. `ottla cluster status` gives the reason."
          runbook: docs/operate/scale.md#automatic-balancing

      - alert: OttlaNodeRestarting
        expr: changes(process_start_time_seconds{job="ottla"}[30m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} has restarted {{ $value }} times in 30 minutes"
          description: "The end of its previous log gives the cause. Also check whether it ran out of memory."
          runbook: docs/operate/troubleshoot.md#node-and-network-failures

      - alert: OttlaQuorumUnstable
        expr: max by (cluster) (changes(kafka_server_raftmetrics_current_epoch{job="ottla"}[15m])) > 6
        labels:
          severity: warning
        annotations:
          summary: "The controllers of cluster {{ $labels.cluster }} keep electing leaders"
          description: >-
            Check their disks and the links between them. `ottla cluster quorum` shows the last contact of each.
          runbook: docs/operate/troubleshoot.md#slow-disks-dns-and-links

      - alert: OttlaMetadataLag
        expr: >-
          ottla_metadata_lag{job="ottla"} > 0 and
          changes(kafka_server_brokermetadatametrics_last_applied_record_offset{job="ottla"}[2m]) == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} does not apply new metadata"
          description: "It serves outdated leaders and topics. Read its log, and check its disks."
          runbook: docs/operate/troubleshoot.md#slow-disks-dns-and-links

      - alert: OttlaClockSkew
        expr: abs(ottla_clock_skew_seconds{job="ottla"}) > 10
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The clock of node {{ $labels.instance }} is {{ $value }} seconds off"
          description: >-
            Check its time service. If most nodes have this alert, their clocks have stepped forward together.
            Correct them within an hour and restart none before, or data expires by the new time.
          runbook: docs/operate/troubleshoot.md#clocks

      - alert: OttlaNotScraped
        expr: absent(up{job="ottla"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus has no target in the job ottla"
          description: "No other Ottla alert can fire. Check the scrape configuration and the name of its job."
          runbook: docs/operate/monitor.md#prometheus-and-grafana

  - name: ottla-storage
    rules:
      - alert: OttlaLogDirectoryOffline
        expr: kafka_log_logmanager_offlinelogdirectorycount{job="ottla"} > 0
        labels:
          severity: critical
        annotations:
          summary: "A log directory of broker {{ $labels.instance }} has failed"
          description: "Its replicas stay offline until a restart. Repair or replace the disk first."
          runbook: docs/operate/disks.md#a-failed-log-directory

      - alert: OttlaLogDirectoryFull
        expr: ottla_full_log_directories{job="ottla"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A log directory of broker {{ $labels.instance }} is full"
          description: >-
            It refuses produce requests. Lower the retention of a topic, delete records or enlarge the disk.
          runbook: docs/operate/disks.md#a-full-disk

      - alert: OttlaLastCopyEvicted
        expr: increase(ottla_trash_evictions_total{job="ottla", class="possible_last_copy"}[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "Broker {{ $labels.instance }} has evicted a possible last copy of records from its trash"
          description: "Its log names the records. Save what you need from `ottla trash list`, and free space."
          runbook: docs/operate/disks.md#a-possible-last-copy-was-evicted

      - alert: OttlaUnreadableRecords
        expr: ottla_damaged_replicas{job="ottla", copy="none"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Broker {{ $labels.instance }} has damaged records of which no replica has a copy"
          description: "Consumers stop before them. `ottla cluster status` lists the offsets."
          runbook: docs/operate/disks.md#when-no-replica-has-a-copy

      - alert: OttlaReplicaDamaged
        expr: >-
          increase(ottla_log_damage_found_total{job="ottla"}[1h]) > 0
          or on (instance) ottla_damaged_replicas{job="ottla", copy="possible"} > 0
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} has found damaged or missing records"
          description: "It repairs them from other replicas. Check its disk, and `ottla cluster events`."
          runbook: docs/operate/disks.md#damaged-replicas

      - alert: OttlaDiskSpaceLow
        expr: >-
          ottla_log_directory_free_bytes{job="ottla"} / ottla_log_directory_capacity_bytes{job="ottla"} < 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.path }} on broker {{ $labels.instance }} has {{ $value | humanizePercentage }} free"
          description: "Lower the retention of a topic, delete records or enlarge the disk."
          runbook: docs/operate/disks.md#a-full-disk

      - alert: OttlaOfflineReplicas
        expr: kafka_server_replicamanager_offlinereplicacount{job="ottla"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} has {{ $value }} offline replicas"
          description: "Its log gives the cause. Remove the cause and restart the broker."
          runbook: docs/operate/disks.md

      - alert: OttlaCompactionFailed
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count{job="ottla"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} cannot compact {{ $value }} logs"
          description: "They grow until a restart. Its log names them and gives the cause."
          runbook: docs/operate/disks.md

      - alert: OttlaSlowFsync
        expr: >-
          histogram_quantile(0.99, sum by (cluster, instance, path, le)
          (rate(ottla_fsync_duration_seconds_bucket{job="ottla"}[5m]))) > 2.5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            Syncs in {{ $labels.path }} on broker {{ $labels.instance }} take {{ $value | humanizeDuration }}
          description: "The disk is overloaded or failing. `ottla doctor` measures it."
          runbook: docs/operate/troubleshoot.md#slow-disks-dns-and-links

      - alert: OttlaSlowRaftSync
        expr: >-
          histogram_quantile(0.99, sum by (cluster, instance, le)
          (rate(ottla_raft_sync_duration_seconds_bucket{job="ottla"}[5m]))) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            Syncs of the metadata log on controller {{ $labels.instance }} take {{ $value | humanizeDuration }}
          description: "They delay every failover. Give metadata.log.dir a disk of its own."
          runbook: docs/operate/troubleshoot.md#slow-disks-dns-and-links

  - name: ottla-tiered-storage
    rules:
      - alert: OttlaObjectStoreFailing
        expr: max by (cluster, instance) (ottla_remote_store_failing{job="ottla"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The object store fails the requests of broker {{ $labels.instance }}"
          description: >-
            Tiered records may be unreadable, and the disks grow. `ottla cluster status` gives the error, and
            `ottla doctor` tests the bucket.
          runbook: docs/operate/tiered-storage.md#an-outage-of-the-store

      - alert: OttlaRemoteObjectUnreadable
        expr: increase(ottla_remote_unreadable_objects_total{job="ottla"}[15m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "Broker {{ $labels.instance }} has found a missing or damaged object in the bucket"
          description: "Consumers stop before its records. The broker's log names the object."
          runbook: docs/operate/tiered-storage.md#a-missing-or-damaged-object

      - alert: OttlaTieringProblem
        expr: >-
          ottla_remote_problem_partitions{job="ottla"} > 0
          unless on (cluster, instance) ottla_remote_store_failing{job="ottla"} > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} cannot tier {{ $value }} partitions"
          description: "Their local logs grow. `ottla cluster status` gives the cause."
          runbook: docs/operate/tiered-storage.md#a-partition-that-cannot-tier

      # The lag of a broker that keeps up returns to 0 between its copies.
      - alert: OttlaCopyLagGrowing
        expr: >-
          min_over_time(kafka_server_brokertopicmetrics_remotecopylagbytes{job="ottla", topic=""}[15m])
          > min_over_time(kafka_server_brokertopicmetrics_remotecopylagbytes{job="ottla", topic=""}[15m] offset 15m)
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} copies segments more slowly than they are written"
          description: "Its disks grow. Check the copy quota, the number of copiers and the link to the store."
          runbook: docs/operate/tiered-storage.md#a-growing-copy-lag

  - name: ottla-mirrors
    rules:
      - alert: OttlaMirrorFailing
        expr: >-
          sum by (cluster, mirror) (ottla_mirror_failed_partitions{job="ottla", topic=""}) > 0
          or sum by (cluster, mirror) (ottla_mirror_problems{job="ottla"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Mirror {{ $labels.mirror }} of cluster {{ $labels.cluster }} has failed partitions or problems"
          description: "Its copy is incomplete. `ottla mirror status` gives each cause and its remedy."
          runbook: docs/operate/troubleshoot.md#a-failing-mirror

      # Set the threshold by the loss that you tolerate in a failover.
      - alert: OttlaMirrorLagging
        expr: >-
          (max by (cluster, mirror) (ottla_mirror_lag_seconds{job="ottla", topic=""}) > 300
          or sum by (cluster, mirror) (ottla_mirror_unknown_lag_partitions{job="ottla"}) > 0)
          unless on (cluster, mirror) ottla_mirror_paused{job="ottla"} > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Mirror {{ $labels.mirror }} of cluster {{ $labels.cluster }} is far behind, or its lag is unknown"
          description: >-
            A failover would lose the records that it lacks. Check its throttle and the link to the source.
            `ottla mirror status` shows the lag.
          runbook: docs/operate/troubleshoot.md#a-lagging-mirror

      # A broker often skips offsets before its first scrape with the mirror, which `increase` would miss.
      - alert: OttlaMirrorSkippedOffsets
        expr: >-
          sum by (cluster, mirror) (
            ottla_mirror_skipped_offsets_total{job="ottla"} > 0
            unless ottla_mirror_skipped_offsets_total{job="ottla"}
              == last_over_time(ottla_mirror_skipped_offsets_total{job="ottla"}[1d] offset 1h)
          )
        labels:
          severity: critical
        annotations:
          summary: "Mirror {{ $labels.mirror }} of cluster {{ $labels.cluster }} has skipped offsets"
          description: >-
            The source deleted them before they were copied. `ottla mirror status` and the brokers' logs name the
            partitions. Raise the source's retention.
          runbook: docs/operate/troubleshoot.md#skipped-offsets

  - name: ottla-backups
    rules:
      # The threshold suits a daily backup. The range outlasts restarts, after which a broker has no such series.
      - alert: OttlaBackupTooOld
        expr: >-
          time() - max by (cluster) (max_over_time(ottla_backup_last_success_timestamp_seconds{job="ottla"}[14d]))
          > 26 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The last good backup of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old"
          description: >-
            `ottla backup create` has not run, has failed, or has taken only partial or inconsistent backups.
            Read its output, and `ottla backup list`.
          runbook: docs/operate/backup.md#monitoring

  - name: ottla-requests
    rules:
      - alert: OttlaSlowProduce
        expr: >-
          histogram_quantile(0.99, sum by (cluster, instance, le)
          (rate(ottla_request_duration_seconds_bucket{job="ottla", request="Produce"}[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            The 99th percentile of Produce on broker {{ $labels.instance }} is {{ $value | humanizeDuration }}
          description: >-
            The phase that takes the time points to the cause: local to this disk, remote to the followers.
          runbook: docs/operate/monitor.md#request-latency

      - alert: OttlaServerErrors
        expr: >-
          sum by (cluster, instance, request, error)
          (rate(kafka_network_requestmetrics_errors_total{job="ottla", error=~"UNKNOWN_SERVER_ERROR|KAFKA_STORAGE_ERROR|REQUEST_TIMED_OUT"}[5m]))
          > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} keeps returning {{ $labels.error }} to {{ $labels.request }}"
          description: >-
            These errors have their cause in the cluster, and not in the client. Read the log of the node.
          runbook: docs/operate/troubleshoot.md

      - alert: OttlaConnectionsNearLimit
        expr: >-
          kafka_server_socket_server_metrics_connection_count{job="ottla"} / ottla_connections_limit{job="ottla"}
          > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Listener {{ $labels.listener }} of node {{ $labels.instance }} is at {{ $value | humanizePercentage }}
            of its connection limit
          description: >-
            At the limit, new connections wait. Raise max.connections or the open file limit, or find the client
            that leaks connections.
          runbook: docs/reference/limits.md

      - alert: OttlaOpenFilesNearLimit
        expr: process_open_fds{job="ottla"} / process_max_fds{job="ottla"} > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open file limit"
          description: "Raise the limit (LimitNOFILE in systemd) and restart the node."
          runbook: docs/reference/limits.md

  - name: ottla-transactions
    rules:
      - alert: OttlaHangingTransactions
        expr: ottla_hanging_transactions{job="ottla"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} leads partitions with {{ $value }} hanging transactions"
          description: >-
            They block read_committed consumers. `ottla txn find-hanging` prints the command that aborts them.
          runbook: docs/develop/transactions.md#hanging-transactions

      - alert: OttlaTransactionStuck
        expr: ottla_transaction_oldest_age_seconds{job="ottla"} > 1200
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            A transaction on coordinator {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}
          description: >-
            That is beyond the default of transaction.max.timeout.ms, so its markers probably wait for an
            unavailable partition. `ottla txn list` shows it.
          runbook: docs/develop/transactions.md

  - name: ottla-share-groups
    rules:
      # Set the threshold by the longest wait that your queues tolerate.
      - alert: OttlaShareGroupBehind
        expr: >-
          max by (cluster, consumergroup, topic) (ottla_share_group_oldest_unfinished_age_seconds{job="ottla"})
          > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The oldest unfinished record of {{ with $labels.consumergroup }}share group {{ . }} in {{ $labels.topic }}{{
            else }}a share group{{ end }} is {{ $value | humanizeDuration }} old
          description: >-
            The group has too few consumers, or one record keeps failing. The group's page in the console shows
            its members, and links to the record.
          runbook: docs/operate/monitor.md#share-groups

      - alert: OttlaShareGroupStopped
        expr: max by (cluster, consumergroup, topic) (ottla_share_group_stopped{job="ottla"}) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: >-
            Dead letters stop {{ with $labels.consumergroup }}share group {{ . }} on {{ $labels.topic }}{{
            else }}a share group{{ end }}
          description: >-
            A partition delivers no new record until its dead letters are written. Its leader logs the cause, in
            the line "dead-letter write keeps failing".
          runbook: docs/operate/monitor.md#share-groups

      - alert: OttlaShareGroupMissedRecords
        expr: increase(ottla_share_deleted_unfinished_records_total{job="ottla"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "Records on {{ $labels.instance }} were deleted before a share group had finished them"
          description: >-
            Retention or DeleteRecords has removed them. The broker's log names the group, the partition and the
            offset, in the line "records were deleted before a share group had finished them".
          runbook: docs/operate/monitor.md#share-groups

      - alert: OttlaDeadLetterWritesFailing
        expr: rate(ottla_share_dead_letter_failures_total{job="ottla"}[2m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Broker {{ $labels.instance }} cannot write dead letters"
          description: >-
            The records stay unfinished, and in the end stop their partition. The broker's log names the group
            and the cause, in the line "dead-letter write keeps failing".
          runbook: docs/operate/monitor.md#share-groups

  - name: ottla-certificates
    rules:
      - alert: OttlaCertificateExpiresSoon
        expr: ottla_tls_certificate_expiry_timestamp_seconds{job="ottla"} - time() < 14 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            Certificate {{ $labels.subject }} of listener {{ $labels.listener }} on node {{ $labels.instance }} has
            less than 14 days left
          description: "Renew it, and replace the store's file. The node reloads it without a restart."
          runbook: docs/secure/tls.md#renewing-certificates

      - alert: OttlaCertificateExpiring
        expr: ottla_tls_certificate_expiry_timestamp_seconds{job="ottla"} - time() < 2 * 86400
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            Certificate {{ $labels.subject }} of listener {{ $labels.listener }} on node {{ $labels.instance }} has
            less than 2 days left
          description: >-
            After its expiry, no client or node can open a connection. Renew it, and replace the store's file.
          runbook: docs/secure/tls.md#renewing-certificates

      - alert: OttlaTlsReloadFailing
        expr: ottla_tls_reload_failing{job="ottla"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} refuses the changed stores of listener {{ $labels.listener }}"
          description: >-
            The previous stores stay in use, and a restart may fail. The node's log gives the reason, in the line
            "TLS stores not reloaded".
          runbook: docs/secure/tls.md#renewing-certificates
