//! `metadata.version` 3 to 5 in a rolling upgrade. A node of 69bfdfb cannot read their records, so
//! nothing may write one until every node is upgraded and the level is raised.

use super::{RECORDS_PER_PHASE, WAIT_MAX};
use crate::verify::Verify;
use anyhow::{Result, ensure};
use testkit::{Cli, Cluster, wait};

const RAISE_TO_3: &str = "cluster upgrade --feature metadata.version=3";
const CONFIGURE_GROUP: &str = "config set group other consumer.session.timeout.ms=50000";

const RAISE_TO_4: &str = "cluster upgrade --feature metadata.version=4";
const SET_USER: &str = "user set alice";
const SET_QUOTA: &str = "quota set --user alice producer_byte_rate=1000000";

/// The advice in every refusal for the level.
const REMEDY: &str = "ottla cluster upgrade";

fn reassignment(topic: &str, replicas: &str) -> String {
    format!("topic reassign {topic} --partition 0 --replicas {replicas} --wait")
}

/// Checks that the level can be neither raised nor used while a released node runs.
pub(super) fn check_unsupported(cli: &Cli, topic: &str) -> Result<()> {
    // The text of the refusal depends on the build of the active controller.
    cli.expect_refusal(RAISE_TO_3, "", "INVALID_UPDATE_VERSION")?;
    check_disabled(cli, topic)
}

fn check_disabled(cli: &Cli, topic: &str) -> Result<()> {
    cli.expect_refusal(&reassignment(topic, "2,3"), "", REMEDY)?;
    check_security_disabled(cli)?;
    cli.expect_refusal(CONFIGURE_GROUP, "", REMEDY)
}

fn check_security_disabled(cli: &Cli) -> Result<()> {
    cli.expect_refusal(SET_USER, "password", REMEDY)?;
    cli.expect_refusal(SET_QUOTA, "", REMEDY)
}

pub(super) fn raise_to_3(cli: &Cli, topic: &str) -> Result<()> {
    check_disabled(cli, topic)?;
    cli.run(RAISE_TO_3).map(drop)
}

pub(super) fn raise_to_4(cli: &Cli) -> Result<()> {
    check_security_disabled(cli)?;
    cli.run(RAISE_TO_4).map(drop)
}

pub(super) fn raise_to_5(nodes: &Cluster, cli: &Cli, topic: &str) -> Result<()> {
    cli.run("cluster upgrade --feature metadata.version=5")?;
    check_no_damage(nodes, cli, topic)
}

/// Checks that the files of both builds are intact and have gained checksums.
pub(super) fn check_no_damage(nodes: &Cluster, cli: &Cli, topic: &str) -> Result<()> {
    cli.run("cluster scrub")?;
    let events = cli.run("cluster events")?;
    ensure!(!events.contains("replica-damaged"), "a replica was taken for damaged: {events}");
    for node in nodes.nodes() {
        let checksums = node.data_dir().join(format!("{topic}-0/partition.checksums"));
        ensure!(checksums.exists(), "{} is missing", checksums.display());
        ensure!(!node.log().contains("damaged"), "node {} has logged damage", node.id);
    }
    Ok(())
}

/// Stores a user and a quota.
pub(super) fn add_user(cli: &Cli) -> Result<()> {
    cli.run_with_input(SET_USER, "password")?;
    cli.run(SET_QUOTA)?;
    let users = cli.run("user list")?;
    ensure!(users.contains("alice"), "the new user is not listed: {users}");
    Ok(())
}

/// Broker 1 gives up a partition, copies the log that both builds have written, and leads it, so
/// that the clients' last reads come from the copy.
pub(super) fn reassign(nodes: &Cluster, cli: &Cli, topic: &str, load: &mut Verify) -> Result<()> {
    cli.run(CONFIGURE_GROUP)?;
    let log = nodes.node(1).data_dir().join(format!("{topic}-0"));
    ensure!(log.is_dir(), "{} is missing before the reassignment", log.display());

    cli.run(&reassignment(topic, "2,3"))?;
    wait::until(format_args!("{} is removed", log.display()), WAIT_MAX, || Ok(!log.exists()))?;
    load.await_progress(RECORDS_PER_PHASE)?;

    cli.run(&reassignment(topic, "1,2,3"))?;
    nodes.wait_until_healthy(WAIT_MAX, || load.ensure_running())?;
    cli.run(&format!("topic elect {topic}"))?;
    load.await_progress(RECORDS_PER_PHASE)
}
