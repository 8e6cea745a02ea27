//! The list of all messages, each paired with its counterpart in the oracle, the `kafka-protocol`
//! crate.

use kafka_protocol::{messages as theirs, protocol as their};

use super::generate::Generate;
use crate::{ApiKey, DecodeError, Message, Reader, api::*};

/// A check to run on each message type.
pub(super) trait Visitor {
    fn visit<Ours, Theirs>(&mut self)
    where
        Ours: Message + Generate,
        Theirs: their::Message + their::Encodable + their::Decodable + std::fmt::Debug;
}

macro_rules! every_message {
    ($($file:ident: $request:ident, $response:ident;)*) => {
        /// Calls the visitor for every request and response type.
        pub(super) fn visit_every_message(visitor: &mut impl Visitor) {
            $(
                visitor.visit::<$file::$request, theirs::$request>();
                visitor.visit::<$file::$response, theirs::$response>();
            )*
        }

        const VISITED: &[(ApiKey, &str, &str)] = &[$(
            (
                <$file::$request as Message>::KEY,
                <$file::$request as Message>::NAME,
                <$file::$response as Message>::NAME,
            ),
        )*];
    };
}

every_message! {
    produce: ProduceRequest, ProduceResponse;
    fetch: FetchRequest, FetchResponse;
    list_offsets: ListOffsetsRequest, ListOffsetsResponse;
    metadata: MetadataRequest, MetadataResponse;
    offset_commit: OffsetCommitRequest, OffsetCommitResponse;
    offset_fetch: OffsetFetchRequest, OffsetFetchResponse;
    find_coordinator: FindCoordinatorRequest, FindCoordinatorResponse;
    join_group: JoinGroupRequest, JoinGroupResponse;
    heartbeat: HeartbeatRequest, HeartbeatResponse;
    leave_group: LeaveGroupRequest, LeaveGroupResponse;
    sync_group: SyncGroupRequest, SyncGroupResponse;
    describe_groups: DescribeGroupsRequest, DescribeGroupsResponse;
    list_groups: ListGroupsRequest, ListGroupsResponse;
    sasl_handshake: SaslHandshakeRequest, SaslHandshakeResponse;
    api_versions: ApiVersionsRequest, ApiVersionsResponse;
    create_topics: CreateTopicsRequest, CreateTopicsResponse;
    delete_topics: DeleteTopicsRequest, DeleteTopicsResponse;
    delete_records: DeleteRecordsRequest, DeleteRecordsResponse;
    init_producer_id: InitProducerIdRequest, InitProducerIdResponse;
    offset_for_leader_epoch: OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse;
    add_partitions_to_txn: AddPartitionsToTxnRequest, AddPartitionsToTxnResponse;
    add_offsets_to_txn: AddOffsetsToTxnRequest, AddOffsetsToTxnResponse;
    end_txn: EndTxnRequest, EndTxnResponse;
    write_txn_markers: WriteTxnMarkersRequest, WriteTxnMarkersResponse;
    txn_offset_commit: TxnOffsetCommitRequest, TxnOffsetCommitResponse;
    describe_acls: DescribeAclsRequest, DescribeAclsResponse;
    create_acls: CreateAclsRequest, CreateAclsResponse;
    delete_acls: DeleteAclsRequest, DeleteAclsResponse;
    describe_configs: DescribeConfigsRequest, DescribeConfigsResponse;
    alter_configs: AlterConfigsRequest, AlterConfigsResponse;
    alter_replica_log_dirs: AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse;
    describe_log_dirs: DescribeLogDirsRequest, DescribeLogDirsResponse;
    sasl_authenticate: SaslAuthenticateRequest, SaslAuthenticateResponse;
    create_partitions: CreatePartitionsRequest, CreatePartitionsResponse;
    create_delegation_token:
        CreateDelegationTokenRequest, CreateDelegationTokenResponse;
    renew_delegation_token:
        RenewDelegationTokenRequest, RenewDelegationTokenResponse;
    expire_delegation_token:
        ExpireDelegationTokenRequest, ExpireDelegationTokenResponse;
    describe_delegation_token:
        DescribeDelegationTokenRequest, DescribeDelegationTokenResponse;
    delete_groups: DeleteGroupsRequest, DeleteGroupsResponse;
    elect_leaders: ElectLeadersRequest, ElectLeadersResponse;
    incremental_alter_configs: IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse;
    alter_partition_reassignments:
        AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse;
    list_partition_reassignments:
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse;
    offset_delete: OffsetDeleteRequest, OffsetDeleteResponse;
    describe_client_quotas: DescribeClientQuotasRequest, DescribeClientQuotasResponse;
    alter_client_quotas: AlterClientQuotasRequest, AlterClientQuotasResponse;
    describe_user_scram_credentials:
        DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse;
    alter_user_scram_credentials:
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse;
    describe_quorum: DescribeQuorumRequest, DescribeQuorumResponse;
    alter_partition: AlterPartitionRequest, AlterPartitionResponse;
    update_features: UpdateFeaturesRequest, UpdateFeaturesResponse;
    envelope: EnvelopeRequest, EnvelopeResponse;
    describe_cluster: DescribeClusterRequest, DescribeClusterResponse;
    describe_producers: DescribeProducersRequest, DescribeProducersResponse;
    broker_registration: BrokerRegistrationRequest, BrokerRegistrationResponse;
    broker_heartbeat: BrokerHeartbeatRequest, BrokerHeartbeatResponse;
    unregister_broker: UnregisterBrokerRequest, UnregisterBrokerResponse;
    describe_transactions: DescribeTransactionsRequest, DescribeTransactionsResponse;
    list_transactions: ListTransactionsRequest, ListTransactionsResponse;
    allocate_producer_ids: AllocateProducerIdsRequest, AllocateProducerIdsResponse;
    consumer_group_heartbeat: ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse;
    consumer_group_describe: ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse;
    get_telemetry_subscriptions: GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse;
    push_telemetry: PushTelemetryRequest, PushTelemetryResponse;
    assign_replicas_to_dirs: AssignReplicasToDirsRequest, AssignReplicasToDirsResponse;
    list_config_resources: ListConfigResourcesRequest, ListConfigResourcesResponse;
    describe_topic_partitions: DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse;
    share_group_heartbeat:
        ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse;
    share_group_describe:
        ShareGroupDescribeRequest, ShareGroupDescribeResponse;
    share_fetch:
        ShareFetchRequest, ShareFetchResponse;
    share_acknowledge:
        ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    add_raft_voter: AddRaftVoterRequest, AddRaftVoterResponse;
    remove_raft_voter: RemoveRaftVoterRequest, RemoveRaftVoterResponse;
    initialize_share_group_state:
        InitializeShareGroupStateRequest, InitializeShareGroupStateResponse;
    read_share_group_state:
        ReadShareGroupStateRequest, ReadShareGroupStateResponse;
    write_share_group_state:
        WriteShareGroupStateRequest, WriteShareGroupStateResponse;
    delete_share_group_state:
        DeleteShareGroupStateRequest, DeleteShareGroupStateResponse;
    read_share_group_state_summary:
        ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse;
    describe_share_group_offsets:
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse;
    alter_share_group_offsets:
        AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse;
    delete_share_group_offsets:
        DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse;
}

#[test]
fn unsupported_version_is_rejected() {
    let frame = bytes::Bytes::from_static(&[0; 100]);
    for version in [i16::MIN, 0, 2, 14, i16::MAX] {
        let read = produce::ProduceRequest::read(&mut Reader::new(frame.clone()), version);
        assert_eq!(read, Err(DecodeError::UnsupportedVersion(version)));
    }
    assert_eq!(produce::ProduceRequest::ADVERTISED, 0..=13);
    assert_eq!(fetch::FetchRequest::ADVERTISED, fetch::FetchRequest::VERSIONS);
}

#[test]
fn list_covers_every_kafka_api_key() {
    let listed: Vec<_> = VISITED.iter().map(|(key, ..)| *key).collect();
    // The oracle predates these APIs, which Kafka's clients and tools check in xtask steps.
    let is_newer =
        |key: ApiKey| key == ApiKey::UnregisterController || key.name().starts_with("Streams");
    let has_oracle = |key: &ApiKey| !key.is_extension() && !is_newer(*key);
    let kafka_keys: Vec<_> = ApiKey::ALL.iter().copied().filter(has_oracle).collect();
    assert_eq!(listed, kafka_keys);
    for (key, request, response) in VISITED {
        assert_eq!(*request, format!("{}Request", key.name()));
        assert_eq!(*response, format!("{}Response", key.name()));
    }
}
