//! The manual's rollback of a finalized upgrade, under load, and a second upgrade.

use super::{restart_with, share_groups};
use crate::{
    cluster::NODES, kafka::Kafka, project::Missing, released::Release, step::StepContext,
    verify::Verify,
};
use anyhow::{Context, Result, ensure};
use std::path::Path;
use testkit::{Cli, Cluster};

/// A part of the message with which a deleted topic holds a downgrade.
const TRASH_REFUSAL: &str = "could no longer be undeleted";

/// Lowers the features with `kafka-features.sh`, restarts every node with each program in turn, and
/// raises the features again. Without a JDK or Maven, changes nothing and returns the reason.
pub(super) fn run(
    context: &mut StepContext<'_>,
    nodes: &mut Cluster,
    release: &Release,
    programs: [&Path; 2],
    cli: &Cli,
    load: &mut Verify,
) -> Result<Option<Missing>> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return error.downcast().map(Some),
    };
    downgrade(&kafka, context, nodes, release)?;

    for program in programs {
        for id in 1..=NODES {
            restart_with(nodes, id, program, load).context("after the downgrade")?;
        }
    }

    cli.run("cluster upgrade")?;
    share_groups::check_continues(cli, "fifth\nsixth\n").context("after the second upgrade")?;
    context.log.note("every node was rolled back, and upgraded again")?;
    Ok(None)
}

/// Fails unless the trash holds the downgrade. Without a JDK or Maven, checks nothing.
pub(super) fn check_refused(
    context: &mut StepContext<'_>,
    nodes: &Cluster,
    release: &Release,
) -> Result<()> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return error.downcast::<Missing>().map(drop),
    };

    let is_refused = downgrade(&kafka, context, nodes, release).is_err();
    ensure!(is_refused, "the downgrade has dropped a deleted topic");
    ensure!(context.log.text()?.contains(TRASH_REFUSAL), "the refusal does not name the trash");
    Ok(())
}

fn downgrade(
    kafka: &Kafka,
    context: &mut StepContext<'_>,
    nodes: &Cluster,
    release: &Release,
) -> Result<()> {
    let bootstrap = nodes.node(1).bootstrap().to_string();
    let mut arguments = vec!["--bootstrap-server", &bootstrap, "downgrade"];
    let level = format!("ottla.metadata.version={}", release.metadata_version);
    arguments.extend(["--feature", &level]);
    // The controller refuses to register a broker that lacks any enabled feature.
    if release.metadata_version < 5 {
        arguments.extend(["--feature", "share.version=0", "--feature", "streams.version=0"]);
    }

    kafka.tool(&mut context.log, "org.apache.kafka.tools.FeatureCommand", &arguments).map(drop)
}
