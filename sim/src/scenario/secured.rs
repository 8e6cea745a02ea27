//! The swarms again, on clusters whose listeners all ask for a login, and renew it every few seconds.
//! Meanwhile ACLs, SCRAM credentials and quotas change.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use client::{Connection, ConnectionOptions, Sasl};
use futures_util::future::try_join;
use protocol::{
    ErrorCode,
    api::metadata::{MetadataRequest, MetadataRequestTopic},
};
use tokio::time::sleep;

use super::{
    cluster, failure_detection, group_fixture::require, groups, share_swarms, transaction_swarms,
};
use crate::{
    cluster_spec::{BROKER_PORT, password_of},
    machine::Machine,
    property::ACLS_ENFORCED,
    workload::access_changes::{self, GRANTEE, topic_of, user_of},
    world::World,
};

/// The changes end before the faults do, since a swarm then waits for a quiet cluster.
const CHANGE_TIME: Duration = Duration::from_secs(55);
const SHORT_CHANGE_TIME: Duration = Duration::from_secs(18);

/// The attempts of a final check. A connection may still be one that a fault has broken.
const ATTEMPTS_MAX: u32 = 20;
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// No acknowledged record is lost.
pub(super) async fn cluster_swarm_with_security(world: World) -> Result<()> {
    with_access_changes(&world, CHANGE_TIME, cluster::cluster_swarm_all_faults(world.clone())).await
}

/// Committed offsets survive, and each partition has one owner.
pub(super) async fn group_swarm_with_security(world: World) -> Result<()> {
    with_access_changes(&world, CHANGE_TIME, groups::group_swarm_all_faults(world.clone())).await
}

/// Transactions stay atomic.
pub(super) async fn transaction_swarm_with_security(world: World) -> Result<()> {
    let swarm = transaction_swarms::transaction_swarm_all_faults(world.clone());
    with_access_changes(&world, SHORT_CHANGE_TIME, swarm).await
}

/// A queue loses no record, while its leaders log in to the share coordinator and its sessions renew.
pub(super) async fn share_swarm_with_security(world: World) -> Result<()> {
    let swarm = share_swarms::share_swarm_all_faults(world.clone());
    with_access_changes(&world, SHORT_CHANGE_TIME, swarm).await
}

/// The controller and the witnesses probe through the secured inter-broker listener.
pub(super) async fn unresponsive_secured_broker_is_replaced_within_3_s(world: World) -> Result<()> {
    failure_detection::unresponsive_broker_is_replaced_within_3_s(world).await
}

/// Afterwards, every broker grants exactly the rights that were acknowledged and not revoked.
async fn with_access_changes(
    world: &World,
    time: Duration,
    swarm: impl Future<Output = Result<()>>,
) -> Result<()> {
    let changes = Box::pin(access_changes::run(world, time));
    let ((), rounds) = try_join(Box::pin(swarm), changes).await?;
    world.wait_for_metadata_propagation().await?;
    for broker in world.brokers() {
        for (&round, &remains) in &rounds {
            let grantee = Sasl::plain(GRANTEE, password_of(GRANTEE));
            let code = describe(world, broker, &grantee, round).await?;
            let is_allowed = code != ErrorCode::TopicAuthorizationFailed;
            let user = Sasl::scram_sha_256(user_of(round), user_of(round));
            let code = describe(world, broker, &user, round).await?;
            let logs_in = code != ErrorCode::SaslAuthenticationFailed;
            let details = format!(
                "the rights of round {round} remain: {remains}; but on broker {} its ACL allows: \
                 {is_allowed}, and its user logs in: {logs_in}",
                broker.id()
            );
            require(is_allowed == remains && logs_in == remains, ACLS_ENFORCED, &details)?;
        }
    }
    Ok(())
}

/// The error of the login, or else that of a Metadata request for the round's topic.
async fn describe(world: &World, broker: &Machine, login: &Sasl, round: u32) -> Result<ErrorCode> {
    let (net, host) = (world.client_net_with(login.clone()), broker.address().to_string());
    let topic = MetadataRequestTopic { name: Some(topic_of(round).into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
    let options = ConnectionOptions::default();
    for _ in 0..ATTEMPTS_MAX {
        let call = async {
            Connection::open(&*net, &host, BROKER_PORT, &options).await?.call(&request).await
        };
        match Box::pin(call).await {
            Ok(response) => return Ok(response.topics.first().context("no topic")?.error_code),
            Err(error) if error.is_retriable() => sleep(RETRY_BACKOFF).await,
            Err(error) => return error.code().ok_or(error).context("logging in"),
        }
    }
    bail!("broker {} serves no user after the faults have ended", broker.id())
}
