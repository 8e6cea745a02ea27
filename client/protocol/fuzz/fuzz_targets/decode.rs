//! Decodes arbitrary bytes as a header, and as a message at every version. Decoding must not panic,
//! and a decoded message must round-trip.
//!
//! The first byte selects the API.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use protocol::{ApiKey, Reader, RequestHeader, api::*};
use protocol_fuzz::{CONTROLLER_APIS, both};

/// The length makes a missing API a compile error.
const APIS: [fn(Bytes); ApiKey::ALL.len() - CONTROLLER_APIS] = [
    both::<acknowledge_loss_notices::AcknowledgeLossNoticesRequest>,
    both::<add_offsets_to_txn::AddOffsetsToTxnRequest>,
    both::<add_partitions_to_txn::AddPartitionsToTxnRequest>,
    both::<add_raft_voter::AddRaftVoterRequest>,
    both::<allocate_producer_ids::AllocateProducerIdsRequest>,
    both::<alter_client_quotas::AlterClientQuotasRequest>,
    both::<alter_configs::AlterConfigsRequest>,
    both::<alter_partition::AlterPartitionRequest>,
    both::<alter_partition_reassignments::AlterPartitionReassignmentsRequest>,
    both::<alter_replica_log_dirs::AlterReplicaLogDirsRequest>,
    both::<alter_share_group_offsets::AlterShareGroupOffsetsRequest>,
    both::<alter_user_scram_credentials::AlterUserScramCredentialsRequest>,
    both::<api_versions::ApiVersionsRequest>,
    both::<append_restored::AppendRestoredRequest>,
    both::<assign_replicas_to_dirs::AssignReplicasToDirsRequest>,
    both::<broker_heartbeat::BrokerHeartbeatRequest>,
    both::<broker_registration::BrokerRegistrationRequest>,
    both::<consumer_group_describe::ConsumerGroupDescribeRequest>,
    both::<consumer_group_heartbeat::ConsumerGroupHeartbeatRequest>,
    both::<copy_mirror_offsets::CopyMirrorOffsetsRequest>,
    both::<create_acls::CreateAclsRequest>,
    both::<create_delegation_token::CreateDelegationTokenRequest>,
    both::<create_partitions::CreatePartitionsRequest>,
    both::<create_topics::CreateTopicsRequest>,
    both::<delete_acls::DeleteAclsRequest>,
    both::<delete_groups::DeleteGroupsRequest>,
    both::<delete_records::DeleteRecordsRequest>,
    both::<delete_share_group_offsets::DeleteShareGroupOffsetsRequest>,
    both::<delete_share_group_state::DeleteShareGroupStateRequest>,
    both::<delete_topics::DeleteTopicsRequest>,
    both::<describe_acls::DescribeAclsRequest>,
    both::<describe_balancer::DescribeBalancerRequest>,
    both::<describe_upgrade::DescribeUpgradeRequest>,
    both::<describe_client_quotas::DescribeClientQuotasRequest>,
    both::<describe_cluster::DescribeClusterRequest>,
    both::<describe_configs::DescribeConfigsRequest>,
    both::<describe_delegation_token::DescribeDelegationTokenRequest>,
    both::<describe_groups::DescribeGroupsRequest>,
    both::<describe_history::DescribeHistoryRequest>,
    both::<describe_log_dirs::DescribeLogDirsRequest>,
    both::<describe_loss_notices::DescribeLossNoticesRequest>,
    both::<describe_metadata::DescribeMetadataRequest>,
    both::<describe_mirrors::DescribeMirrorsRequest>,
    both::<describe_producers::DescribeProducersRequest>,
    both::<describe_quorum::DescribeQuorumRequest>,
    both::<describe_replicas::DescribeReplicasRequest>,
    both::<describe_share_group_offsets::DescribeShareGroupOffsetsRequest>,
    both::<describe_topic_partitions::DescribeTopicPartitionsRequest>,
    both::<describe_transactions::DescribeTransactionsRequest>,
    both::<describe_user_scram_credentials::DescribeUserScramCredentialsRequest>,
    both::<discard_damage::DiscardDamageRequest>,
    both::<elect_leaders::ElectLeadersRequest>,
    both::<end_txn::EndTxnRequest>,
    both::<envelope::EnvelopeRequest>,
    both::<expire_delegation_token::ExpireDelegationTokenRequest>,
    both::<explain_authorization::ExplainAuthorizationRequest>,
    both::<fetch::FetchRequest>,
    both::<find_coordinator::FindCoordinatorRequest>,
    both::<get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest>,
    both::<heartbeat::HeartbeatRequest>,
    both::<incremental_alter_configs::IncrementalAlterConfigsRequest>,
    both::<init_producer_id::InitProducerIdRequest>,
    both::<initialize_share_group_state::InitializeShareGroupStateRequest>,
    both::<join_group::JoinGroupRequest>,
    both::<leave_group::LeaveGroupRequest>,
    both::<list_config_resources::ListConfigResourcesRequest>,
    both::<list_groups::ListGroupsRequest>,
    both::<list_offsets::ListOffsetsRequest>,
    both::<list_partition_reassignments::ListPartitionReassignmentsRequest>,
    both::<list_transactions::ListTransactionsRequest>,
    both::<manage_cut::ManageCutRequest>,
    both::<manage_mirror::ManageMirrorRequest>,
    both::<metadata::MetadataRequest>,
    both::<offset_commit::OffsetCommitRequest>,
    both::<offset_delete::OffsetDeleteRequest>,
    both::<offset_fetch::OffsetFetchRequest>,
    both::<offset_for_leader_epoch::OffsetForLeaderEpochRequest>,
    both::<produce::ProduceRequest>,
    both::<push_telemetry::PushTelemetryRequest>,
    both::<read_replica::ReadReplicaRequest>,
    both::<read_share_group_state::ReadShareGroupStateRequest>,
    both::<read_share_group_state_summary::ReadShareGroupStateSummaryRequest>,
    both::<remove_raft_voter::RemoveRaftVoterRequest>,
    both::<renew_delegation_token::RenewDelegationTokenRequest>,
    both::<report_disk_usage::ReportDiskUsageRequest>,
    both::<sasl_authenticate::SaslAuthenticateRequest>,
    both::<sasl_handshake::SaslHandshakeRequest>,
    both::<scrub_replica::ScrubReplicaRequest>,
    both::<share_acknowledge::ShareAcknowledgeRequest>,
    both::<share_fetch::ShareFetchRequest>,
    both::<share_group_describe::ShareGroupDescribeRequest>,
    both::<share_group_heartbeat::ShareGroupHeartbeatRequest>,
    both::<streams_group_describe::StreamsGroupDescribeRequest>,
    both::<streams_group_heartbeat::StreamsGroupHeartbeatRequest>,
    both::<streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest>,
    both::<sync_group::SyncGroupRequest>,
    both::<txn_offset_commit::TxnOffsetCommitRequest>,
    both::<unregister_broker::UnregisterBrokerRequest>,
    both::<unregister_controller::UnregisterControllerRequest>,
    both::<update_features::UpdateFeaturesRequest>,
    both::<update_mirror::UpdateMirrorRequest>,
    both::<report_manifests::ReportManifestsRequest>,
    both::<restore_users::RestoreUsersRequest>,
    both::<list_share_starts::ListShareStartsRequest>,
    both::<resume_dead_letters::ResumeDeadLettersRequest>,
    both::<call_registry::CallRegistryRequest>,
    both::<read_schemas::ReadSchemasRequest>,
    both::<manage_remote_logs::ManageRemoteLogsRequest>,
    both::<write_share_group_state::WriteShareGroupStateRequest>,
    both::<write_txn_markers::WriteTxnMarkersRequest>,
    both::<manage_restore::ManageRestoreRequest>,
    both::<manage_trash::ManageTrashRequest>,
    both::<record_txn_outcomes::RecordTxnOutcomesRequest>,
    both::<describe_trash::DescribeTrashRequest>,
    both::<purge_trash::PurgeTrashRequest>,
];

fuzz_target!(|bytes: &[u8]| {
    let Some((&kind, bytes)) = bytes.split_first() else { return };
    let decode = APIS.get(usize::from(kind)).copied().unwrap_or(header);
    decode(Bytes::copy_from_slice(bytes));
});

fn header(bytes: Bytes) {
    for flexible in [false, true] {
        let mut reader = Reader::new(bytes.clone());
        if let Ok(header) = RequestHeader::read(&mut reader) {
            let _ = header.finish(&mut reader, flexible);
        }
    }
}
