//! The topics, groups and transactions that the rows name.

use protocol::{
    acl::{Acl, CLUSTER_NAME, ResourceType, WILDCARD},
    api::{
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        create_delegation_token::CreateDelegationTokenRequest,
        find_coordinator::{KEY_GROUP, KEY_TRANSACTION},
    },
};

use super::{requests, row::Right, support::succeed};
use crate::{
    client::{Client, Topic, produce_request},
    cluster::wait_for,
    records::batch,
};

/// The start of every name that a right covers.
const PREFIX: &str = "table-";

pub(super) const TOPIC: &str = "table-topic";
pub(super) const DOOMED_TOPIC: &str = "table-doomed";
pub(super) const GROUP: &str = "table-group";
pub(super) const CONSUMER_GROUP: &str = "table-consumers";
const SHARE_GROUP: &str = "table-workers";
pub(super) const EMPTY_SHARE_GROUP: &str = "table-former-workers";
const STREAMS_GROUP: &str = "table-streams";
pub(super) const TRANSACTION: &str = "table-transaction";
pub(super) const TOKEN_OWNER: &str = "table-owner";

pub(super) struct World {
    /// Has two partitions, each with a record.
    pub(super) topic: Topic,
    /// Has a committed offset in `topic`, and no member.
    pub(super) group: &'static str,
    /// Has a member of the consumer protocol, to which `topic` is assigned.
    pub(super) consumer_group: &'static str,
    /// Has a member to which `topic` is assigned.
    pub(super) share_group: &'static str,
    /// Has a member whose topology reads `topic`.
    pub(super) streams_group: &'static str,
    /// Has an open transaction on `topic`.
    pub(super) transaction: &'static str,
}

impl World {
    /// Names that do not exist.
    pub(super) fn missing() -> Self {
        let topic = Topic { name: "table-missing".into(), ..Topic::unknown() };
        let name = "table-missing";
        Self {
            topic,
            group: name,
            consumer_group: name,
            share_group: name,
            streams_group: name,
            transaction: name,
        }
    }

    pub(super) async fn create(admin: &mut Client) -> Self {
        let topic = admin.create_topic(TOPIC, 2, &[]).await;
        admin.create_topic(DOOMED_TOPIC, 1, &[]).await;
        for partition in [0, 1] {
            let request = produce_request(-1, &topic, &[(partition, batch(&["value"]))]);
            succeed(admin, 12, &request).await;
        }

        succeed(admin, 4, &requests::find(KEY_GROUP, GROUP)).await;
        succeed(admin, 8, &requests::commit(GROUP, &topic, 0)).await;
        let mut heartbeat = ConsumerGroupHeartbeatRequest {
            subscribed_topic_names: Some(vec![topic.name.clone()]),
            ..requests::join(CONSUMER_GROUP, "member")
        };
        wait_for("the member has an assignment", async || {
            let response = succeed(admin, 1, &heartbeat).await;
            heartbeat.member_epoch = response.member_epoch;
            response.assignment.filter(|it| !it.topic_partitions.is_empty())
        })
        .await;

        let heartbeat = requests::join_share_group(SHARE_GROUP, "member", &topic);
        wait_for("the share group's member has an assignment", async || {
            succeed(admin, 1, &heartbeat)
                .await
                .assignment
                .filter(|it| !it.topic_partitions.is_empty())
        })
        .await;
        succeed(admin, 0, &requests::alter_share_offset(EMPTY_SHARE_GROUP, &topic)).await;
        succeed(admin, 0, &requests::join_streams_group(STREAMS_GROUP, &topic)).await;

        succeed(admin, 4, &requests::find(KEY_TRANSACTION, TRANSACTION)).await;
        let producer = succeed(admin, 4, &requests::init_transactions(TRANSACTION)).await;
        let producer = (producer.producer_id, producer.producer_epoch);
        succeed(admin, 3, &requests::add_partition(TRANSACTION, producer, &topic)).await;

        succeed(admin, 3, &token_for_owner()).await;
        Self {
            topic,
            group: GROUP,
            consumer_group: CONSUMER_GROUP,
            share_group: SHARE_GROUP,
            streams_group: STREAMS_GROUP,
            transaction: TRANSACTION,
        }
    }
}

pub(super) fn token_for_owner() -> CreateDelegationTokenRequest {
    new!(CreateDelegationTokenRequest {
        owner_principal_type: Some("User".to_owned()),
        owner_principal_name: Some(TOKEN_OWNER.to_owned()),
        max_lifetime_ms: -1
    })
}

/// The ACL that gives a user a right on the resources of the rows.
pub(super) fn acl(user: &str, Right(operation, on): Right) -> Acl {
    let allow = |name: &str| Acl::allow(format!("User:{user}"), operation, on, name);
    match on {
        ResourceType::Cluster => allow(CLUSTER_NAME),
        ResourceType::User => allow(&format!("User:{TOKEN_OWNER}")),
        ResourceType::DelegationToken => allow(WILDCARD),
        _ => allow(PREFIX).prefixed(),
    }
}
