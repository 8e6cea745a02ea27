//! The swarm's checks of access: ACLs, credentials and quotas change, and addresses lead to other clusters.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use client::{Connection, ConnectionOptions, Sasl};
use protocol::{
    ErrorCode,
    api::metadata::{MetadataRequest, MetadataRequestTopic},
};
use tokio::time::sleep;

use super::{Feature, Part, Stage};
use crate::{
    cluster_spec::{BROKER_PORT, password_of},
    entity::{seq::SliceRandom, task_rng},
    machine::Machine,
    property::ACLS_ENFORCED,
    scenario::group_fixture::require,
    stranger::Stranger,
    workload::access_changes::{self, GRANTEE, topic_of, user_of},
    world::World,
};

/// The attempts of a final check. A connection may still be one that a fault has broken.
const ATTEMPTS_MAX: u32 = 20;
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// No node joins or stops a stranger.
pub(super) async fn run_strangers(part: &Part<'_>) -> Result<()> {
    let (world, mut strangers) = (&part.world, Vec::new());
    let second = part.plan.has(Feature::SecondQuorum).then_some(Stranger::OtherQuorum);
    for stranger in second.into_iter().chain([Stranger::OtherCluster]) {
        let id = world.machines().choose(&mut task_rng()).context("no node")?.id();
        strangers.push(stranger.start(world, id).await?);
    }
    part.wait_for(Stage::Quiet).await;
    for stranger in strangers {
        stranger.check_runs_alone(world).await?;
    }
    Ok(())
}

/// In the end, every broker grants exactly the rights that were acknowledged and not revoked.
pub(super) async fn change_access(part: &Part<'_>) -> Result<()> {
    let world = &part.world;
    part.wait_for(Stage::Faults).await;
    let rounds = access_changes::run(world, part.stop).await?;
    part.wait_for(Stage::Quiet).await;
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
