//! `metadata.version` 3 and 4 in a rolling upgrade. A released node cannot read their records, so
//! nothing may write one until every node is upgraded and the level is raised.

use super::commands::{expect_refusal, expect_refusal_with_input, expect_success};
use super::{PHASE_TIMEOUT, POLL_INTERVAL, RECOVERY_TIMEOUT, Setup, await_progress};
use crate::cluster::Nodes;
use crate::jepsen::verify::Verify;
use anyhow::{Result, ensure};
use std::time::Instant;

const RAISE: [&str; 4] = ["cluster", "upgrade", "--feature", "metadata.version=3"];
const CONFIGURE_GROUP: [&str; 5] =
    ["config", "set", "group", "other", "consumer.session.timeout.ms=50000"];

const RAISE_TO_4: [&str; 4] = ["cluster", "upgrade", "--feature", "metadata.version=4"];
const SET_USER: [&str; 3] = ["user", "set", "alice"];
const SET_QUOTA: [&str; 5] = ["quota", "set", "--user", "alice", "producer_byte_rate=1000000"];

/// The advice in every refusal for the level.
const REMEDY: &str = "ottla cluster upgrade";

fn reassign<'a>(nodes: &'a Nodes, replicas: &'a str) -> [&'a str; 8] {
    ["topic", "reassign", nodes.topic(), "--partition", "0", "--replicas", replicas, "--wait"]
}

/// Checks that the level can be neither raised nor used while a released node runs.
pub(super) fn check_unsupported(nodes: &Nodes) -> Result<()> {
    // The text of the refusal depends on the build of the active controller.
    expect_refusal(nodes, &RAISE, "INVALID_UPDATE_VERSION")?;
    check_disabled(nodes)
}

fn check_disabled(nodes: &Nodes) -> Result<()> {
    expect_refusal(nodes, &reassign(nodes, "2,3"), REMEDY)?;
    check_security_disabled(nodes)?;
    expect_refusal(nodes, &CONFIGURE_GROUP, REMEDY)
}

fn check_security_disabled(nodes: &Nodes) -> Result<()> {
    expect_refusal_with_input(nodes, &SET_USER, "password", REMEDY)?;
    expect_refusal(nodes, &SET_QUOTA, REMEDY)
}

/// Raises the level from 3 to 4, and stores a user and a quota.
pub(super) fn raise_and_add_user(nodes: &Nodes, clients: &mut Verify) -> Result<()> {
    check_security_disabled(nodes)?;
    expect_success(nodes, &RAISE_TO_4, "")?;
    expect_success(nodes, &SET_USER, "password")?;
    expect_success(nodes, &SET_QUOTA, "")?;
    let users = expect_success(nodes, &["user", "list"], "")?;
    ensure!(users.contains("alice"), "the new user is not listed: {users}");
    await_progress(clients)
}

/// Raises the level once every node is upgraded. Broker 1 then gives up a partition, copies the log
/// that both builds have written, and leads it, so that the clients' last reads come from the copy.
pub(super) fn raise_and_reassign(setup: &Setup, nodes: &Nodes, clients: &mut Verify) -> Result<()> {
    check_disabled(nodes)?;
    expect_success(nodes, &RAISE, "")?;
    expect_success(nodes, &CONFIGURE_GROUP, "")?;
    let log = setup.file("node-1").join(format!("{}-0", nodes.topic()));
    ensure!(log.is_dir(), "{} is missing before the reassignment", log.display());

    expect_success(nodes, &reassign(nodes, "2,3"), "")?;
    let deadline = Instant::now() + PHASE_TIMEOUT;
    while log.exists() {
        ensure!(Instant::now() < deadline, "{} remains after its removal", log.display());
        std::thread::sleep(POLL_INTERVAL);
    }
    await_progress(clients)?;

    expect_success(nodes, &reassign(nodes, "1,2,3"), "")?;
    nodes.wait_until_healthy(RECOVERY_TIMEOUT, || clients.ensure_running())?;
    expect_success(nodes, &["topic", "elect", nodes.topic()], "")?;
    await_progress(clients)
}
