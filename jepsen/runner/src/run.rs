//! One run from start to end: prepare, run the workloads, clean up, check and report.

use std::{future::pending, sync::Arc};

use client::Cluster;
use jepsen::Thread;
use protocol::api::{end_txn::EndTxnRequest, share_fetch::ShareFetchRequest};
use serde_json::json;

use crate::{
    context::Context,
    directory::{self, Checked, Description, Directory},
    error::Error,
    event::{Event, Observer},
    names::Names,
    options::{Nemesis, Options, Workload},
    resources::{self, Resources},
    session::{Client, NativeClient, ProgramClient},
    thread::off_runtime,
    worker::Worker,
    workload,
};

/// The result of a run whose workloads began.
#[derive(Debug)]
#[non_exhaustive]
pub struct Outcome {
    /// The verdict. It is not valid if the run has a `failure`.
    pub checked: Checked,
    /// The number of acknowledged or committed records.
    pub acknowledged: usize,
    /// The interruption or error that ended the run before its final reads.
    pub failure: Option<Error>,
}

/// Runs the workloads against a cluster, removes their topics and groups, and checks the history.
///
/// Once `stop` completes, the run stops its fault, skips the final reads, and still cleans up and
/// reports. Do not drop the future instead: that leaves the topics behind.
///
/// # Errors
/// If the run cannot begin, or its files cannot be written.
pub async fn run(
    cluster: Cluster,
    mut options: Options,
    stop: impl Future<Output = ()>,
    observer: &(dyn Fn(Event) + Sync),
) -> Result<Outcome, Error> {
    if options.rate == 0 || options.concurrency == 0 {
        return Err(Error::Input("the rate and the concurrency must be at least 1".to_owned()));
    }
    let names = Names::new(&options.prefix, cluster.env().entropy.number());
    let brokers: Vec<_> = cluster.brokers().iter().map(|it| it.endpoint.to_string()).collect();
    if brokers.is_empty() {
        return Err(Error::Run("the cluster reports no brokers".to_owned()));
    }
    resources::complete_options(&mut options, brokers.len());
    choose_workloads(&cluster, &mut options, observer).await?;

    let description = describe(&options, &names, &cluster, &brokers);
    let directory = Directory::create_for_run(directory::path_of(&options, &names), &description)?;
    let client: Box<dyn Client> = match &options.client_program {
        None => Box::new(NativeClient::like(&cluster)),
        Some(command) => {
            let started =
                ProgramClient::start(command, directory.create_file(directory::CLIENT_LOG)?);
            Box::new(started.map_err(|error| Error::Run(format!("can't start sh: {error}")))?)
        }
    };
    let log = Box::new(directory.create_file(directory::RUN_LOG)?);
    let mut context = Context::new(options, names, client, brokers, log);
    if context.options.client_program.is_some()
        && context.options.workloads.contains(&Workload::Share)
    {
        context.share_client = Some(Box::new(NativeClient::like(&cluster)));
        observer(Event::Note("the workload share uses Ottla's client".to_owned()));
    }
    let context = Arc::new(context);

    let interruption = async {
        stop.await;
        context.cancel("the run was interrupted");
        observer(Event::Note("interrupted: cleaning up; a second signal skips that".to_owned()));
        pending().await
    };
    tokio::select! {
        biased;
        never = interruption => never,
        outcome = Box::pin(execute(cluster, &context, directory, description, observer)) => outcome,
    }
}

async fn execute(
    cluster: Cluster,
    context: &Arc<Context>,
    directory: Directory,
    description: Description,
    observer: Observer<'_>,
) -> Result<Outcome, Error> {
    let mut resources = Resources::new(cluster);
    if let Err(error) = Box::pin(prepare(context, &mut resources, observer)).await {
        context.log(format_args!("error: {error}"));
        clean_up(context, resources, observer).await;
        return Err(error);
    }
    Box::pin(workload::run_all(context, observer)).await;
    let history = Arc::new(context.take_history());
    let is_cancelled = context.cancelled.is_set();
    let failure = context.failure().or_else(|| is_cancelled.then_some(Error::Interrupted));

    // The history comes first, because a second signal may end the process during the cleanup.
    let (to, saved) = (directory.clone(), history.clone());
    let written = off_runtime(move || to.write_history(&saved)).await;
    clean_up(context, resources, observer).await;
    written?;

    let mut options = directory::check_options(&context.options.tolerated);
    options.workloads = context.options.workloads.iter().map(|it| it.checked_as()).collect();
    let title = context.names.prefix.clone();
    off_runtime(move || {
        let report = jepsen::check(&history, &options);
        let page = Some(directory.write_report(&report, &title, &description)?);
        let succeeded = history.outcomes().filter(|op| op.kind == jepsen::Kind::Ok);
        let acknowledged = succeeded.map(|op| op.sends().count()).sum();
        Ok(Outcome { checked: Checked { report, page }, acknowledged, failure })
    })
    .await
}

async fn prepare(
    context: &Arc<Context>,
    resources: &mut Resources,
    observer: Observer<'_>,
) -> Result<(), Error> {
    let cancelled = &context.cancelled;
    cancelled.unless_set(Box::pin(try_client(context))).await.ok_or(Error::Interrupted)??;
    // Not cancelled: a creation that is under way could overtake the deletion.
    let topics = resources::new_topics(context);
    resources.create(&topics).await?;
    if context.options.workloads.contains(&Workload::Share) {
        resources.configure_share_group(context.names.of(Workload::Share)).await?;
    }
    let ready = cancelled.unless_set(resources.wait_until_ready(context)).await;
    ready.ok_or(Error::Interrupted)??;

    resources.add_groups(context.names.groups(&context.options.workloads));
    let topics: Vec<_> = topics.iter().map(|topic| topic.name.to_string()).collect();
    context.log(format_args!("running on {}", topics.join(", ")));
    observer(Event::Running { prefix: context.names.prefix.clone(), topics });
    Ok(())
}

/// Opens one session, so that a broken client program fails before any topic or fault exists.
async fn try_client(context: &Arc<Context>) -> Result<(), Error> {
    let mut worker = Worker::new(context.clone(), Workload::Assign, Thread(0), Arc::default());
    let settings = worker.settings();
    let opened = worker.open(settings).await;
    worker.close().await;
    opened.map_err(|failure| Error::Run(failure.message))
}

async fn clean_up(context: &Context, resources: Resources, observer: Observer<'_>) {
    match Box::pin(resources.remove()).await {
        Ok(()) => context.log("removed the topics and groups"),
        Err(problem) => {
            context.log(&problem);
            observer(Event::Warning(problem));
        }
    }
}

/// Without a choice by the user, selects the workloads that the cluster can serve. The share
/// workload needs further permissions and a longer recovery, so it must be chosen.
async fn choose_workloads(
    cluster: &Cluster,
    options: &mut Options,
    observer: Observer<'_>,
) -> Result<(), Error> {
    let connection = cluster.any().await?;
    let has_transactions = connection.version_of::<EndTxnRequest>().is_ok();
    let has_share_groups = connection.version_of::<ShareFetchRequest>().is_ok();
    if options.workloads.is_empty() {
        options.workloads = Workload::ALL.into();
        options.workloads.remove(&Workload::Share);
        if !has_transactions {
            options.workloads.remove(&Workload::Transactions);
            let warning = "the cluster does not support transactions: skipping that workload";
            observer(Event::Warning(warning.to_owned()));
        }
    } else if options.workloads.contains(&Workload::Transactions) && !has_transactions {
        return Err(Error::Run("the cluster does not support transactions".to_owned()));
    } else if options.workloads.contains(&Workload::Share) && !has_share_groups {
        return Err(Error::Run("the cluster does not support share groups".to_owned()));
    }
    Ok(())
}

/// The options for the run's directory and report. It omits the commands, which may hold passwords.
fn describe(
    options: &Options,
    names: &Names,
    cluster: &Cluster,
    brokers: &[String],
) -> Description {
    let seconds = |time: std::time::Duration| format!("{} s", time.as_secs_f64());
    let word = |value: serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    let workloads: Vec<_> = options.workloads.iter().map(|workload| workload.name()).collect();
    let configs: Vec<_> =
        options.topic_configs.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let client = if options.client_program.is_some() { "the program of --client" } else { "ottla" };
    let faults = match &options.nemesis {
        Nemesis::None => "none".to_owned(),
        Nemesis::Commands(fault) => {
            format!("commands, at intervals of {}", seconds(fault.interval))
        }
        Nemesis::Parent => "from the parent process".to_owned(),
    };
    let entries = [
        ("cluster", cluster.cluster_id().unwrap_or_default()),
        ("brokers", brokers.join(",")),
        ("client", client.to_owned()),
        ("workload", workloads.join(",")),
        ("faults", faults),
        ("time", seconds(options.time)),
        ("recovery-time", seconds(options.recovery_time)),
        ("rate", options.rate.to_string()),
        ("operations", options.operations_max.to_string()),
        ("concurrency", options.concurrency.to_string()),
        ("seed", options.seed.to_string()),
        ("acks", word(json!(options.acks))),
        ("group-protocol", word(json!(options.group_protocol))),
        ("replication-factor", options.replication_factor.unwrap_or_default().to_string()),
        ("topic-config", configs.join(" ")),
    ];
    let keys =
        options.workloads.iter().map(|it| (format!("keys of {it}"), names.describe_keys(*it)));
    let entries = entries.into_iter().map(|(name, value)| (name.to_owned(), value));
    entries.chain(directory::describe_tolerated(&options.tolerated)).chain(keys).collect()
}
