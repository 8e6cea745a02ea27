//! Every API at every advertised version returns a response that decodes exactly at that version.

use bytes::Bytes;
use controller::events::ClusterEventsRequest;
use protocol::{
    BrokerId, ErrorCode, Message, Offset, Request,
    api::{
        acknowledge_loss_notices::AcknowledgeLossNoticesRequest,
        add_raft_voter::AddRaftVoterRequest,
        alter_client_quotas::AlterClientQuotasRequest,
        alter_configs::AlterConfigsRequest,
        alter_partition_reassignments::AlterPartitionReassignmentsRequest,
        alter_replica_log_dirs::AlterReplicaLogDirsRequest,
        alter_share_group_offsets::AlterShareGroupOffsetsRequest,
        alter_user_scram_credentials::AlterUserScramCredentialsRequest,
        api_versions::ApiVersionsRequest,
        append_restored::AppendRestoredRequest,
        call_registry::CallRegistryRequest,
        consumer_group_describe::ConsumerGroupDescribeRequest,
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        copy_mirror_offsets::CopyMirrorOffsetsRequest,
        create_acls::CreateAclsRequest,
        create_delegation_token::CreateDelegationTokenRequest,
        create_partitions::CreatePartitionsRequest,
        create_topics::{CreatableTopic, CreateTopicsRequest},
        delete_acls::DeleteAclsRequest,
        delete_groups::DeleteGroupsRequest,
        delete_records::DeleteRecordsRequest,
        delete_share_group_offsets::DeleteShareGroupOffsetsRequest,
        delete_share_group_state::DeleteShareGroupStateRequest,
        delete_topics::DeleteTopicsRequest,
        describe_acls::DescribeAclsRequest,
        describe_balancer::DescribeBalancerRequest,
        describe_client_quotas::DescribeClientQuotasRequest,
        describe_cluster::{DescribeClusterRequest, ENDPOINT_BROKERS, ENDPOINT_CONTROLLERS},
        describe_configs::DescribeConfigsRequest,
        describe_delegation_token::DescribeDelegationTokenRequest,
        describe_groups::DescribeGroupsRequest,
        describe_history::DescribeHistoryRequest,
        describe_log_dirs::DescribeLogDirsRequest,
        describe_loss_notices::DescribeLossNoticesRequest,
        describe_metadata::DescribeMetadataRequest,
        describe_mirrors::DescribeMirrorsRequest,
        describe_quorum::DescribeQuorumRequest,
        describe_replicas::DescribeReplicasRequest,
        describe_share_group_offsets::DescribeShareGroupOffsetsRequest,
        describe_topic_partitions::DescribeTopicPartitionsRequest,
        describe_trash::DescribeTrashRequest,
        describe_upgrade::DescribeUpgradeRequest,
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest,
        discard_damage::DiscardDamageRequest,
        elect_leaders::ElectLeadersRequest,
        expire_delegation_token::ExpireDelegationTokenRequest,
        explain_authorization::ExplainAuthorizationRequest,
        fetch::FetchRequest,
        find_coordinator::{FindCoordinatorRequest, KEY_GROUP, KEY_TRANSACTION},
        heartbeat::HeartbeatRequest,
        incremental_alter_configs::IncrementalAlterConfigsRequest,
        init_producer_id::InitProducerIdRequest,
        initialize_share_group_state::InitializeShareGroupStateRequest,
        join_group::JoinGroupRequest,
        leave_group::LeaveGroupRequest,
        list_groups::ListGroupsRequest,
        list_offsets::ListOffsetsRequest,
        list_partition_reassignments::ListPartitionReassignmentsRequest,
        list_share_starts::ListShareStartsRequest,
        manage_cut::ManageCutRequest,
        manage_mirror::ManageMirrorRequest,
        manage_remote_logs::ManageRemoteLogsRequest,
        manage_restore::ManageRestoreRequest,
        manage_trash::ManageTrashRequest,
        metadata::MetadataRequest,
        offset_commit::OffsetCommitRequest,
        offset_delete::OffsetDeleteRequest,
        offset_fetch::OffsetFetchRequest,
        offset_for_leader_epoch::OffsetForLeaderEpochRequest,
        produce::ProduceRequest,
        purge_trash::PurgeTrashRequest,
        read_replica::ReadReplicaRequest,
        read_schemas::ReadSchemasRequest,
        read_share_group_state::ReadShareGroupStateRequest,
        read_share_group_state_summary::ReadShareGroupStateSummaryRequest,
        remove_raft_voter::RemoveRaftVoterRequest,
        renew_delegation_token::RenewDelegationTokenRequest,
        restore_users::RestoreUsersRequest,
        resume_dead_letters::ResumeDeadLettersRequest,
        scrub_replica::ScrubReplicaRequest,
        share_acknowledge::ShareAcknowledgeRequest,
        share_fetch::ShareFetchRequest,
        share_group_describe::ShareGroupDescribeRequest,
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        streams_group_describe::StreamsGroupDescribeRequest,
        streams_group_heartbeat::StreamsGroupHeartbeatRequest,
        streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest,
        sync_group::SyncGroupRequest,
        unregister_broker::UnregisterBrokerRequest,
        unregister_controller::UnregisterControllerRequest,
        update_features::UpdateFeaturesRequest,
        write_share_group_state::WriteShareGroupStateRequest,
    },
};

use crate::{
    client::{Client, FIRST_EPOCH},
    node::TestNode,
    records::{batch, values},
};

/// The (API key, minimum, maximum) versions that Apache Kafka 4.2 advertises for the APIs served
/// here, and 4.4 for the transaction APIs.
const KAFKA_RANGES: &[(i16, i16, i16)] = &[
    (0, 0, 13),
    (1, 4, 18),
    (2, 1, 11),
    (3, 0, 13),
    (8, 2, 10),
    (9, 1, 10),
    (10, 0, 6),
    (11, 0, 9),
    (12, 0, 4),
    (13, 0, 5),
    (14, 0, 5),
    (15, 0, 6),
    (16, 0, 5),
    (17, 0, 1),
    (18, 0, 5),
    (19, 2, 7),
    (20, 1, 6),
    (21, 0, 2),
    (22, 0, 5),
    (23, 2, 4),
    (24, 0, 5),
    (25, 0, 4),
    (26, 0, 5),
    (27, 1, 2),
    (28, 0, 6),
    (29, 1, 3),
    (30, 1, 3),
    (31, 1, 3),
    (32, 1, 4),
    (33, 0, 2),
    (34, 1, 2),
    (35, 1, 5),
    (36, 0, 2),
    (37, 0, 3),
    (38, 1, 3),
    (39, 1, 2),
    (40, 1, 2),
    (41, 1, 3),
    (42, 0, 3),
    (43, 0, 2),
    (44, 0, 1),
    (45, 0, 1),
    (46, 0, 0),
    (47, 0, 0),
    (48, 0, 1),
    (49, 0, 1),
    (50, 0, 0),
    (51, 0, 0),
    (55, 0, 2),
    (57, 0, 2),
    (60, 0, 2),
    (61, 0, 0),
    (64, 0, 0),
    (65, 0, 0),
    (66, 0, 2),
    (68, 0, 1),
    (69, 0, 1),
    (74, 0, 1),
    (75, 0, 0),
    (76, 1, 1),
    (77, 1, 1),
    (78, 1, 2),
    (79, 1, 2),
    (80, 0, 1),
    (81, 0, 0),
    (83, 0, 0),
    (84, 0, 0),
    (85, 0, 1),
    (86, 0, 0),
    (87, 0, 1),
    (88, 0, 1),
    (89, 0, 1),
    (90, 0, 1),
    (91, 0, 0),
    (92, 0, 0),
    (93, 0, 0),
    (94, 0, 0),
];

fn api_versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "it".to_owned(),
        client_software_version: "1".to_owned(),
        ..ApiVersionsRequest::default()
    }
}

#[tokio::test]
async fn kafkas_ranges_are_advertised_at_every_version() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    for version in 0..=5 {
        let response = client.call(version, &api_versions_request()).await;
        assert_eq!(response.error_code, ErrorCode::None);
        let ranges = response.api_keys.iter();
        let ranges: Vec<_> = ranges.map(|a| (a.api_key, a.min_version, a.max_version)).collect();
        // Ottla's own APIs follow Kafka's ranges.
        assert_eq!(
            ranges,
            [
                KAFKA_RANGES,
                &[
                    (10_005, 0, 0),
                    (10_006, 0, 0),
                    (10_007, 0, 0),
                    (10_011, 0, 0),
                    (10_012, 0, 0),
                    (10_013, 0, 0),
                    (10_016, 0, 0),
                    (10_020, 0, 0),
                    (10_030, 0, 0),
                    (10_040, 0, 0),
                    (10_041, 0, 0),
                    (10_042, 0, 0),
                    (10_060, 0, 0),
                    (10_061, 0, 0),
                    (10_063, 0, 0),
                    (10_064, 0, 0),
                    (10_066, 0, 0),
                    (10_067, 0, 0),
                    (10_068, 0, 0),
                    (10_069, 0, 0),
                    (10_070, 0, 0),
                    (10_100, 0, 0),
                    (10_102, 0, 0),
                    (10_103, 0, 0),
                    (10_110, 0, 0),
                    (10_111, 0, 0),
                    (10_112, 0, 0),
                    (10_113, 0, 0),
                    (10_120, 0, 0),
                    (10_121, 0, 0),
                    (10_130, 0, 0)
                ]
            ]
            .concat()
        );
        let has_features = !response.finalized_features.is_empty();
        assert_eq!(has_features, version >= 3);
        // KAFKA-17011: an ApiVersions v3 client cannot read a minimum feature version of 0.
        let lowest = response.supported_features.iter().map(|feature| feature.min_version);
        assert!(version >= 4 || lowest.min() != Some(0));
        assert_eq!(response.throttle_time_ms, 0);
    }
}

async fn call_at_every_version<R: Request>(client: &mut Client, request: R) {
    for version in R::VERSIONS {
        client.call(version, &request).await;
    }
}

#[tokio::test]
async fn minimal_request_gets_a_response_at_every_version() {
    let node = TestNode::start(&[]).await;
    let mut c = node.connect().await;
    call_at_every_version(&mut c, api_versions_request()).await;
    call_at_every_version(&mut c, MetadataRequest::default()).await;
    call_at_every_version(&mut c, ProduceRequest { acks: 1, ..Default::default() }).await;
    call_at_every_version(&mut c, FetchRequest::default()).await;
    call_at_every_version(&mut c, ListOffsetsRequest::default()).await;
    call_at_every_version(&mut c, OffsetForLeaderEpochRequest::default()).await;
    call_at_every_version(&mut c, InitProducerIdRequest::default()).await;
    call_at_every_version(&mut c, CreateTopicsRequest::default()).await;
    call_at_every_version(&mut c, CreatePartitionsRequest::default()).await;
    call_at_every_version(&mut c, DeleteTopicsRequest::default()).await;
    call_at_every_version(&mut c, DeleteRecordsRequest::default()).await;
    call_at_every_version(&mut c, DescribeConfigsRequest::default()).await;
    call_at_every_version(&mut c, AlterReplicaLogDirsRequest::default()).await;
    call_at_every_version(&mut c, DescribeLogDirsRequest::default()).await;
    call_at_every_version(&mut c, AlterConfigsRequest::default()).await;
    call_at_every_version(&mut c, IncrementalAlterConfigsRequest::default()).await;
    call_at_every_version(&mut c, DescribeClusterRequest::default()).await;
    call_at_every_version(&mut c, ElectLeadersRequest::default()).await;
    call_at_every_version(&mut c, AlterPartitionReassignmentsRequest::default()).await;
    call_at_every_version(&mut c, ListPartitionReassignmentsRequest::default()).await;
    call_at_every_version(&mut c, DescribeQuorumRequest::default()).await;
    call_at_every_version(&mut c, UpdateFeaturesRequest::default()).await;
    let unknown_broker = UnregisterBrokerRequest { broker_id: BrokerId(77) };
    call_at_every_version(&mut c, unknown_broker).await;
    call_at_every_version(&mut c, AddRaftVoterRequest::default()).await;
    call_at_every_version(&mut c, RemoveRaftVoterRequest::default()).await;
    call_at_every_version(&mut c, UnregisterControllerRequest::default()).await;
    call_at_every_version(&mut c, FindCoordinatorRequest::default()).await;
    call_at_every_version(&mut c, JoinGroupRequest::default()).await;
    call_at_every_version(&mut c, SyncGroupRequest::default()).await;
    call_at_every_version(&mut c, HeartbeatRequest::default()).await;
    call_at_every_version(&mut c, LeaveGroupRequest::default()).await;
    call_at_every_version(&mut c, OffsetCommitRequest::default()).await;
    call_at_every_version(&mut c, OffsetFetchRequest::default()).await;
    call_at_every_version(&mut c, OffsetDeleteRequest::default()).await;
    call_at_every_version(&mut c, DescribeClientQuotasRequest::default()).await;
    call_at_every_version(&mut c, AlterClientQuotasRequest::default()).await;
    call_at_every_version(&mut c, DescribeGroupsRequest::default()).await;
    call_at_every_version(&mut c, ListGroupsRequest::default()).await;
    call_at_every_version(&mut c, DeleteGroupsRequest::default()).await;
    call_at_every_version(&mut c, ConsumerGroupHeartbeatRequest::default()).await;
    call_at_every_version(&mut c, ConsumerGroupDescribeRequest::default()).await;
    call_at_every_version(&mut c, ShareGroupHeartbeatRequest::default()).await;
    call_at_every_version(&mut c, ShareGroupDescribeRequest::default()).await;
    call_at_every_version(&mut c, ShareFetchRequest::default()).await;
    call_at_every_version(&mut c, ShareAcknowledgeRequest::default()).await;
    call_at_every_version(&mut c, DescribeShareGroupOffsetsRequest::default()).await;
    call_at_every_version(&mut c, AlterShareGroupOffsetsRequest::default()).await;
    call_at_every_version(&mut c, DeleteShareGroupOffsetsRequest::default()).await;
    call_at_every_version(&mut c, StreamsGroupHeartbeatRequest::default()).await;
    call_at_every_version(&mut c, StreamsGroupDescribeRequest::default()).await;
    call_at_every_version(&mut c, StreamsGroupTopologyDescriptionUpdateRequest::default()).await;
    call_at_every_version(&mut c, InitializeShareGroupStateRequest::default()).await;
    call_at_every_version(&mut c, ReadShareGroupStateRequest::default()).await;
    call_at_every_version(&mut c, WriteShareGroupStateRequest::default()).await;
    call_at_every_version(&mut c, DeleteShareGroupStateRequest::default()).await;
    call_at_every_version(&mut c, ReadShareGroupStateSummaryRequest::default()).await;
    call_at_every_version(&mut c, DescribeAclsRequest::default()).await;
    call_at_every_version(&mut c, CreateAclsRequest::default()).await;
    call_at_every_version(&mut c, DeleteAclsRequest::default()).await;
    call_at_every_version(&mut c, ExplainAuthorizationRequest::default()).await;
    call_at_every_version(&mut c, ClusterEventsRequest::default()).await;
    call_at_every_version(&mut c, DescribeTopicPartitionsRequest::default()).await;
    call_at_every_version(&mut c, DescribeMetadataRequest::default()).await;
    call_at_every_version(&mut c, DescribeReplicasRequest::default()).await;
    call_at_every_version(&mut c, ReadReplicaRequest::default()).await;
    call_at_every_version(&mut c, ScrubReplicaRequest::default()).await;
    call_at_every_version(&mut c, DiscardDamageRequest::default()).await;
    call_at_every_version(
        &mut c,
        controller::disaster_recovery::generation::QuorumGenerationRequest::default(),
    )
    .await;
    call_at_every_version(
        &mut c,
        controller::disaster_recovery::backup::MetadataBackupRequest::default(),
    )
    .await;
    call_at_every_version(
        &mut c,
        controller::disaster_recovery::generation::ManageRecoveryRequest::default(),
    )
    .await;
    call_at_every_version(
        &mut c,
        controller::failure_detection::probe_broker::ProbeBrokerRequest::default(),
    )
    .await;
    call_at_every_version(&mut c, AlterUserScramCredentialsRequest::default()).await;
    call_at_every_version(&mut c, DescribeUserScramCredentialsRequest::default()).await;
    call_at_every_version(&mut c, CreateDelegationTokenRequest::default()).await;
    call_at_every_version(&mut c, RenewDelegationTokenRequest::default()).await;
    call_at_every_version(&mut c, ExpireDelegationTokenRequest::default()).await;
    call_at_every_version(&mut c, DescribeDelegationTokenRequest::default()).await;
    call_at_every_version(&mut c, DescribeBalancerRequest::default()).await;
    call_at_every_version(&mut c, DescribeUpgradeRequest::default()).await;
    call_at_every_version(&mut c, ManageMirrorRequest::default()).await;
    call_at_every_version(&mut c, ManageRemoteLogsRequest::default()).await;
    call_at_every_version(&mut c, ManageTrashRequest::default()).await;
    call_at_every_version(&mut c, DescribeTrashRequest::default()).await;
    call_at_every_version(&mut c, PurgeTrashRequest::default()).await;
    call_at_every_version(&mut c, DescribeMirrorsRequest::default()).await;
    call_at_every_version(&mut c, CopyMirrorOffsetsRequest::default()).await;
    call_at_every_version(&mut c, ResumeDeadLettersRequest::default()).await;
    call_at_every_version(&mut c, ListShareStartsRequest::default()).await;
    call_at_every_version(&mut c, CallRegistryRequest::default()).await;
    call_at_every_version(&mut c, ReadSchemasRequest::default()).await;
    call_at_every_version(&mut c, DescribeHistoryRequest::default()).await;
    call_at_every_version(&mut c, ManageCutRequest::default()).await;
    call_at_every_version(&mut c, ManageRestoreRequest::default()).await;
    call_at_every_version(&mut c, AppendRestoredRequest::default()).await;
    call_at_every_version(&mut c, RestoreUsersRequest::default()).await;
    call_at_every_version(&mut c, DescribeLossNoticesRequest::default()).await;
    call_at_every_version(&mut c, AcknowledgeLossNoticesRequest::default()).await;
}

#[tokio::test]
async fn produce_and_fetch_agree_at_all_pairs_of_versions() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    let mut expected = Vec::new();
    for version in 3..=13 {
        let value = format!("produced at {version}");
        let acks = if version % 2 == 0 { 1 } else { -1 };
        let response = client.produce_at(version, acks, &topic, batch(&[&value])).await;
        assert_eq!(response.error_code, ErrorCode::None, "{:?}", response.error_message);
        assert_eq!(response.base_offset, Offset(i64::from(version) - 3));
        assert_eq!(response.log_append_time_ms.0, -1);
        assert_eq!(response.log_start_offset, Offset(if version >= 5 { 0 } else { -1 }));
        expected.push((response.base_offset, value));
    }
    for version in 4..=18 {
        let data = client.fetch_at(version, &topic, 0).await;
        assert_eq!(data.error_code, ErrorCode::None);
        assert_eq!(values(data.records.as_ref()), expected, "fetched at {version}");
        assert_eq!(data.high_watermark, Offset(11));
        assert_eq!(data.last_stable_offset, Offset(11));
        assert_eq!(data.log_start_offset, Offset(if version >= 5 { 0 } else { -1 }));
        assert_eq!(data.preferred_read_replica.0, -1);
    }
}

#[tokio::test]
async fn topic_is_created_and_deleted_at_every_version() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    for version in CreateTopicsRequest::VERSIONS {
        let name = format!("created-at-{version}");
        let defaults = if version >= 4 { -1 } else { 1 };
        let topic = CreatableTopic {
            name: name.as_str().into(),
            num_partitions: i32::from(defaults),
            replication_factor: defaults,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let created = client.call(version, &request).await.topics.remove(0);
        assert_eq!(created.error_code, ErrorCode::None, "{:?}", created.error_message);
        assert_eq!(created.topic_id == protocol::Uuid::ZERO, version < 7);
        if version >= 5 {
            assert_eq!((created.num_partitions, created.replication_factor), (1, 1));
            let configs = created.configs.unwrap();
            assert!(configs.iter().any(|config| config.name == "retention.ms"));
        }
    }
    for version in DeleteTopicsRequest::VERSIONS {
        let name: protocol::TopicName = format!("created-at-{}", version.max(2)).as_str().into();
        let state = protocol::api::delete_topics::DeleteTopicState {
            name: Some(name.clone()),
            ..Default::default()
        };
        let request = DeleteTopicsRequest {
            topics: vec![state],
            topic_names: vec![name],
            ..Default::default()
        };
        let responses = client.call(version, &request).await.responses;
        let [deleted] = <[_; 1]>::try_from(responses).expect("expected one result for one topic");
        let expected = match version {
            // The version 1 request has already deleted this topic.
            2 => ErrorCode::UnknownTopicOrPartition,
            _ => ErrorCode::None,
        };
        assert_eq!(deleted.error_code, expected, "deleted at {version}");
    }
}

#[tokio::test]
async fn init_producer_id_returns_a_new_id_at_every_version() {
    let node = TestNode::start(&[]).await;
    let (mut client, mut other) = (node.connect().await, node.connect().await);
    let mut ids = Vec::new();
    for version in InitProducerIdRequest::VERSIONS {
        for client in [&mut client, &mut other] {
            let response = client.call(version, &InitProducerIdRequest::default()).await;
            assert_eq!((response.error_code, response.producer_epoch.0), (ErrorCode::None, 0));
            ids.push(response.producer_id);
        }
    }
    let node = node.restart().await;
    ids.push(node.connect().await.producer_id().await);
    let count = ids.len();
    ids.sort();
    ids.dedup();
    assert_eq!(ids.len(), count, "a producer id was issued twice");
}

#[tokio::test]
async fn find_coordinator_serves_groups_and_transactions() {
    let settings = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    let node = TestNode::start(&settings).await;
    let mut client = node.connect().await;
    let (found, none) = (ErrorCode::None, ErrorCode::InvalidRequest);
    for (key_type, expected) in [(KEY_GROUP, found), (KEY_TRANSACTION, found), (9, none)] {
        for version in FindCoordinatorRequest::VERSIONS {
            let request = FindCoordinatorRequest {
                key: "one".to_owned(),
                key_type,
                coordinator_keys: vec!["one".to_owned(), "two".to_owned()],
            };
            let response = client.call(version, &request).await;
            // Version 0 has no key type, so it always looks up a group.
            let expected = if version == 0 { found } else { expected };
            let node_id = if expected == found { 1 } else { -1 };
            if version < 4 {
                assert_eq!((response.error_code, response.node_id.0), (expected, node_id));
                continue;
            }
            let keys: Vec<_> = response.coordinators.iter().map(|c| c.key.as_str()).collect();
            assert_eq!(keys, ["one", "two"]);
            for coordinator in response.coordinators {
                assert_eq!((coordinator.error_code, coordinator.node_id.0), (expected, node_id));
            }
        }
    }
}

#[tokio::test]
async fn describe_cluster_at_every_version_and_endpoint_type() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    for version in DescribeClusterRequest::VERSIONS {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: version == 1,
            endpoint_type: ENDPOINT_BROKERS,
            include_fenced_brokers: true,
            ..DescribeClusterRequest::default()
        };
        let response = client.call(version, &request).await;
        assert_eq!(response.error_code, ErrorCode::None);
        assert_eq!(response.cluster_id, node.node().cluster_id());
        assert_eq!(response.brokers.len(), 1);
        assert_eq!(response.brokers[0].port, i32::from(node.host().broker_port()));
        assert_eq!(response.controller_id, response.brokers[0].broker_id);
        assert_eq!(response.cluster_authorized_operations == i32::MIN, version != 1);
    }
    let controllers =
        DescribeClusterRequest { endpoint_type: ENDPOINT_CONTROLLERS, ..Default::default() };
    let response = client.call(2, &controllers).await;
    assert_eq!(response.error_code, ErrorCode::MismatchedEndpointType);
    let neither = DescribeClusterRequest { endpoint_type: 9, ..Default::default() };
    let response = client.call(2, &neither).await;
    assert_eq!(response.error_code, ErrorCode::UnsupportedEndpointType);

    let mut client = Client::connect(node.host().controller_port()).await;
    let response = client.call(2, &controllers).await;
    assert_eq!(response.error_code, ErrorCode::None);
    assert_eq!(response.brokers.len(), 1);
    assert_eq!(response.brokers[0].port, i32::from(node.host().controller_port()));
}

#[tokio::test]
async fn offset_for_leader_epoch_at_every_version() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let topic = client.create_topic("t", 1, &[]).await;
    client.append(&topic, batch(&["a", "b", "c"])).await;
    let first = FIRST_EPOCH.0;
    let end = |epoch, offset| (ErrorCode::None, protocol::LeaderEpoch(epoch), Offset(offset));
    let node = {
        for version in 2..=4 {
            let found = crate::bad_requests::offset_for_leader_epoch(
                &mut client,
                version,
                &topic,
                -1,
                first,
            );
            assert_eq!(found.await, end(first, 3));
        }
        node.restart().await
    };
    let mut client = node.connect().await;
    client.append(&topic, batch(&["d"])).await;
    let newest = client.list_offset(11, &topic, protocol::api::list_offsets::LATEST).await;
    let newest = newest.leader_epoch.0;
    for version in 2..=4 {
        let mut end_of = async |epoch| {
            crate::bad_requests::offset_for_leader_epoch(
                &mut client,
                version,
                &topic,
                newest,
                epoch,
            )
            .await
        };
        assert_eq!(end_of(first).await, end(first, 3), "an epoch ends where the next one starts");
        assert_eq!(end_of(newest).await, end(newest, 4));
        assert_eq!(end_of(newest + 5).await.2, Offset(-1), "a future epoch has no end offset");
    }
}

#[tokio::test]
async fn trailing_bytes_in_a_frame_are_ignored() {
    let node = TestNode::start(&[]).await;
    let mut client = node.connect().await;
    let id = protocol::CorrelationId(9);
    let request = crate::client::encode(13, id, &MetadataRequest::default());
    let content = Bytes::from([&request[..], b"more"].concat());
    client.send_frame(&content).await;
    client.receive::<MetadataRequest>(13, id).await;
}
