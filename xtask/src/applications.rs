//! Tests of stream processing applications against a three-node cluster. Each application turns an
//! input topic, file or table into an output topic while it and the nodes are killed with SIGKILL. The
//! `read_committed` output must then hold each input record exactly once, in the order of its key.
//!
//! The Java programs are in `clients/applications`.

mod application;
mod flink;
mod flink_job;
mod input;
mod java;
mod output;
mod pipeline;
mod probe;
mod shop;
pub(crate) mod streams_groups;

pub(crate) use self::flink_job::FlinkJob;
pub(crate) use self::java::{Java, open_log};
pub(crate) use self::output::check_copy;
pub(crate) use self::shop::Shop;

use self::application::Application;
use self::input::Input;
use self::pipeline::Pipeline;
use crate::clients;
use crate::cluster::NODES;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, bail};

pub(crate) const INPUT_TOPIC: &str = "input";
const OUTPUT_TOPIC: &str = "output";

/// The partition count of both topics: each node leads one partition.
pub(crate) const PARTITIONS: u32 = 3;

/// The number of distinct keys in the input.
const KEYS: u64 = 12;

/// How often the application is killed in order to leave aborted records. One kill is enough,
/// unless a commit request was already on its way.
const APPLICATION_KILLS_MAX: u32 = 3;

pub(crate) fn message_copier(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::MessageCopier, kill_in_transactions)
}

pub(crate) fn streams(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::Streams, kill_in_transactions)
}

pub(crate) fn streams_group(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::StreamsGroup, kill_in_transactions)
}

pub(crate) fn flink(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::Flink, kill_in_transactions)
}

pub(crate) fn spark(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::Spark, kill_each_node)
}

pub(crate) fn connect(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::FileSource, kill_each_node)
}

pub(crate) fn connect_exactly_once(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::ExactlyOnceFileSource, kill_in_transactions)
}

pub(crate) fn debezium(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, Application::Debezium, kill_in_transactions)
}

fn run(
    context: &mut StepContext<'_>,
    application: Application,
    inject_faults: fn(&mut Pipeline<'_>) -> Result<()>,
) -> Result<Outcome> {
    let probe_java = match Java::prepare(context, probe::LIBRARIES) {
        Ok(java) => java,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let java = match application.libraries() {
        probe::LIBRARIES => probe_java.clone(),
        libraries => Java::prepare(context, libraries)?,
    };
    let ottla = clients::ottla(context)?;

    let directory = context.project.target.join("applications/runs").join(application.name());
    testkit::recreate_dir(&directory)?;
    let input = match Input::create(context, application.input(), &directory) {
        Ok(input) => input,
        Err(error) => return Outcome::skip_if_missing(error),
    };

    let summary = Pipeline::start(
        application,
        java,
        &probe_java,
        input,
        &ottla,
        &directory,
        &mut context.log,
    )
    .and_then(|mut pipeline| {
        pipeline.await_progress()?;
        inject_faults(&mut pipeline)?;
        pipeline.finish()
    })
    .with_context(|| format!("data and logs are in {}", directory.display()))?;
    Ok(Outcome::Passed(summary))
}

/// Kills the transaction coordinator, then the application, and then each node that is left. Every
/// node dies at least once, so the group coordinator, the controller and all leaders do too.
fn kill_in_transactions(pipeline: &mut Pipeline<'_>) -> Result<()> {
    // The next coordinator has to load this transaction, and the application has to end it there.
    let transaction = pipeline.suspend_in_transaction()?;
    pipeline.kill_node(transaction.coordinator)?;
    pipeline.resume()?;
    pipeline.await_recovery()?;

    kill_application(pipeline)?;

    // The application keeps running, so these kills also hit requests in flight.
    for node in pipeline.nodes_never_killed() {
        pipeline.await_open_transactions(1)?;
        pipeline.kill_node(node)?;
        pipeline.await_recovery()?;
    }
    Ok(())
}

/// Kills the application together with the coordinator of its open transaction, and restarts it.
/// Fails unless that leaves aborted records in the output.
fn kill_application(pipeline: &mut Pipeline<'_>) -> Result<()> {
    let aborted_before = pipeline.aborted_records()?;
    for _ in 0..APPLICATION_KILLS_MAX {
        let (transaction, checkpoint) = if pipeline.application() == Application::Flink {
            let (transaction, checkpoint) = flink::hold_before_commit(pipeline)?;
            (transaction, Some(checkpoint))
        } else {
            (pipeline.suspend_in_transaction()?, None)
        };
        pipeline.kill_node(transaction.coordinator)?;
        pipeline.kill_and_restart_application(checkpoint.as_deref())?;
        pipeline.await_recovery()?;
        if pipeline.aborted_records()? > aborted_before {
            return Ok(());
        }
    }
    bail!("{APPLICATION_KILLS_MAX} kills of the application left no aborted records")
}

/// Kills one node after the other, for an application without transactions.
fn kill_each_node(pipeline: &mut Pipeline<'_>) -> Result<()> {
    for node in 1..=NODES {
        pipeline.await_unprocessed_input()?;
        pipeline.kill_node(node)?;
        pipeline.await_recovery()?;
    }
    Ok(())
}
