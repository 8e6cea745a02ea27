//! Scenarios of stored credentials, on a cluster whose brokers log in to each other with SCRAM.
//!
//! Alice and Bob are initial users. Alice is deleted, a delegation token is deleted, and then Bob
//! gets a new password, which shows that a node has applied all three changes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{
    Admin, Connection, ConnectionOptions, Sasl,
    admin::{NewDelegationToken, NewScramCredential},
};
use protocol::{ScramMechanism, api::api_versions::ApiVersionsRequest};
use tokio::time::{sleep, timeout};

use super::{group_fixture::require, partition_fixture::sleep_up_to};
use crate::{
    cluster_spec::{BROKER_PORT, CONTROLLER_PORT, ClusterSpec},
    entity::{seq::IteratorRandom, task_rng},
    machine::Machine,
    property::CREDENTIALS_REVOKED,
    world::World,
};

const SNAPSHOT_ENTRIES: u64 = 5;
const MECHANISM: ScramMechanism = ScramMechanism::Sha256;

const PROBE_TIME_MAX: Duration = Duration::from_secs(2);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const WAIT_MAX: Duration = Duration::from_secs(60);

pub(super) fn scram_between_brokers() -> ClusterSpec {
    let users =
        ["node", "alice", "bob"].map(|user| format!("{MECHANISM}=[name={user},password=first]"));
    let jaas = "org.apache.kafka.common.security.scram.ScramLoginModule required \
                username=\"node\" password=\"first\";";
    ClusterSpec::separate(3, 2)
        .with_security()
        .with_snapshots(SNAPSHOT_ENTRIES, 1)
        .with(format!("ottla.scram.initial.users={}", users.join(" ")))
        .with(format!("listener.name.controller.sasl.enabled.mechanisms=PLAIN,{MECHANISM}"))
        .with(format!("sasl.mechanism.inter.broker.protocol={MECHANISM}"))
        .with(format!("listener.name.controller.scram-sha-256.sasl.jaas.config={jaas}"))
        .with(format!("listener.name.broker.scram-sha-256.sasl.jaas.config={jaas}"))
        // Otherwise the authorizer would keep them out of a node that has not caught up.
        .with("super.users=User:node;User:admin;User:alice;User:bob")
        .with("delegation.token.secret.key=key")
}

/// Without re-authentication, only a revocation ends a session.
pub(super) fn lasting_sessions() -> ClusterSpec {
    scram_between_brokers().with("connections.max.reauth.ms=0")
}

/// A controller is down and a broker is isolated during the changes, and both learn of them from a
/// snapshot. Then each controller restarts without a quorum, and finally the cluster loses power.
pub(super) async fn revoked_credential_stays_revoked(world: World) -> Result<()> {
    world.start().await?;
    let admin = Admin::new(world.client().await?);
    let token = admin.create_delegation_token(&NewDelegationToken::default()).await?;
    let revoked = [
        ("alice", Sasl::scram_sha_256("alice", "first")),
        ("bob's first password", Sasl::scram_sha_256("bob", "first")),
        (
            "the token",
            Sasl::delegation_token(client::Scram::Sha256, &token.id, token.hmac.expose()),
        ),
    ];
    for (machine, port) in listeners(&world) {
        wait_until_accepted(&world, machine, port, &revoked[2].1).await?;
        wait_until_accepted(&world, machine, port, &revoked[0].1).await?;
    }

    let (reachable, isolated) = (&world.machines()[0], &world.machines()[1]);
    let down = world.controllers().choose(&mut task_rng()).context("no controller")?;
    down.kill();
    let isolation = world.isolate_from_nodes(isolated);
    let has_fenced = || !world.view.image().brokers().is_active(isolated.id());
    world.wait_for("the isolated broker to be fenced", has_fenced).await?;
    let admin = Admin::new(world.client_of(reachable).await?);
    admin.delete_scram_credential("alice", MECHANISM).await.or_else(already_deleted)?;
    admin.expire_delegation_token(&token.hmac, None).await.map(drop).or_else(already_deleted)?;
    admin.set_scram_credential(&NewScramCredential::new("bob", MECHANISM, "second")).await?;
    world.trace.note(format_args!("the credentials are revoked"));
    let revoked_at = world.view.applied();
    let others: Vec<_> = world.controllers().filter(|it| it.id() != down.id()).collect();
    while others.iter().any(|it| world.view.purged_by(it.id()) <= revoked_at) {
        admin.create_delegation_token(&NewDelegationToken::default()).await?;
        sleep(RETRY_BACKOFF).await;
    }
    // A purge is not synced, but the next entry is.
    admin.create_delegation_token(&NewDelegationToken::default()).await?;
    // A controller keeps recent changes in memory for brokers, also those before its snapshot.
    others.into_iter().for_each(Machine::kill);
    world.controllers().for_each(Machine::start);
    drop(isolation);
    let current = Sasl::scram_sha_256("bob", "second");
    expect_revoked_everywhere(&world, &current, &revoked).await?;
    let has_snapshot = world.view.restored_by(down.id()) > revoked_at;
    ensure!(has_snapshot, "controller {} caught up without a snapshot", down.id());

    for controller in world.controllers() {
        world.controllers().for_each(Machine::kill);
        controller.start();
        expect_refused(&world, controller, CONTROLLER_PORT, &revoked).await?;
    }

    world.lose_power();
    for machine in world.machines() {
        sleep_up_to(300).await;
        machine.start();
    }
    expect_revoked_everywhere(&world, &current, &revoked).await
}

/// Alice is deleted and created again while a broker is isolated, so that it applies both at once.
/// Her sessions end on every listener.
pub(super) async fn deleted_user_loses_its_sessions(world: World) -> Result<()> {
    world.start().await?;
    let alice = Sasl::scram_sha_256("alice", "first");
    let mut sessions = Vec::new();
    for (machine, port) in listeners(&world) {
        sessions.push((machine, port, open_session(&world, machine, port, &alice).await?));
    }

    let (reachable, isolated) = (&world.machines()[0], &world.machines()[1]);
    let isolation = world.isolate_from_nodes(isolated);
    let has_fenced = || !world.view.image().brokers().is_active(isolated.id());
    world.wait_for("the isolated broker to be fenced", has_fenced).await?;

    let admin = Admin::new(world.client_of(reachable).await?);
    admin.delete_scram_credential("alice", MECHANISM).await.or_else(already_deleted)?;
    admin.set_scram_credential(&NewScramCredential::new("alice", MECHANISM, "second")).await?;
    drop(isolation);

    let current = Sasl::scram_sha_256("alice", "second");
    for (machine, port, session) in sessions {
        wait_until_accepted(&world, machine, port, &current).await?;
        let response = timeout(PROBE_TIME_MAX, session.call(&ApiVersionsRequest::default())).await;
        let kept = format!("port {port} of node {} kept a deleted user's session", machine.id());
        require(!matches!(response, Ok(Ok(_))), CREDENTIALS_REVOKED, &kept)?;
    }
    Ok(())
}

async fn open_session(
    world: &World,
    machine: &Machine,
    port: u16,
    login: &Sasl,
) -> Result<Connection> {
    wait_until_accepted(world, machine, port, login).await?;

    let (net, host) = (world.client_net_with(login.clone()), machine.address().to_string());
    Ok(Connection::open(&*net, &host, port, &ConnectionOptions::default()).await?)
}

/// A broker repeats a forwarded request if the controller fails before its response.
fn already_deleted(error: client::Error) -> Result<(), client::Error> {
    use protocol::ErrorCode::{DelegationTokenNotFound, ResourceNotFound};
    match error.code() {
        Some(DelegationTokenNotFound | ResourceNotFound) => Ok(()),
        _ => Err(error),
    }
}

async fn expect_revoked_everywhere(
    world: &World,
    current: &Sasl,
    revoked: &[(&str, Sasl)],
) -> Result<()> {
    for (machine, port) in listeners(world) {
        wait_until_accepted(world, machine, port, current).await?;
        expect_refused(world, machine, port, revoked).await?;
    }
    Ok(())
}

/// The first result of each login is a refusal.
async fn expect_refused(
    world: &World,
    machine: &Machine,
    port: u16,
    revoked: &[(&str, Sasl)],
) -> Result<()> {
    for (name, login) in revoked {
        let first = async {
            loop {
                match logs_in(world, machine, port, login).await {
                    Some(is_accepted) => return is_accepted,
                    None => sleep(RETRY_BACKOFF).await,
                }
            }
        };
        let place = format!("port {port} of node {}", machine.id());
        let first = timeout(WAIT_MAX, first).await.with_context(|| format!("{place} is silent"))?;
        require(!first, CREDENTIALS_REVOKED, &format!("{place} accepted {name}"))?;
    }
    Ok(())
}

async fn wait_until_accepted(
    world: &World,
    machine: &Machine,
    port: u16,
    login: &Sasl,
) -> Result<()> {
    let accepted = async {
        while logs_in(world, machine, port, login).await != Some(true) {
            sleep(RETRY_BACKOFF).await;
        }
    };
    let refused = || format!("port {port} of node {} refuses a valid login", machine.id());
    timeout(WAIT_MAX, accepted).await.with_context(refused)
}

fn listeners(world: &World) -> Vec<(&Machine, u16)> {
    let controllers = world.controllers().map(|machine| (machine, CONTROLLER_PORT));
    controllers.chain(world.brokers().map(|machine| (machine, BROKER_PORT))).collect()
}

/// Whether a listener accepts a login. `None` without a result.
async fn logs_in(world: &World, machine: &Machine, port: u16, login: &Sasl) -> Option<bool> {
    let net = world.client_net_with(login.clone());
    let (host, options) = (machine.address().to_string(), ConnectionOptions::default());
    match timeout(PROBE_TIME_MAX, Connection::open(&*net, &host, port, &options)).await.ok()? {
        Ok(_) => Some(true),
        Err(client::Error::Authentication { .. }) => Some(false),
        Err(_) => None,
    }
}
