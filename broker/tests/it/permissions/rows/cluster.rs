//! The rows of the APIs for logins, security and the cluster's administration.

use bytes::Bytes;
use protocol::{
    BrokerId, Secret,
    acl::{
        AclFilter,
        Operation::{
            Alter, AlterConfigs, ClusterAction, CreateTokens, Describe, DescribeConfigs,
            DescribeTokens, Read,
        },
        ResourceType::{Cluster, DelegationToken, Topic, User},
    },
    api,
};

use crate::{
    permissions::{
        requests::FIRST,
        row::{Listener, Row, row},
        support::{all_acls, on_topic},
        world::{TOKEN_OWNER, TOPIC, World, token_for_owner},
    },
    security_fixture::password_of,
};

const OWN_TOKEN: &str = "as the token's owner or renewer";

pub(super) fn api_versions() -> Vec<Row> {
    use api::api_versions::ApiVersionsRequest;
    let (client_software_name, client_software_version) = ("it".to_owned(), "1".to_owned());
    vec![
        row("", new!(ApiVersionsRequest { client_software_name, client_software_version }))
            .before_login(),
    ]
}

pub(super) fn sasl_handshake() -> Vec<Row> {
    vec![
        row("", api::sasl_handshake::SaslHandshakeRequest { mechanism: "PLAIN".to_owned() })
            .before_login(),
    ]
}

pub(super) fn sasl_authenticate() -> Vec<Row> {
    let auth_bytes = Secret::new(Bytes::from(format!("\0alice\0{}", password_of("alice"))));
    vec![row("", api::sasl_authenticate::SaslAuthenticateRequest { auth_bytes }).before_login()]
}

pub(super) fn describe_acls() -> Vec<Row> {
    vec![row("", all_acls()).needs(Describe, Cluster)]
}

pub(super) fn create_acls() -> Vec<Row> {
    let creations = vec![on_topic("bob", Read, "other").into()];
    vec![row("", api::create_acls::CreateAclsRequest { creations }).needs(Alter, Cluster)]
}

pub(super) fn delete_acls() -> Vec<Row> {
    let filters = vec![AclFilter::from(on_topic("bob", Read, "other")).into()];
    vec![row("", api::delete_acls::DeleteAclsRequest { filters }).needs(Alter, Cluster)]
}

pub(super) fn explain_authorization() -> Vec<Row> {
    use api::explain_authorization::ExplainAuthorizationRequest;
    let about = |principal: &str| {
        new!(ExplainAuthorizationRequest {
            principal: principal.to_owned(),
            operation: Read.code(),
            resource_type: Topic.code(),
            resource_name: "other".to_owned()
        })
    };
    vec![
        row("about oneself", about("")),
        row("about another principal", about("User:bob")).needs(Describe, Cluster),
    ]
}

pub(super) fn alter_replica_log_dirs(world: &World) -> Vec<Row> {
    use api::alter_replica_log_dirs::{
        AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
    };
    let topics =
        vec![AlterReplicaLogDirTopic { name: world.topic.name.clone(), partitions: vec![FIRST] }];
    let dirs = vec![AlterReplicaLogDir { path: "/no/such/directory".to_owned(), topics }];
    vec![row("", AlterReplicaLogDirsRequest { dirs }).needs(Alter, Cluster).may_fail()]
}

pub(super) fn describe_log_dirs() -> Vec<Row> {
    let request = api::describe_log_dirs::DescribeLogDirsRequest::default;
    vec![
        row("up to version 2", request()).lists(TOPIC, Describe, Cluster).up_to(2),
        row("from version 3", request()).needs(Describe, Cluster).since(3),
    ]
}

pub(super) fn create_delegation_token() -> Vec<Row> {
    use api::create_delegation_token::CreateDelegationTokenRequest;
    vec![
        row("for oneself", new!(CreateDelegationTokenRequest { max_lifetime_ms: -1 })),
        row("for another owner", token_for_owner()).needs(CreateTokens, User).since(3),
    ]
}

pub(super) fn renew_delegation_token() -> Vec<Row> {
    let request = api::renew_delegation_token::RenewDelegationTokenRequest::default();
    vec![row(OWN_TOKEN, request).may_fail()]
}

pub(super) fn expire_delegation_token() -> Vec<Row> {
    let request = api::expire_delegation_token::ExpireDelegationTokenRequest::default();
    vec![row(OWN_TOKEN, request).may_fail()]
}

pub(super) fn describe_delegation_token() -> Vec<Row> {
    let request = api::describe_delegation_token::DescribeDelegationTokenRequest::default;
    let listing = |with, on| row("the tokens of others", request()).lists(TOKEN_OWNER, with, on);
    vec![listing(DescribeTokens, User), listing(Describe, DelegationToken)]
}

pub(super) fn elect_leaders(world: &World) -> Vec<Row> {
    use api::elect_leaders::{ElectLeadersRequest, ElectLeadersTopic};
    let topics =
        vec![ElectLeadersTopic { topic: world.topic.name.clone(), partitions: vec![FIRST] }];
    vec![
        row("", new!(ElectLeadersRequest { topic_partitions: Some(topics) }))
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

pub(super) fn alter_partition_reassignments(world: &World) -> Vec<Row> {
    use api::alter_partition_reassignments::{
        AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
    };
    let partitions = vec![ReassignablePartition { partition_index: FIRST, replicas: None }];
    let topics = vec![ReassignableTopic { name: world.topic.name.clone(), partitions }];
    vec![
        row("", new!(AlterPartitionReassignmentsRequest { topics }))
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

pub(super) fn list_partition_reassignments() -> Vec<Row> {
    let request = api::list_partition_reassignments::ListPartitionReassignmentsRequest::default();
    vec![row("", request).needs(Describe, Cluster)]
}

pub(super) fn describe_client_quotas() -> Vec<Row> {
    let request = api::describe_client_quotas::DescribeClientQuotasRequest::default();
    vec![row("", request).needs(DescribeConfigs, Cluster)]
}

pub(super) fn alter_client_quotas() -> Vec<Row> {
    use api::{
        alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData},
        describe_client_quotas::EntityData,
    };
    let entity =
        vec![EntityData { entity_type: "user".to_owned(), entity_name: Some("bob".to_owned()) }];
    let ops = vec![OpData { key: "producer_byte_rate".to_owned(), value: 1e9, remove: false }];
    let request = new!(AlterClientQuotasRequest { entries: vec![EntryData { entity, ops }] });
    vec![row("", request).needs(AlterConfigs, Cluster)]
}

pub(super) fn describe_user_scram_credentials() -> Vec<Row> {
    use api::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
    let all = |users| {
        row("", new!(DescribeUserScramCredentialsRequest { users })).needs(Describe, Cluster)
    };
    // Kafka 4.4 fails to build its refusal of a null list, and never responds.
    vec![all(Some(Vec::new())), all(None).unlike_kafka()]
}

pub(super) fn alter_user_scram_credentials() -> Vec<Row> {
    use api::alter_user_scram_credentials::{
        AlterUserScramCredentialsRequest, ScramCredentialDeletion,
    };
    let deletions = vec![ScramCredentialDeletion { name: "bob".to_owned(), mechanism: 1 }];
    vec![
        row("", new!(AlterUserScramCredentialsRequest { deletions }))
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

pub(super) fn describe_quorum() -> Vec<Row> {
    use api::describe_quorum::{
        DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic, METADATA_TOPIC,
    };
    let partitions = vec![DescribeQuorumPartition { partition_index: FIRST }];
    let topics = vec![DescribeQuorumTopic { topic_name: METADATA_TOPIC.into(), partitions }];
    vec![row("", DescribeQuorumRequest { topics }).needs(Describe, Cluster)]
}

pub(super) fn update_features() -> Vec<Row> {
    use api::update_features::{FeatureUpdate, UpdateFeaturesRequest};
    // A level of Kafka's, which Ottla explains, but only to an authorized client.
    let update =
        new!(FeatureUpdate { feature: "metadata.version".to_owned(), max_version_level: 999 });
    vec![
        row("", new!(UpdateFeaturesRequest { feature_updates: vec![update] }))
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

pub(super) fn describe_cluster() -> Vec<Row> {
    use api::describe_cluster::{DescribeClusterRequest, ENDPOINT_CONTROLLERS};
    let controllers = |right| {
        let request = new!(DescribeClusterRequest { endpoint_type: ENDPOINT_CONTROLLERS });
        row("on a controller listener", request)
            .needs(right, Cluster)
            .on(Listener::Controller)
            .since(1)
    };
    vec![
        row("on a broker listener", DescribeClusterRequest::default()).on(Listener::Broker),
        controllers(Alter),
        controllers(ClusterAction).unlike_kafka(),
    ]
}

pub(super) fn unregister_broker() -> Vec<Row> {
    let request = api::unregister_broker::UnregisterBrokerRequest { broker_id: BrokerId(77) };
    vec![row("", request).needs(Alter, Cluster).may_fail()]
}

pub(super) fn get_telemetry_subscriptions() -> Vec<Row> {
    let request = api::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest::default();
    vec![row("", request)]
}

pub(super) fn push_telemetry() -> Vec<Row> {
    let request = api::push_telemetry::PushTelemetryRequest::default();
    vec![row("", request).may_fail()]
}

pub(super) fn list_config_resources() -> Vec<Row> {
    let request = api::list_config_resources::ListConfigResourcesRequest::default();
    vec![row("", request).needs(DescribeConfigs, Cluster)]
}

pub(super) fn add_raft_voter() -> Vec<Row> {
    let request = api::add_raft_voter::AddRaftVoterRequest::default();
    vec![row("", request).needs(Alter, Cluster).may_fail()]
}

pub(super) fn remove_raft_voter() -> Vec<Row> {
    let request = api::remove_raft_voter::RemoveRaftVoterRequest::default();
    vec![row("", request).needs(Alter, Cluster).may_fail()]
}

pub(super) fn unregister_controller() -> Vec<Row> {
    let request = api::unregister_controller::UnregisterControllerRequest::default();
    vec![row("", request).needs(Alter, Cluster).may_fail()]
}

pub(super) fn cluster_events() -> Vec<Row> {
    vec![row("", controller::events::ClusterEventsRequest::default()).needs(Describe, Cluster)]
}

pub(super) fn manage_recovery() -> Vec<Row> {
    use controller::disaster_recovery::generation::ManageRecoveryRequest;
    vec![
        row("without an action", ManageRecoveryRequest::default()).needs(Describe, Cluster),
        row("with an action", new!(ManageRecoveryRequest { finish: true }))
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

pub(super) fn scrub_replica() -> Vec<Row> {
    vec![
        row("", api::scrub_replica::ScrubReplicaRequest::default())
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

pub(super) fn discard_damage() -> Vec<Row> {
    vec![
        row("", api::discard_damage::DiscardDamageRequest::default())
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

/// The table's cluster has no notice. The test of the console's action checks the hidden topics.
pub(super) fn describe_loss_notices() -> Vec<Row> {
    vec![row("", api::describe_loss_notices::DescribeLossNoticesRequest::default())]
}

pub(super) fn acknowledge_loss_notices() -> Vec<Row> {
    let request = api::acknowledge_loss_notices::AcknowledgeLossNoticesRequest::default();
    vec![row("", request).needs(Alter, Cluster)]
}

pub(super) fn describe_balancer() -> Vec<Row> {
    let request = api::describe_balancer::DescribeBalancerRequest::default();
    vec![row("", request).needs(Describe, Cluster)]
}

pub(super) fn describe_upgrade() -> Vec<Row> {
    let request = api::describe_upgrade::DescribeUpgradeRequest::default();
    vec![row("", request).needs(Describe, Cluster)]
}

pub(super) fn manage_mirror() -> Vec<Row> {
    use api::manage_mirror::{CREATE, ManageMirrorRequest, PAUSE};
    // A broker checks a creation before it forwards it. This one has no address to connect to.
    let case = |case, action| {
        let request = new!(ManageMirrorRequest { name: "missing".to_owned(), action });
        row(case, request).needs(Alter, Cluster).may_fail()
    };
    vec![case("to create a mirror", CREATE), case("any other action", PAUSE)]
}

pub(super) fn manage_remote_logs() -> Vec<Row> {
    vec![
        row("", api::manage_remote_logs::ManageRemoteLogsRequest::default())
            .needs(Alter, Cluster)
            .may_fail(),
    ]
}

pub(super) fn manage_trash() -> Vec<Row> {
    use api::manage_trash::{DESCRIBE, ManageTrashRequest, PURGE};

    let request = |action| ManageTrashRequest { action, ..ManageTrashRequest::default() };
    vec![
        row("to describe", request(DESCRIBE)).needs(Describe, Cluster),
        row("any other action", request(PURGE)).needs(Alter, Cluster),
    ]
}

pub(super) fn describe_trash() -> Vec<Row> {
    vec![row("", api::describe_trash::DescribeTrashRequest::default()).needs(Describe, Cluster)]
}

pub(super) fn purge_trash() -> Vec<Row> {
    vec![row("", api::purge_trash::PurgeTrashRequest::default()).needs(Alter, Cluster)]
}

pub(super) fn describe_mirrors() -> Vec<Row> {
    let request = |is_local| new!(api::describe_mirrors::DescribeMirrorsRequest { is_local });
    vec![
        row("from a client", request(false)).needs(Describe, Cluster),
        row("between brokers", request(true)).needs(ClusterAction, Cluster),
    ]
}
