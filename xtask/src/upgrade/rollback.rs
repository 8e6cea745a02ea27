//! The manual's rollback of a finalized upgrade to 0.1.0, under load, and a second upgrade.

use super::{restart_with, share_groups};
use crate::{cluster::NODES, kafka::Kafka, step::StepContext, verify::Verify};
use anyhow::{Context, Result};
use std::path::Path;
use testkit::{Cli, Cluster};

/// The controller refuses to register a broker that lacks any enabled feature.
const LEVELS: [&str; 3] = ["ottla.metadata.version=4", "share.version=0", "streams.version=0"];

/// Lowers the features with `kafka-features.sh`.
pub(super) fn lower_features(context: &mut StepContext<'_>, nodes: &Cluster) -> Result<()> {
    let kafka = Kafka::prepare(context)?;
    let bootstrap = nodes.node(1).bootstrap().to_string();
    let mut arguments = vec!["--bootstrap-server", &bootstrap, "downgrade"];
    arguments.extend(LEVELS.into_iter().flat_map(|level| ["--feature", level]));
    kafka.tool(&mut context.log, "org.apache.kafka.tools.FeatureCommand", &arguments).map(drop)
}

/// Restarts every node with each program in turn, and raises the features again.
pub(super) fn roll_back_and_upgrade(
    nodes: &mut Cluster,
    programs: [&Path; 2],
    cli: &Cli,
    load: &mut Verify,
) -> Result<()> {
    for program in programs {
        for id in 1..=NODES {
            restart_with(nodes, id, program, load)?;
        }
    }
    cli.run("cluster upgrade")?;
    share_groups::check_continues(cli, "fifth\nsixth\n").context("after the second upgrade")
}
