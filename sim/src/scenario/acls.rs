//! Scenarios of ACLs: a revocation holds on every node, through restarts, snapshots and failovers.
//!
//! Two users get Describe on the cluster. Alice then loses it, and Bob keeps it. A request that
//! needs it shows whether a listener grants that right.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Connection, ConnectionOptions, Sasl, net::Net};
use protocol::{
    ErrorCode, Request,
    acl::{Acl, AclFilter, CLUSTER_NAME, Operation, ResourceType},
    api::{
        create_acls::CreateAclsRequest, delete_acls::DeleteAclsRequest,
        describe_acls::DescribeAclsRequest, describe_log_dirs::DescribeLogDirsRequest,
    },
};
use tokio::time::{sleep, timeout};

use super::{group_fixture::require, partition_fixture::sleep_up_to};
use crate::{
    cluster_spec::{BROKER_PORT, CONTROLLER_PORT, ClusterSpec, SUPER_USER, password_of},
    entity::{Rng, seq::IteratorRandom, task_rng},
    machine::Machine,
    property::ACLS_ENFORCED,
    world::World,
};

const SNAPSHOT_ENTRIES: u64 = 5;

/// How long a probe waits. A broker's listener accepts no connection before it has its ACLs.
const PROBE_TIME_MAX: Duration = Duration::from_millis(500);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const WAIT_MAX: Duration = Duration::from_secs(60);

pub(super) fn separate_controllers() -> ClusterSpec {
    ClusterSpec::separate(3, 2).with_security().with_snapshots(SNAPSHOT_ENTRIES, 1)
}

pub(super) fn combined_nodes() -> ClusterSpec {
    ClusterSpec::combined(3).with_security()
}

/// A controller is down and a broker is isolated during the revocation. Both learn of it from a
/// snapshot, after the other controllers have restarted. Then the whole cluster loses power.
pub(super) async fn revoked_acl_stays_revoked(world: World) -> Result<()> {
    let (reachable, isolated) = (&world.machines()[0], &world.machines()[1]);
    start_and_grant(&world).await?;
    let down = world.controllers().choose(&mut task_rng()).context("no controller")?;
    down.kill();
    let isolation = world.isolate_from_nodes(isolated);
    // The response to the isolated broker's last poll may still arrive, so it gets another change.
    append_entry(&world, reachable).await?;
    revoke(&world, reachable).await?;
    let revoked_at = world.view.applied();
    let others: Vec<_> = world.controllers().filter(|it| it.id() != down.id()).collect();
    while others.iter().any(|it| world.view.purged_by(it.id()) <= revoked_at) {
        append_entry(&world, reachable).await?;
    }
    // A purge is not synced, but the next entry is.
    append_entry(&world, reachable).await?;
    // A controller keeps recent changes in memory for brokers, also those before its snapshot.
    others.into_iter().for_each(Machine::kill);
    world.controllers().for_each(Machine::start);
    expect_revoked(&world, down, CONTROLLER_PORT).await?;
    let has_snapshot = world.view.restored_by(down.id()) > revoked_at;
    ensure!(has_snapshot, "controller {} caught up without a snapshot", down.id());
    drop(isolation);
    world.wait_for_metadata_propagation().await?;
    let has_caught_up = || world.view.has_published(isolated.id(), revoked_at);
    world.wait_for("the isolated broker to catch up", has_caught_up).await?;
    expect_revoked_everywhere(&world).await?;

    world.lose_power();
    for machine in world.machines() {
        sleep_up_to(300).await;
        machine.start();
    }
    expect_revoked_everywhere(&world).await
}

/// A node misses the revocation, and restarts where only clients can reach it. The ACL is still in
/// its store. It serves super users, and gives no other user either result.
pub(super) async fn node_serves_only_super_users_until_acls_are_loaded(world: World) -> Result<()> {
    start_and_grant(&world).await?;
    let at = task_rng().gen_range(0..3);
    let (stale, other) = (&world.machines()[at], &world.machines()[(at + 1) % 3]);
    stale.stop().await?;
    revoke(&world, other).await?;
    let isolation = world.isolate_from_nodes(stale);
    stale.start();
    let super_user = async {
        while probe(&world, stale, CONTROLLER_PORT, SUPER_USER).await.is_none() {
            sleep(RETRY_BACKOFF).await;
        }
    };
    timeout(WAIT_MAX, super_user).await.context("the controller serves no super user")?;
    for _ in 0..3 {
        for port in [CONTROLLER_PORT, BROKER_PORT] {
            for user in ["alice", "bob"] {
                let result = probe(&world, stale, port, user).await;
                let details = format!(
                    "node {} has no current ACLs, but gave {user} {result:?} on port {port}",
                    stale.id()
                );
                require(result.is_none(), ACLS_ENFORCED, &details)?;
            }
        }
    }
    drop(isolation);
    expect_revoked(&world, stale, CONTROLLER_PORT).await?;
    expect_revoked(&world, stale, BROKER_PORT).await
}

fn describe_cluster(user: &str) -> Acl {
    Acl::allow(format!("User:{user}"), Operation::Describe, ResourceType::Cluster, CLUSTER_NAME)
}

/// Returns once every listener serves Alice.
async fn start_and_grant(world: &World) -> Result<()> {
    world.start().await?;
    create(world, &world.machines()[0], ["alice", "bob"].map(describe_cluster).into()).await?;
    for (machine, port) in listeners(world) {
        let granted = async {
            while probe(world, machine, port, "alice").await != Some(ErrorCode::None) {
                sleep(RETRY_BACKOFF).await;
            }
        };
        timeout(WAIT_MAX, granted).await.context("a new ACL did not take effect")?;
    }
    Ok(())
}

/// Appends an entry to the metadata log, with an ACL that affects neither Alice nor Bob.
async fn append_entry(world: &World, broker: &Machine) -> Result<()> {
    let name = format!("topic-{}", world.view.applied());
    create(
        world,
        broker,
        vec![Acl::allow("User:carol", Operation::Read, ResourceType::Topic, name)],
    )
    .await
}

async fn create(world: &World, broker: &Machine, acls: Vec<Acl>) -> Result<()> {
    let request = CreateAclsRequest { creations: acls.into_iter().map(Into::into).collect() };
    alter(world, broker, &request, |response| response.results[0].error_code).await
}

/// The broker that acknowledges the revocation enforces it at once.
async fn revoke(world: &World, broker: &Machine) -> Result<()> {
    let request =
        DeleteAclsRequest { filters: vec![AclFilter::from(describe_cluster("alice")).into()] };
    alter(world, broker, &request, |response| response.filter_results[0].error_code).await?;
    world.trace.note(format_args!("alice's ACL is revoked"));
    expect_revoked(world, broker, BROKER_PORT).await
}

/// Sends a change as a super user, until it succeeds.
async fn alter<R: Request>(
    world: &World,
    broker: &Machine,
    request: &R,
    error_of: impl Fn(&R::Response) -> ErrorCode,
) -> Result<()> {
    let net = world.client_net();
    let succeeded = async {
        while !call(&*net, broker, BROKER_PORT, request)
            .await
            .is_ok_and(|it| error_of(&it).is_none())
        {
            sleep(RETRY_BACKOFF).await;
        }
    };
    timeout(WAIT_MAX, succeeded).await.with_context(|| format!("{} did not succeed", R::NAME))
}

async fn expect_revoked_everywhere(world: &World) -> Result<()> {
    for (machine, port) in listeners(world) {
        expect_revoked(world, machine, port).await?;
    }
    Ok(())
}

/// The first response of a listener to Alice is a denial, and the first to Bob is not.
async fn expect_revoked(world: &World, machine: &Machine, port: u16) -> Result<()> {
    for (user, expected) in
        [("alice", ErrorCode::ClusterAuthorizationFailed), ("bob", ErrorCode::None)]
    {
        let first = async {
            loop {
                match probe(world, machine, port, user).await {
                    Some(result) => return result,
                    None => sleep(RETRY_BACKOFF).await,
                }
            }
        };
        let place = format!("port {port} of node {}", machine.id());
        let result =
            timeout(WAIT_MAX, first).await.with_context(|| format!("{place} is silent"))?;
        let details = format!("{place} gave {user} {result}; expected {expected}");
        require(result == expected, ACLS_ENFORCED, &details)?;
    }
    Ok(())
}

fn listeners(world: &World) -> Vec<(&Machine, u16)> {
    let controllers = world.controllers().map(|machine| (machine, CONTROLLER_PORT));
    controllers.chain(world.brokers().map(|machine| (machine, BROKER_PORT))).collect()
}

/// The error code of a request that needs Describe on the cluster. `None` without a response.
async fn probe(world: &World, machine: &Machine, port: u16, user: &str) -> Option<ErrorCode> {
    let net = world.client_net_with(Sasl::plain(user, password_of(user)));
    let result = async {
        // On a broker, DescribeAcls would wait for the controller.
        if port == BROKER_PORT {
            let request = DescribeLogDirsRequest::default();
            return call(&*net, machine, port, &request).await.map(|it| it.error_code);
        }
        let request = DescribeAclsRequest::from(AclFilter::default());
        call(&*net, machine, port, &request).await.map(|it| it.error_code)
    };
    timeout(PROBE_TIME_MAX, result).await.ok()?.ok()
}

async fn call<R: Request>(
    net: &dyn Net,
    machine: &Machine,
    port: u16,
    request: &R,
) -> Result<R::Response, client::Error> {
    let (host, options) = (machine.address().to_string(), ConnectionOptions::default());
    Connection::open(net, &host, port, &options).await?.call(request).await
}
