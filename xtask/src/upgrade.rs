//! A rolling upgrade from a release to this build, under the workloads of `ottla verify`. No
//! acknowledged record may be lost, duplicated or reordered. The features that the release lacks
//! must be refused until the upgrade is finalized, and work afterwards. One node is rolled back before
//! that, and from 0.1.0 on the whole cluster afterwards.

mod level_5_features;
mod metadata_version;
mod rollback;
mod share_groups;
mod transactions;
mod trash;

use crate::{
    clients,
    cluster::NODES,
    project::Missing,
    released::{self, Release},
    step::{Outcome, StepContext},
    verify::{self, Verify},
};
use anyhow::{Context, Result};
use std::{path::Path, time::Duration};
use testkit::{Cli, Cluster, Layout};

/// How many records must be acknowledged in each phase of the upgrade.
const RECORDS_PER_PHASE: u64 = 2000;

/// The limit of each other wait, such as for all replicas to rejoin the ISR.
const WAIT_MAX: Duration = Duration::from_secs(120);

pub(crate) fn from_69bfdfb(context: &mut StepContext<'_>) -> Result<Outcome> {
    rolling_upgrade(context, &released::FIRST)
}

pub(crate) fn from_0_1_0(context: &mut StepContext<'_>) -> Result<Outcome> {
    rolling_upgrade(context, &released::V0_1_0)
}

pub(crate) fn from_0_2_0(context: &mut StepContext<'_>) -> Result<Outcome> {
    rolling_upgrade(context, &released::V0_2_0)
}

pub(crate) fn from_0_3_0(context: &mut StepContext<'_>) -> Result<Outcome> {
    rolling_upgrade(context, &released::V0_3_0)
}

fn rolling_upgrade(context: &mut StepContext<'_>, release: &Release) -> Result<Outcome> {
    let released = match released::binary(context, release)? {
        Ok(binary) => binary,
        Err(reason) => return Ok(Outcome::Skipped(reason)),
    };
    let directory = clients::clusters_directory(context).join(format!("upgrade-{}", release.name));
    upgrade(context, release, &released, &directory)
        .or_else(Outcome::skip_if_missing)
        .with_context(|| format!("data, logs and the history are in {}", directory.display()))
}

fn upgrade(
    context: &mut StepContext<'_>,
    release: &Release,
    released: &Path,
    directory: &Path,
) -> Result<Outcome> {
    let (ottla, client) = (clients::ottla(context)?, verify::third_party_client(context)?);
    // Transactions came with level 3.
    let is_first_release = release.metadata_version < 3;
    let has_every_feature = release.metadata_version >= 5;

    let layout = Layout::new(released, directory, NODES);
    let mut nodes = Cluster::launch(layout.with(has_every_feature.then_some(trash::SETTING)))?;
    let cli = Cli::new(&ottla, nodes.bootstrap());

    let transactions = if is_first_release { "" } else { ",transactions" };
    let flags = format!("--workload assign,subscribe,offsets,configs{transactions} --rate 400");
    let files = directory.join("verify");
    let mut load = Verify::load_with_client(&cli, &flags, &files, &context.log, client.as_deref())?;
    let topic = load.topics().into_iter().next().context("the workloads have no topic")?;
    transactions::create_topic(&cli)?;
    load.await_progress(RECORDS_PER_PHASE).context("before the upgrade")?;
    if has_every_feature {
        level_5_features::use_tiered_storage(&mut nodes, &cli, &topic, &mut load)
            .context("with the release's bucket")?;
    }

    let mirror = || level_5_features::start_mirror(&cli, released, directory);
    let source = has_every_feature.then(mirror).transpose().context("with the release's mirror")?;
    // The active controller is second: it first leads an upgraded follower, and then a released
    // and an upgraded voter have to elect its successor together.
    let controller = serde_json::from_value(cli.json("cluster quorum")?["leader"].take())?;
    let mut order: Vec<u16> = (1..=NODES).filter(|id| *id != controller).collect();
    order.insert(1, controller);
    for id in order {
        if is_first_release {
            transactions::check_unsupported(&cli)
                .and_then(|()| metadata_version::check_unsupported(&cli, &topic))
                .with_context(|| format!("before the upgrade of node {id}"))?;
        }
        if !has_every_feature {
            share_groups::check_unsupported(&cli)
                .with_context(|| format!("before the upgrade of node {id}"))?;
        }
        nodes.node_mut(id).stop()?;
        load.await_progress(RECORDS_PER_PHASE).with_context(|| format!("without node {id}"))?;
        start_with(&mut nodes, id, &ottla, &mut load)?;
        if id == controller {
            // A release before 0.2.0 changes the files, and leaves their checksums behind.
            for program in [released, &ottla] {
                restart_with(&mut nodes, id, program, &mut load)?;
            }
        }
        let acknowledged = load.acknowledged();
        context.log.note(&format!("node {id} upgraded: {acknowledged} records acknowledged"))?;
    }

    if is_first_release {
        transactions::enable(&cli).context("enabling transactions")?;
    }
    transactions::check(&cli).context("after the upgrade")?;
    context.log.note("one transaction committed, and one aborted")?;
    load.await_progress(RECORDS_PER_PHASE).context("after the transactions")?;

    if let Some(source) = source {
        cli.run("cluster upgrade")?;
        trash::fill(&cli, nodes.node(1), &source)?;
        (1..=NODES).try_for_each(|id| restart_with(&mut nodes, id, &ottla, &mut load))?;
        metadata_version::check_no_damage(&nodes, &cli, &topic).context("at the latest level")?;
        share_groups::start(&cli)?;

        rollback::check_refused(context, &nodes, release)?;
        trash::undelete(&cli)?;
        let missing =
            rollback::run(context, &mut nodes, release, [released, &ottla], &cli, &mut load)?;

        trash::check_records(&cli).context("after the rollback")?;
        level_5_features::check_bucket(&nodes, &cli)?;
        level_5_features::promote_mirror(&cli, &source)?;
        return check_history(load, missing);
    }

    if is_first_release {
        metadata_version::raise_to_3(&cli, &topic).context("raising metadata.version to 3")?;
    }
    metadata_version::reassign(&nodes, &cli, &topic, &mut load).context("at level 3")?;
    context.log.note("a replica was removed, copied again and made leader")?;
    if is_first_release {
        metadata_version::raise_to_4(&cli).context("raising metadata.version to 4")?;
    }
    metadata_version::add_user(&cli).context("at level 4")?;
    context.log.note("a user and a quota were stored")?;
    metadata_version::raise_to_5(&nodes, &cli, &topic).context("at level 5")?;
    context.log.note("the scrub found no damage, and every replica has checksums")?;
    share_groups::enable(&cli).context("enabling share groups")?;
    context.log.note("a share group was refused, and consumed after the upgrade")?;
    level_5_features::use_journal(&mut nodes, &cli, &topic, &mut load).context("with a journal")?;
    // The first release cannot read the user or the transactions, so it has no way back.
    let missing = match is_first_release {
        true => None,
        false => rollback::run(context, &mut nodes, release, [released, &ottla], &cli, &mut load)?,
    };
    level_5_features::use_tiered_storage(&mut nodes, &cli, &topic, &mut load)
        .context("with a bucket")?;
    level_5_features::promote_mirror(&cli, &mirror()?).context("with a mirror")?;
    context.log.note("the journal, tiered storage and a mirror of the release work")?;
    load.await_progress(RECORDS_PER_PHASE)?;
    check_history(load, missing)
}

/// Ends the load. `missing` is the reason why there was no rollback.
fn check_history(load: Verify, missing: Option<Missing>) -> Result<Outcome> {
    let summary = format!("{NODES} nodes, {} records", load.finish_valid()?["acknowledged"]);
    Ok(match missing {
        None => Outcome::Passed(summary),
        Some(missing) => Outcome::Skipped(format!("{summary}, but no rollback: {missing}")),
    })
}

fn restart_with(nodes: &mut Cluster, id: u16, program: &Path, load: &mut Verify) -> Result<()> {
    nodes.node_mut(id).stop()?;
    start_with(nodes, id, program, load)
}

fn start_with(nodes: &mut Cluster, id: u16, program: &Path, load: &mut Verify) -> Result<()> {
    nodes.node_mut(id).program = program.into();
    nodes
        .start()
        .and_then(|()| nodes.wait_until_healthy(WAIT_MAX, || load.ensure_running()))
        .and_then(|()| load.await_progress(RECORDS_PER_PHASE))
        .with_context(|| format!("after restarting node {id} with {}", program.display()))
}
