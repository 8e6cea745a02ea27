//! The permission table. The match is exhaustive, so a new API does not compile without a row.

mod backup;
mod cluster;
mod groups;
mod share_and_streams;
mod topics;
mod transactions;

use controller::{
    RaftRegisterRequest,
    disaster_recovery::{
        backup::MetadataBackupRequest,
        generation::{QuorumGenerationRequest, ReportLogsRequest},
    },
    failure_detection::probe_broker::ProbeBrokerRequest,
    message::{append::RaftAppendRequest, snapshot::RaftSnapshotRequest, vote::RaftVoteRequest},
    metadata_poll::MetadataPollRequest,
    quorum_bootstrap::VoterIdentityRequest,
};
use protocol::{
    ApiKey, Request,
    acl::{Operation, ResourceType},
    api::{
        allocate_producer_ids::AllocateProducerIdsRequest, alter_partition::AlterPartitionRequest,
        assign_replicas_to_dirs::AssignReplicasToDirsRequest,
        broker_heartbeat::BrokerHeartbeatRequest, broker_registration::BrokerRegistrationRequest,
        call_registry::CallRegistryRequest, copy_mirror_offsets::CopyMirrorOffsetsRequest,
        envelope::EnvelopeRequest, list_share_starts::ListShareStartsRequest,
        read_schemas::ReadSchemasRequest, record_txn_outcomes::RecordTxnOutcomesRequest,
        report_disk_usage::ReportDiskUsageRequest, report_manifests::ReportManifestsRequest,
        resume_dead_letters::ResumeDeadLettersRequest, update_mirror::UpdateMirrorRequest,
    },
};

use super::{
    row::{Row, row},
    world::World,
};

/// The rows of all APIs, by key.
pub(super) fn all(world: &World) -> Vec<Row> {
    let rows_of = |key: &ApiKey| {
        let rows = of(*key, world);
        assert!(!rows.is_empty() && rows.iter().all(|row| row.key == *key), "rows of {key:?}");
        rows
    };
    let mut keys = ApiKey::ALL.to_vec();
    keys.sort_by_key(|key| *key as i16);
    keys.iter().flat_map(rows_of).collect()
}

/// An API between nodes. Its default request names no cluster or broker, and changes nothing.
fn between_nodes<R: Request + 'static>() -> Vec<Row> {
    vec![row("", R::default()).needs(Operation::ClusterAction, ResourceType::Cluster).may_fail()]
}

fn of(key: ApiKey, world: &World) -> Vec<Row> {
    match key {
        ApiKey::Produce => topics::produce(world),
        ApiKey::Fetch => topics::fetch(world),
        ApiKey::ListOffsets => topics::list_offsets(world),
        ApiKey::Metadata => topics::metadata(world),
        ApiKey::OffsetCommit => groups::offset_commit(world),
        ApiKey::OffsetFetch => groups::offset_fetch(world),
        ApiKey::FindCoordinator => groups::find_coordinator(world),
        ApiKey::JoinGroup => groups::join_group(world),
        ApiKey::Heartbeat => groups::heartbeat(world),
        ApiKey::LeaveGroup => groups::leave_group(world),
        ApiKey::SyncGroup => groups::sync_group(world),
        ApiKey::DescribeGroups => groups::describe_groups(world),
        ApiKey::ListGroups => groups::list_groups(),
        ApiKey::SaslHandshake => cluster::sasl_handshake(),
        ApiKey::ApiVersions => cluster::api_versions(),
        ApiKey::CreateTopics => topics::create_topics(),
        ApiKey::DeleteTopics => topics::delete_topics(),
        ApiKey::DeleteRecords => topics::delete_records(world),
        ApiKey::InitProducerId => transactions::init_producer_id(),
        ApiKey::OffsetForLeaderEpoch => topics::offset_for_leader_epoch(world),
        ApiKey::AddPartitionsToTxn => transactions::add_partitions_to_txn(world),
        ApiKey::AddOffsetsToTxn => transactions::add_offsets_to_txn(world),
        ApiKey::EndTxn => transactions::end_txn(world),
        ApiKey::WriteTxnMarkers => transactions::write_txn_markers(world),
        ApiKey::TxnOffsetCommit => transactions::txn_offset_commit(world),
        ApiKey::DescribeAcls => cluster::describe_acls(),
        ApiKey::CreateAcls => cluster::create_acls(),
        ApiKey::DeleteAcls => cluster::delete_acls(),
        ApiKey::DescribeConfigs => topics::describe_configs(world),
        ApiKey::AlterConfigs => topics::alter_configs(world),
        ApiKey::AlterReplicaLogDirs => cluster::alter_replica_log_dirs(world),
        ApiKey::DescribeLogDirs => cluster::describe_log_dirs(),
        ApiKey::SaslAuthenticate => cluster::sasl_authenticate(),
        ApiKey::CreatePartitions => topics::create_partitions(world),
        ApiKey::CreateDelegationToken => cluster::create_delegation_token(),
        ApiKey::RenewDelegationToken => cluster::renew_delegation_token(),
        ApiKey::ExpireDelegationToken => cluster::expire_delegation_token(),
        ApiKey::DescribeDelegationToken => cluster::describe_delegation_token(),
        ApiKey::DeleteGroups => groups::delete_groups(world),
        ApiKey::ElectLeaders => cluster::elect_leaders(world),
        ApiKey::IncrementalAlterConfigs => topics::incremental_alter_configs(world),
        ApiKey::AlterPartitionReassignments => cluster::alter_partition_reassignments(world),
        ApiKey::ListPartitionReassignments => cluster::list_partition_reassignments(),
        ApiKey::OffsetDelete => groups::offset_delete(world),
        ApiKey::DescribeClientQuotas => cluster::describe_client_quotas(),
        ApiKey::AlterClientQuotas => cluster::alter_client_quotas(),
        ApiKey::DescribeUserScramCredentials => cluster::describe_user_scram_credentials(),
        ApiKey::AlterUserScramCredentials => cluster::alter_user_scram_credentials(),
        ApiKey::DescribeQuorum => cluster::describe_quorum(),
        ApiKey::AlterPartition => between_nodes::<AlterPartitionRequest>(),
        ApiKey::UpdateFeatures => cluster::update_features(),
        ApiKey::Envelope => between_nodes::<EnvelopeRequest>(),
        ApiKey::DescribeCluster => cluster::describe_cluster(),
        ApiKey::DescribeProducers => topics::describe_producers(world),
        ApiKey::BrokerRegistration => between_nodes::<BrokerRegistrationRequest>(),
        ApiKey::BrokerHeartbeat => between_nodes::<BrokerHeartbeatRequest>(),
        ApiKey::UnregisterBroker => cluster::unregister_broker(),
        ApiKey::DescribeTransactions => transactions::describe_transactions(world),
        ApiKey::ListTransactions => transactions::list_transactions(),
        ApiKey::AllocateProducerIds => between_nodes::<AllocateProducerIdsRequest>(),
        ApiKey::ConsumerGroupHeartbeat => groups::consumer_group_heartbeat(world),
        ApiKey::ConsumerGroupDescribe => groups::consumer_group_describe(world),
        ApiKey::GetTelemetrySubscriptions => cluster::get_telemetry_subscriptions(),
        ApiKey::PushTelemetry => cluster::push_telemetry(),
        ApiKey::AssignReplicasToDirs => between_nodes::<AssignReplicasToDirsRequest>(),
        ApiKey::ListConfigResources => cluster::list_config_resources(),
        ApiKey::DescribeTopicPartitions => topics::describe_topic_partitions(world),
        ApiKey::AddRaftVoter => cluster::add_raft_voter(),
        ApiKey::RemoveRaftVoter => cluster::remove_raft_voter(),
        ApiKey::UnregisterController => cluster::unregister_controller(),
        ApiKey::ShareGroupHeartbeat => share_and_streams::share_group_heartbeat(world),
        ApiKey::ShareGroupDescribe => share_and_streams::share_group_describe(world),
        ApiKey::ShareFetch => share_and_streams::share_fetch(world),
        ApiKey::ShareAcknowledge => share_and_streams::share_acknowledge(world),
        ApiKey::DescribeShareGroupOffsets => share_and_streams::describe_share_group_offsets(world),
        ApiKey::AlterShareGroupOffsets => share_and_streams::alter_share_group_offsets(world),
        ApiKey::DeleteShareGroupOffsets => share_and_streams::delete_share_group_offsets(world),
        ApiKey::StreamsGroupHeartbeat => share_and_streams::streams_group_heartbeat(world),
        ApiKey::StreamsGroupDescribe => share_and_streams::streams_group_describe(world),
        ApiKey::StreamsGroupTopologyDescriptionUpdate => {
            share_and_streams::streams_group_topology_description_update(world)
        }
        ApiKey::InitializeShareGroupState => share_and_streams::initialize(),
        ApiKey::ReadShareGroupState => share_and_streams::read(),
        ApiKey::WriteShareGroupState => share_and_streams::write(),
        ApiKey::DeleteShareGroupState => share_and_streams::delete(),
        ApiKey::ReadShareGroupStateSummary => share_and_streams::summary(),
        ApiKey::RaftAppend => between_nodes::<RaftAppendRequest>(),
        ApiKey::RaftVote => between_nodes::<RaftVoteRequest>(),
        ApiKey::RaftSnapshot => between_nodes::<RaftSnapshotRequest>(),
        ApiKey::MetadataPoll => between_nodes::<MetadataPollRequest>(),
        ApiKey::VoterIdentity => between_nodes::<VoterIdentityRequest>(),
        ApiKey::ClusterEvents => cluster::cluster_events(),
        ApiKey::DescribeMetadata => topics::describe_metadata(),
        ApiKey::ReadReplica => between_nodes::<protocol::api::read_replica::ReadReplicaRequest>(),
        ApiKey::ScrubReplica => cluster::scrub_replica(),
        ApiKey::DiscardDamage => cluster::discard_damage(),
        ApiKey::DescribeReplicas => topics::describe_replicas(world),
        ApiKey::ReportDiskUsage => between_nodes::<ReportDiskUsageRequest>(),
        ApiKey::RaftRegister => between_nodes::<RaftRegisterRequest>(),
        ApiKey::QuorumGeneration => between_nodes::<QuorumGenerationRequest>(),
        ApiKey::MetadataBackup => between_nodes::<MetadataBackupRequest>(),
        ApiKey::ProbeBroker => between_nodes::<ProbeBrokerRequest>(),
        ApiKey::ReportLogs => between_nodes::<ReportLogsRequest>(),
        ApiKey::ManageRecovery => cluster::manage_recovery(),
        ApiKey::DescribeBalancer => cluster::describe_balancer(),
        ApiKey::DescribeUpgrade => cluster::describe_upgrade(),
        ApiKey::ExplainAuthorization => cluster::explain_authorization(),
        ApiKey::ManageMirror => cluster::manage_mirror(),
        ApiKey::DescribeMirrors => cluster::describe_mirrors(),
        ApiKey::UpdateMirror => between_nodes::<UpdateMirrorRequest>(),
        ApiKey::CopyMirrorOffsets => between_nodes::<CopyMirrorOffsetsRequest>(),
        ApiKey::DescribeHistory => topics::describe_history(world),
        ApiKey::ReportManifests => between_nodes::<ReportManifestsRequest>(),
        ApiKey::ManageRemoteLogs => cluster::manage_remote_logs(),
        ApiKey::ResumeDeadLetters => between_nodes::<ResumeDeadLettersRequest>(),
        ApiKey::ListShareStarts => between_nodes::<ListShareStartsRequest>(),
        ApiKey::ManageTrash => cluster::manage_trash(),
        ApiKey::DescribeTrash => cluster::describe_trash(),
        ApiKey::PurgeTrash => cluster::purge_trash(),
        ApiKey::ManageCut => backup::manage_cut(),
        ApiKey::ManageRestore => backup::manage_restore(world),
        ApiKey::AppendRestored => backup::append_restored(world),
        ApiKey::RestoreUsers => backup::restore_users(),
        ApiKey::DescribeLossNotices => cluster::describe_loss_notices(),
        ApiKey::AcknowledgeLossNotices => cluster::acknowledge_loss_notices(),
        ApiKey::RecordTxnOutcomes => between_nodes::<RecordTxnOutcomesRequest>(),
        ApiKey::CallRegistry => {
            let request =
                CallRegistryRequest { principal: Some("User:a".to_owned()), ..Default::default() };
            vec![
                row("forwarded for a user", request)
                    .needs(Operation::ClusterAction, ResourceType::Cluster)
                    .may_fail(),
            ]
        }
        ApiKey::ReadSchemas => between_nodes::<ReadSchemasRequest>(),
    }
}
