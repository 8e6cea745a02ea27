//! The table of all metrics: name, kind, labels and help text.
//!
//! A collector can only write a metric that is declared here, and `docs/reference/metrics.md` is
//! generated from this table. To add a metric, add an entry and write its samples in a collector.
//!
//! A metric that Kafka also has takes the name that the JMX exporter gives it, so that existing
//! dashboards show it. The others start with `ottla_`.

use super::exposition::{Kind, Metric};

/// Declares a constant for each metric, with the doc comment as its help text. The section titles
/// are the headings of `docs/reference/metrics.md`.
macro_rules! metrics {
    ($($title:literal {$(
        $(#[doc = $help:literal])+
        $constant:ident: $kind:ident = $name:literal $({ $($label:ident),+ })?;
    )+})+) => {
        $($(
            pub(super) const $constant: Metric = Metric {
                name: $name,
                kind: Kind::$kind,
                labels: &[$($(stringify!($label)),+)?],
                help: concat!($($help),+).trim_ascii_start(),
            };
        )+)+

        #[cfg(test)]
        pub(super) const SECTIONS: &[(&str, &[Metric])] = &[$(($title, &[$($constant),+])),+];
    };
}

metrics! {
    "Every node: the process" {
        /// Always 1. The labels give Ottla's version, the node's id and the commit of the build.
        BUILD_INFO: Gauge = "ottla_build_info" { version, node_id, commit };
        /// User and system CPU time, in seconds.
        PROCESS_CPU: Counter = "process_cpu_seconds";
        /// Resident memory, in bytes. It excludes the page cache, which holds the logs.
        PROCESS_RESIDENT_MEMORY: Gauge = "process_resident_memory_bytes";
        /// The memory budget: the least of `ottla.memory.bytes` and the limits of the cgroup and the machine.
        MEMORY_BUDGET: Gauge = "ottla_memory_budget_bytes";
        /// The limit of each share of that budget, as of the node's start.
        MEMORY_SHARE_LIMIT: Gauge = "ottla_memory_share_limit_bytes" { share };
        /// The memory in use of each share but `cleaner`, `remote_metadata` and `remote_uploads`. Clients wait at
        /// the limits of `requests` and `responses`.
        MEMORY_SHARE_USED: Gauge = "ottla_memory_share_used_bytes" { share };
        /// An estimate of the memory for the producers' state in all replicas. `producer.id.expiration.ms` limits it.
        MEMORY_PRODUCERS: Gauge = "ottla_memory_producer_state_bytes";
        /// Virtual memory, in bytes.
        PROCESS_VIRTUAL_MEMORY: Gauge = "process_virtual_memory_bytes";
        /// Threads of the operating system.
        PROCESS_THREADS: Gauge = "process_threads";
        /// Open file descriptors, including sockets.
        PROCESS_OPEN_FILES: Gauge = "process_open_fds";
        /// The limit on open file descriptors.
        PROCESS_OPEN_FILES_LIMIT: Gauge = "process_max_fds";
        /// The start of the process, in seconds since the Unix epoch.
        PROCESS_START_TIME: Gauge = "process_start_time_seconds";
        /// How far this node's clock is ahead of the majority's, in whole seconds; negative if it is behind. A step
        /// forward of most clocks counts as a skew for an hour.
        CLOCK_SKEW: Gauge = "ottla_clock_skew_seconds";
    }

    "Every node: requests" {
        /// Requests received, by API.
        REQUESTS: Counter = "kafka_network_requestmetrics_requests" { request };
        /// Error codes in responses, by API. Each partition or other item of a response counts, and
        /// so do the errors of a Produce with `acks=0`. Unlike in Kafka, NONE is not counted.
        REQUEST_ERRORS: Counter = "kafka_network_requestmetrics_errors" { request, error };
        /// The time from the last byte of a request to the last byte of its response, by API. Fetch
        /// is divided into `FetchConsumer` and `FetchFollower`.
        REQUEST_DURATION: Histogram = "ottla_request_duration_seconds" { request };
        /// The parts of that time. `phase` is `queue`, `local`, `remote` or `send`.
        REQUEST_PHASE_DURATION: Histogram = "ottla_request_phase_duration_seconds" { request, phase };
        /// Requests that reached `ottla.request.slow.ms`, whether or not they were logged.
        SLOW_REQUESTS: Counter = "ottla_slow_requests" { request };
        /// The times that one request or task has occupied an async worker for 300 ms or more. The log
        /// names it.
        BLOCKED_WORKERS: Counter = "ottla_blocked_workers";
    }

    "Every node: connections" {
        /// Open connections.
        CONNECTIONS_OPEN: Gauge = "kafka_server_socket_server_metrics_connection_count" { listener };
        /// The limit on open connections, from `max.connections` and the open file limit. Further
        /// connections wait until one closes.
        CONNECTIONS_LIMIT: Gauge = "ottla_connections_limit" { listener };
        /// Connections accepted.
        CONNECTIONS_ACCEPTED: Counter =
            "kafka_server_socket_server_metrics_connection_creation" { listener };
        /// Connections refused by `max.connections.per.ip`, its overrides, or `connection_creation_rate`.
        CONNECTIONS_REFUSED: Counter = "ottla_connections_refused" { listener };
        /// Connections that the node closed because of a request: a malformed, oversized or
        /// unsupported one, or one whose error has no response. The log gives the reason.
        CONNECTIONS_FAILED: Counter = "ottla_connections_failed" { listener };
    }

    "Every node: SASL" {
        /// Connections that have logged in.
        SASL_LOGINS: Counter =
            "kafka_server_socket_server_metrics_successful_authentication" { listener, mechanism };
        /// Connections that were closed before their login: for wrong credentials, another request,
        /// or `ottla.sasl.login.timeout.ms`.
        SASL_FAILED_LOGINS: Counter =
            "kafka_server_socket_server_metrics_failed_authentication" { listener };
        /// Sessions renewed by re-authentication.
        SASL_REAUTHENTICATIONS: Counter =
            "kafka_server_socket_server_metrics_successful_reauthentication" { listener };
        /// Re-authentications that failed, and closed their connection.
        SASL_FAILED_REAUTHENTICATIONS: Counter =
            "kafka_server_socket_server_metrics_failed_reauthentication" { listener };
        /// Connections that were closed for a request after their session had expired.
        SASL_EXPIRED_SESSIONS: Counter = "ottla_sasl_expired_sessions" { listener };
        /// Keys of the JWKS that can verify an OAUTHBEARER token.
        JWKS_KEYS: Gauge = "ottla_jwks_keys" { listener };
        /// Refreshes of the JWKS that failed. The listener keeps its last keys.
        JWKS_FAILED_FETCHES: Counter = "ottla_jwks_failed_fetches" { listener };
    }

    "Every node: TLS" {
        /// The end of a certificate's validity, in seconds since the Unix epoch. `role` is `own` for
        /// the listener's certificate, and `issuer` for the CAs above it in its stores.
        TLS_CERTIFICATE_EXPIRY: Gauge =
            "ottla_tls_certificate_expiry_timestamp_seconds" { listener, role, subject };
        /// Handshakes accepted.
        TLS_HANDSHAKES: Counter = "ottla_tls_handshakes" { listener };
        /// Handshakes that failed or timed out, including plaintext requests and subjects that no
        /// mapping rule matches. The audit log gives the reason.
        TLS_FAILED_HANDSHAKES: Counter = "ottla_tls_failed_handshakes" { listener };
        /// Reloads of the key store and trust store.
        TLS_RELOADS: Counter = "ottla_tls_reloads" { listener };
        /// 1 while changed stores are refused and the previous ones stay in use. The log gives the
        /// reason.
        TLS_RELOAD_FAILING: Gauge = "ottla_tls_reload_failing" { listener };
    }

    "Every node: authorization and audit" {
        /// Operations that the authorizer denied, whether or not they were logged. Items that are
        /// left out of a listing do not count.
        AUTHORIZATION_DENIALS: Counter = "ottla_authorization_denials";
        /// Failed TLS handshakes and SASL logins, whether or not they were logged.
        FAILED_LOGINS: Counter = "ottla_failed_logins";
        /// ACLs in force on this node; 0 without an authorizer.
        ACLS: Gauge = "ottla_acls";
    }

    "Every node: quotas" {
        /// Requests that a client quota delayed or refused, and connections that it closed. `quota` is
        /// the key, such as `producer_byte_rate`.
        QUOTA_THROTTLED: Counter = "ottla_quota_throttled" { quota };
        /// The sum of the delays of those requests and connections.
        QUOTA_THROTTLE_TIME: Counter = "ottla_quota_throttle_seconds" { quota };
        /// Connections that start no request until their delay has passed.
        QUOTA_MUTED_CONNECTIONS: Gauge = "ottla_quota_muted_connections";
    }

    "Brokers: partitions and replication" {
        /// Replicas assigned to this broker.
        PARTITIONS: Gauge = "kafka_server_replicamanager_partitioncount";
        /// Partitions that this broker leads.
        LEADERS: Gauge = "kafka_server_replicamanager_leadercount";
        /// Partitions led by this broker whose ISR is smaller than their replica set, without the
        /// replicas that a reassignment is adding.
        UNDER_REPLICATED: Gauge = "kafka_server_replicamanager_underreplicatedpartitions";
        /// Partitions led by this broker that are being reassigned.
        REASSIGNING: Gauge = "kafka_server_replicamanager_reassigningpartitions";
        /// Partitions led by this broker whose ISR is smaller than `min.insync.replicas`.
        UNDER_MIN_ISR: Gauge = "kafka_server_replicamanager_underminisrpartitioncount";
        /// Partitions led by this broker whose ISR has exactly `min.insync.replicas` members.
        AT_MIN_ISR: Gauge = "kafka_server_replicamanager_atminisrpartitioncount";
        /// Replicas on this broker that are offline after a disk failure or a bug.
        OFFLINE_REPLICAS: Gauge = "kafka_server_replicamanager_offlinereplicacount";
        /// ISR shrinks, whatever their cause. Each counts once, on the broker that leads the
        /// partition after the change.
        ISR_SHRINKS: Counter = "kafka_server_replicamanager_isrshrinks";
        /// ISR expansions. Each counts once, on the broker that leads the partition after the change.
        ISR_EXPANDS: Counter = "kafka_server_replicamanager_isrexpands";
        /// The largest lag of a follower replica on this broker behind its leader's high watermark,
        /// in records. `clientid` is always `Replica`.
        FETCHER_MAX_LAG: Gauge = "kafka_server_replicafetchermanager_maxlag" { clientid };
        /// Each follower's largest lag over the partitions that this broker leads, in records.
        REPLICA_LAG_MAX: Gauge = "ottla_replica_lag_max" { follower };
        /// A follower's lag on a partition that this broker leads, in records. Only the 20 largest
        /// lags above 0 are reported.
        REPLICA_LAG: Gauge = "ottla_replica_lag" { topic, partition, follower };
    }

    "Brokers: traffic" {
        /// Records appended from producers. The series without `topic` is the broker's total.
        MESSAGES_IN: Counter = "kafka_server_brokertopicmetrics_messagesin" { topic };
        /// Bytes of batches appended from producers. The series without `topic` is the broker's total.
        BYTES_IN: Counter = "kafka_server_brokertopicmetrics_bytesin" { topic };
        /// Bytes of batches sent to consumers. The series without `topic` is the broker's total.
        BYTES_OUT: Counter = "kafka_server_brokertopicmetrics_bytesout" { topic };
        /// Bytes of batches replicated from leaders.
        REPLICATION_BYTES_IN: Counter = "kafka_server_brokertopicmetrics_replicationbytesin";
        /// Bytes of batches sent to followers.
        REPLICATION_BYTES_OUT: Counter = "kafka_server_brokertopicmetrics_replicationbytesout";
        /// The part of the bytes for consumers and followers that was queued for `sendfile`.
        ZERO_COPY_BYTES: Counter = "ottla_fetch_zero_copy_bytes";
        /// Bytes that have counted against a replication throttle. `side` is `leader` or `follower`.
        /// `throttle` is `replication` for those of KIP-73, or `reassignment`.
        THROTTLED_BYTES: Counter = "ottla_replication_throttled_bytes" { side, throttle };
        /// The rate of each replication throttle that has one, in bytes per second.
        THROTTLE_RATE: Gauge = "ottla_replication_throttle_bytes_per_second" { side, throttle };
    }

    "Brokers: storage" {
        /// Log directories that have failed. They stay offline until the next restart.
        OFFLINE_LOG_DIRS: Gauge = "kafka_log_logmanager_offlinelogdirectorycount";
        /// Log directories that reject produce requests because their free space is below
        /// `ottla.log.dir.free.bytes.min`.
        FULL_LOG_DIRS: Gauge = "ottla_full_log_directories";
        /// Free space on a log directory's disk at the last check, in bytes.
        LOG_DIR_FREE_BYTES: Gauge = "ottla_log_directory_free_bytes" { path };
        /// The size of a log directory's disk, in bytes.
        LOG_DIR_CAPACITY: Gauge = "ottla_log_directory_capacity_bytes" { path };
        /// Bytes of batches in the logs of a log directory.
        LOG_DIR_SIZE: Gauge = "ottla_log_directory_size_bytes" { path };
        /// The shortest duration of a small synced write in a log directory in the last seconds, in
        /// microseconds. Absent while the detection of slow disks is off, and with a single broker.
        LOG_DIR_LATENCY: Gauge = "ottla_log_directory_latency_microseconds" { path };
        /// Bytes of batches in this broker's replicas of a topic. Kafka has a series per partition.
        TOPIC_SIZE: Gauge = "kafka_log_log_size" { topic };
        /// The time of each sync of a segment, an index, a checkpoint or a directory, by log directory.
        FSYNC_DURATION: Histogram = "ottla_fsync_duration_seconds" { path };
        /// Bytes in a log directory's trash. `class` is `deleted_topic`, `changed_retention`,
        /// `possible_last_copy` or `until_command`.
        TRASH_BYTES: Gauge = "ottla_trash_bytes" { path, class };
        /// Logs and tails of logs in a log directory's trash.
        TRASH_ENTRIES: Gauge = "ottla_trash_entries" { path, class };
        /// Entries that left the trash before their expiry, for lack of space. `class` is `deleted_topic`,
        /// `changed_retention` or `possible_last_copy`.
        TRASH_EVICTIONS: Counter = "ottla_trash_evictions" { class };
        /// Bytes in closed segments of compacted logs that have not been compacted yet.
        CLEANER_BACKLOG: Gauge = "ottla_log_cleaner_backlog_bytes";
        /// The highest share of such bytes in the closed segments of one log, from 0 to 100.
        CLEANER_DIRTY_PERCENT: Gauge = "kafka_log_logcleanermanager_max_dirty_percent";
        /// Compactions of a log that have ended without a failure.
        COMPACTIONS: Counter = "ottla_log_cleaner_runs";
        /// Replicas whose compaction has failed. Their logs grow until the next restart.
        UNCLEANABLE: Gauge = "kafka_log_logcleanermanager_uncleanable_partitions_count";
        /// Replicas on this broker that lack records and are not repaired yet. `copy` is `possible`, or
        /// `none` if no replica has the records.
        DAMAGED_REPLICAS: Gauge = "ottla_damaged_replicas" { copy };
        /// Damaged or missing ranges that were found in this broker's logs.
        DAMAGE_FOUND: Counter = "ottla_log_damage_found";
        /// Damaged or missing ranges that were replaced from another replica.
        REPAIRS: Counter = "ottla_log_repairs";
        /// Damaged indexes, snapshots and checkpoints that were rebuilt while the broker ran.
        REBUILT_FILES: Counter = "ottla_log_files_rebuilt";
        /// Bytes of segments that scrubs have verified.
        SCRUBBED_BYTES: Counter = "ottla_scrubbed_bytes";
    }

    "Brokers: tiered storage" {
        /// Requests to the object store, including retries. `operation` is `put`, `get`, `list` or `delete`.
        REMOTE_REQUESTS: Counter = "ottla_remote_requests" { operation };
        /// Requests to the object store that failed or timed out, even if a retry succeeded.
        REMOTE_ERRORS: Counter = "ottla_remote_request_errors" { operation };
        /// 1 if the last request of this kind failed after its retries, within the last 2 minutes.
        /// `ottla cluster status` gives the error.
        REMOTE_STORE_FAILING: Gauge = "ottla_remote_store_failing" { operation };
        /// Bytes written to the object store, including indexes and manifests. Kafka also has a series
        /// per topic.
        REMOTE_BYTES_WRITTEN: Counter = "kafka_server_brokertopicmetrics_remotecopybytes";
        /// Bytes read from the object store, including prefetches. Kafka also has a series per topic.
        REMOTE_BYTES_READ: Counter = "kafka_server_brokertopicmetrics_remotefetchbytes";
        /// Bytes of segments that are due and not copied, in the partitions that this broker leads. The
        /// series without `topic` is the broker's total.
        REMOTE_COPY_LAG_BYTES: Gauge = "kafka_server_brokertopicmetrics_remotecopylagbytes" { topic };
        /// The number of those segments. The series without `topic` is the broker's total.
        REMOTE_COPY_LAG_SEGMENTS: Gauge =
            "kafka_server_brokertopicmetrics_remotecopylagsegments" { topic };
        /// Bytes of segments in the bucket, of the partitions that this broker leads. The series without
        /// `topic` is the broker's total.
        REMOTE_SIZE: Gauge = "kafka_server_brokertopicmetrics_remotelogsizebytes" { topic };
        /// The number of those segments. The series without `topic` is the broker's total.
        REMOTE_SEGMENTS: Gauge = "kafka_server_brokertopicmetrics_remotelogmetadatacount" { topic };
        /// Tiered partitions led by this broker that have a problem; without an object store, all its
        /// tiered replicas. `ottla cluster status` gives the cause.
        REMOTE_PROBLEM_PARTITIONS: Gauge = "ottla_remote_problem_partitions";
        /// Tiered partitions led by this broker whose bucket keeps another history, from before a
        /// rollback of the disks. `ottla cluster status` says how to read it.
        REMOTE_DIVERGED_PARTITIONS: Gauge = "ottla_remote_diverged_partitions";
        /// Reads that found an object of a current manifest missing or damaged, after their retries.
        REMOTE_UNREADABLE_OBJECTS: Counter = "ottla_remote_unreadable_objects";
        /// Bytes of batches and indexes in the cache of remote reads, which `ottla.remote.cache.bytes`
        /// limits.
        REMOTE_CACHE_SIZE: Gauge = "ottla_remote_cache_bytes";
        /// Groups coordinated by this broker with committed offsets that the cluster has lost and
        /// the bucket keeps. The broker's log names them.
        REMOTE_LOST_OFFSETS_GROUPS: Gauge = "ottla_remote_lost_offsets_groups";
        /// Snapshots in the bucket with schemas that `_schemas` has lost and cannot load. Only the
        /// leader of that topic counts them.
        REMOTE_KEPT_SCHEMA_SNAPSHOTS: Gauge = "ottla_remote_kept_schema_snapshots";
    }

    "Brokers: mirrors" {
        /// 1 while the mirror is paused.
        MIRROR_PAUSED: Gauge = "ottla_mirror_paused" { mirror };
        /// Offsets between the source's high watermark at the last contact and the mirror's, summed over
        /// the partitions that this broker leads. Absent if that of one is unknown. The series without
        /// `topic` covers the mirror.
        MIRROR_LAG_RECORDS: Gauge = "ottla_mirror_lag_records" { mirror, topic };
        /// The longest time since one of those partitions was last known to be complete. Absent if that
        /// of one is unknown. The series without `topic` covers the mirror.
        MIRROR_LAG_SECONDS: Gauge = "ottla_mirror_lag_seconds" { mirror, topic };
        /// Partitions led by this broker whose lag is unknown, as before its first contact with the source.
        MIRROR_UNKNOWN_LAG: Gauge = "ottla_mirror_unknown_lag_partitions" { mirror };
        /// Partitions led by this broker that it cannot copy. `ottla mirror status` gives the cause. The
        /// series without `topic` covers the mirror.
        MIRROR_FAILED_PARTITIONS: Gauge = "ottla_mirror_failed_partitions" { mirror, topic };
        /// This broker's other problems with the mirror, such as a topic or group offsets that it cannot
        /// copy. `ottla mirror status` lists them.
        MIRROR_PROBLEMS: Gauge = "ottla_mirror_problems" { mirror };
        /// The time since this broker's last complete copy of group offsets. Absent before the first.
        MIRROR_OFFSETS_AGE: Gauge = "ottla_mirror_group_offsets_age_seconds" { mirror };
        /// Bytes of batches that this broker has copied from the source.
        MIRROR_COPIED_BYTES: Counter = "ottla_mirror_copied_bytes" { mirror };
        /// Records in those batches.
        MIRROR_COPIED_RECORDS: Counter = "ottla_mirror_copied_records" { mirror };
        /// Offsets that the source deleted before this broker could copy them.
        MIRROR_SKIPPED_OFFSETS: Counter = "ottla_mirror_skipped_offsets" { mirror };
    }

    "Brokers: metadata" {
        /// The index of the last metadata log entry that this broker has applied.
        BROKER_APPLIED_OFFSET: Gauge =
            "kafka_server_brokermetadatametrics_last_applied_record_offset";
        /// Metadata log entries that this broker's controller has applied and the broker has not.
        METADATA_LAG: Gauge = "ottla_metadata_lag";
    }

    "Brokers: consumer groups" {
        /// Groups of every type that this broker coordinates.
        GROUPS: Gauge = "kafka_coordinator_group_groupmetadatamanager_numgroups";
        /// Groups in state Stable.
        GROUPS_STABLE: Gauge = "kafka_coordinator_group_groupmetadatamanager_numgroupsstable";
        /// Groups in state Empty.
        GROUPS_EMPTY: Gauge = "kafka_coordinator_group_groupmetadatamanager_numgroupsempty";
        /// Classic groups in state PreparingRebalance.
        GROUPS_PREPARING_REBALANCE: Gauge =
            "kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance";
        /// Classic groups in state CompletingRebalance.
        GROUPS_COMPLETING_REBALANCE: Gauge =
            "kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance";
        /// KIP-848 and Streams groups in state Assigning. Kafka reports them under another name.
        GROUPS_ASSIGNING: Gauge = "kafka_coordinator_group_groupmetadatamanager_numgroupsassigning";
        /// KIP-848 and Streams groups in state Reconciling. Kafka reports them under another name.
        GROUPS_RECONCILING: Gauge =
            "kafka_coordinator_group_groupmetadatamanager_numgroupsreconciling";
        /// Streams groups in state NotReady: a topic is missing or wrongly partitioned. Kafka reports
        /// them under another name.
        GROUPS_NOT_READY: Gauge = "kafka_coordinator_group_groupmetadatamanager_numgroupsnotready";
        /// Groups by `type` (`classic`, `consumer`, `share` or `streams`) and `state`, such as `Stable`.
        /// A pair without groups has no series.
        GROUPS_BY_TYPE: Gauge = "ottla_groups" { type, state };
        /// Rebalances that this coordinator has started, by the group's `type`. Kafka has one metric for each
        /// type, such as `streams-group-rebalance-count`.
        GROUP_REBALANCES: Counter = "ottla_group_rebalances" { type };
        /// Records between a consumer or Streams group's committed offset and the partition's high
        /// watermark.
        CONSUMER_GROUP_LAG: Gauge = "kafka_consumergroup_lag" { consumergroup, topic, partition };
    }

    "Brokers: share groups" {
        /// Unfinished offsets between a share group's start offset and the partition's high watermark.
        /// The group's coordinator reports it, with or without consumers.
        SHARE_GROUP_LAG: Gauge = "ottla_share_group_lag" { consumergroup, topic, partition };
        /// The time since the timestamp of a share group's oldest unfinished record, or 0 if there is
        /// none. The group's coordinator reports it, with or without consumers.
        SHARE_GROUP_AGE: Gauge =
            "ottla_share_group_oldest_unfinished_age_seconds" { consumergroup, topic, partition };
        /// Offsets that were delivered and are not finished, which `share.partition.max.record.locks`
        /// limits. The partition's leader reports it while it has the share-partition loaded.
        SHARE_UNFINISHED: Gauge =
            "ottla_share_partition_unfinished_records" { consumergroup, topic, partition };
        /// Open share sessions.
        SHARE_SESSIONS: Gauge = "ottla_share_sessions";
        /// Offsets acquired by share consumers, including redeliveries.
        SHARE_ACQUIRED: Counter = "ottla_share_acquired_records";
        /// Offsets acknowledged by share consumers. `type` is `accept`, `release`, `reject` or `renew`.
        SHARE_ACKNOWLEDGED: Counter = "ottla_share_acknowledged_records" { type };
        /// Offsets whose acquisition lock has expired.
        SHARE_LOCK_TIMEOUTS: Counter = "ottla_share_lock_timeouts";
        /// Offsets that retention or DeleteRecords removed before a share group had finished them. The group's
        /// next fetch counts them.
        SHARE_DELETED: Counter = "ottla_share_deleted_unfinished_records";
        /// Records written to dead-letter topics.
        DEAD_LETTERS: Counter = "ottla_share_dead_letters";
        /// Failed attempts to write dead letters. The records stay unfinished, and the write is retried.
        DEAD_LETTER_FAILURES: Counter = "ottla_share_dead_letter_failures";
        /// Records that wait for their dead letters. The group's coordinator reports it while there are any.
        DEAD_LETTERS_PENDING: Gauge =
            "ottla_share_group_pending_dead_letters" { consumergroup, topic, partition };
        /// 1 if those records fill `share.partition.max.record.locks`, so that no new record is delivered.
        SHARE_GROUP_STOPPED: Gauge = "ottla_share_group_stopped" { consumergroup, topic, partition };
    }

    "Brokers: transactions" {
        /// Open transactions that this broker coordinates.
        TRANSACTIONS_ONGOING: Gauge = "ottla_transactions_ongoing";
        /// Transactions whose outcome is decided, and whose markers this broker is still sending.
        TRANSACTIONS_PREPARED: Gauge = "ottla_transactions_prepared";
        /// The age of the oldest ongoing or prepared transaction that this broker coordinates, or 0.
        OLDEST_TRANSACTION_AGE: Gauge = "ottla_transaction_oldest_age_seconds";
        /// The most records that open transactions hide from `read_committed` consumers in one
        /// partition led by this broker: its high watermark minus its last stable offset. Read-only
        /// mirror topics do not count.
        LAST_STABLE_OFFSET_LAG: Gauge = "ottla_last_stable_offset_lag_max";
        /// Transactions that this broker has ended. `outcome` is `commit` or `abort`.
        TRANSACTIONS_ENDED: Counter = "ottla_transactions_ended" { outcome };
        /// Transactions that this broker has aborted because they timed out.
        TRANSACTION_TIMEOUTS: Counter = "ottla_transaction_timeouts";
        /// Transactions that are open in a partition led by this broker, and that no coordinator
        /// will end. Each blocks `read_committed` consumers until `ottla txn abort`.
        HANGING_TRANSACTIONS: Gauge = "ottla_hanging_transactions";
    }

    "Brokers: backups" {
        /// The time of the newest complete and consistent backup that was reported to this broker, in
        /// seconds since the Unix epoch. Absent until the first report after a start.
        BACKUP_LAST_SUCCESS: Gauge = "ottla_backup_last_success_timestamp_seconds";
    }

    "Brokers: client telemetry" {
        /// Clients that have recently asked this broker for their subscription, or pushed metrics.
        TELEMETRY_CLIENTS: Gauge = "kafka_server_client_metrics_instance_count";
        /// The pushed samples that `/metrics/clients` serves.
        TELEMETRY_SAMPLES: Gauge = "ottla_client_telemetry_samples";
        /// Pushed samples that were dropped, because they or their number were beyond a limit.
        TELEMETRY_DROPPED: Counter = "ottla_client_telemetry_dropped_samples";
    }

    "Controllers: the cluster" {
        /// 1 on the active controller, 0 on the others.
        ACTIVE_CONTROLLER: Gauge = "kafka_controller_kafkacontroller_activecontrollercount";
        /// Partitions without a leader. 0 on a standby controller.
        OFFLINE_PARTITIONS: Gauge = "kafka_controller_kafkacontroller_offlinepartitionscount";
        /// Partitions that their preferred replica does not lead. 0 on a standby controller.
        PREFERRED_REPLICA_IMBALANCE: Gauge =
            "kafka_controller_kafkacontroller_preferredreplicaimbalancecount";
        /// Topics in the cluster. 0 on a standby controller.
        GLOBAL_TOPICS: Gauge = "kafka_controller_kafkacontroller_globaltopiccount";
        /// Partitions in the cluster. 0 on a standby controller.
        GLOBAL_PARTITIONS: Gauge = "kafka_controller_kafkacontroller_globalpartitioncount";
        /// Unfenced brokers. 0 on a standby controller.
        ACTIVE_BROKERS: Gauge = "kafka_controller_kafkacontroller_activebrokercount";
        /// Registered brokers that are fenced. 0 on a standby controller.
        FENCED_BROKERS: Gauge = "kafka_controller_kafkacontroller_fencedbrokercount";
    }

    "Controllers: elections and fencing" {
        /// Leader elections by this controller that may have lost acknowledged records.
        UNCLEAN_ELECTIONS: Counter = "kafka_controller_controllerstats_uncleanleaderelections";
        /// Partition leaders elected by this controller. `kind` is `in_sync` (from the ISR),
        /// `eligible` (from the ELR), `most_complete` (by the logs of all replicas), or one that may
        /// lose records: `best_available`, `last_known_leader` or `unclean`.
        LEADER_ELECTIONS: Counter = "ottla_leader_elections" { kind };
        /// Times that a partition lost its leader and this controller could elect no other.
        LEADERLESS_PARTITIONS: Counter = "ottla_leaderless_partitions";
        /// Brokers fenced by this controller. `reason` is `gone` (its listener refuses connections),
        /// `unresponsive` (it responds to no probe), `silent` (session timeout), `shut_down`
        /// (controlled shutdown), `wish` (at the broker's request) or `unknown`.
        BROKER_FENCINGS: Counter = "ottla_broker_fencings" { reason };
        /// Brokers unfenced by this controller.
        BROKER_UNFENCINGS: Counter = "ottla_broker_unfencings";
        /// Times that this controller marked a log directory as slow.
        SLOW_LOG_DIR_DEMOTIONS: Counter = "ottla_slow_log_directory_demotions";
        /// Log directories in the cluster that are marked as slow, and so get no leaders.
        SLOW_LOG_DIRS: Gauge = "ottla_slow_log_directories";
    }

    "Controllers: automatic balancing" {
        /// 1 for the balancer's state, and 0 for the others: `off` (also on a standby controller), `repair-only`,
        /// `idle`, `waiting`, `paused`, `repairing`, `balancing` or `blocked`.
        BALANCER_STATE: Gauge = "ottla_balancer_state" { state };
        /// The balancer's reassignments in progress.
        BALANCER_MOVES_IN_PROGRESS: Gauge = "ottla_balancer_moves_in_progress";
        /// Planned moves that have not started.
        BALANCER_MOVES_QUEUED: Gauge = "ottla_balancer_moves_queued";
        /// Replicas of gone brokers that the balancer cannot rebuild.
        BALANCER_BLOCKED_REPLICAS: Gauge = "ottla_balancer_blocked_replicas";
        /// Reassignments started by this controller's balancer.
        BALANCER_MOVES_STARTED: Counter = "ottla_balancer_moves_started";
    }

    "Controllers: the quorum" {
        /// The index of the last metadata log entry that this controller has applied.
        CONTROLLER_APPLIED_OFFSET: Gauge =
            "kafka_controller_kafkacontroller_lastappliedrecordoffset";
        /// The node id of the Raft leader as seen by this node, or -1 if there is none.
        RAFT_LEADER: Gauge = "kafka_server_raftmetrics_current_leader";
        /// The current Raft term.
        RAFT_EPOCH: Gauge = "kafka_server_raftmetrics_current_epoch";
        /// The index after the last metadata log entry that is known to be committed.
        RAFT_HIGH_WATERMARK: Gauge = "kafka_server_raftmetrics_high_watermark";
        /// The voters of the quorum, whether or not they are reachable.
        RAFT_VOTERS: Gauge = "kafka_server_raftmetrics_number_of_voters";
        /// The time from the proposal of a metadata log entry until it is committed and applied.
        /// Only the active controller proposes.
        RAFT_COMMIT_DURATION: Histogram = "ottla_raft_commit_duration_seconds";
        /// The time of each synced write of the metadata log or the vote to this controller's store.
        RAFT_SYNC_DURATION: Histogram = "ottla_raft_sync_duration_seconds";
    }
}
