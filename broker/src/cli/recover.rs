//! `ottla recover`: rebuilds a lost controller quorum on this node, or restores a backup.

mod report;

use std::path::{Path, PathBuf};

use base::{
    config::{BrokerConfig, Loaded},
    runtime::{Env, blocking},
};
use clap::{Args, ValueEnum};
use client::Endpoint;
use controller::disaster_recovery::backup::Backup;
use protocol::BrokerId;
use tracing::warn;

use self::report::Report;
use super::{Error, Process, configuration::Configuration};
use crate::recover::{self, RecoverError, RecoverOptions};

const EXAMPLES: &str = "\
Examples:
  ottla recover --config server.properties
  ottla recover --config server.properties --lost-brokers 2,3 --execute
  ottla recover --config server.properties --survivor /mnt/controller-2
  ottla recover --config server.properties --backup metadata.backup --execute
  ottla recover --config server.properties --rejoin --execute
  ottla recover --config spare.properties --backup metadata.backup --drill --execute

The node must be stopped. Without --execute, nothing is changed.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Recover {
    #[command(flatten)]
    configuration: Configuration,
    /// Rewrite this node's store, after the checks of the dry run.
    #[arg(long)]
    execute: bool,
    /// Restore this file of `ottla cluster backup`, on a controller without metadata.
    #[arg(long, value_name = "FILE", conflicts_with = "use_own_store")]
    backup: Option<PathBuf>,
    /// Rehearse on an empty node: restore the backup as a separate cluster, with a new id.
    #[arg(long, requires = "backup", conflicts_with_all = ["bootstrap", "use_own_store"])]
    drill: bool,
    /// Also compare a stopped controller's metadata.log.dir, or a backup. May be repeated.
    #[arg(long, value_name = "PATH")]
    survivor: Vec<PathBuf>,
    /// Also ask these brokers for their metadata, separated by commas.
    #[arg(long, short, value_name = "HOST:PORT")]
    bootstrap: Option<String>,
    /// Use this node's store even if a newer copy of the metadata is found.
    #[arg(long)]
    use_own_store: bool,
    /// The cluster id. Needed only on an unformatted node without --backup or --survivor.
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,
    /// Elect partition leaders without these brokers. Records that only they have are lost.
    #[arg(long, value_name = "IDS", value_delimiter = ',', value_parser = broker_id())]
    lost_brokers: Vec<i32>,
    /// Also wait for these brokers, which joined after the metadata was copied.
    #[arg(long, value_name = "IDS", value_delimiter = ',', value_parser = broker_id())]
    new_brokers: Vec<i32>,
    /// Has no effect: a recovery always migrates old metadata.
    #[arg(long, hide = true)]
    upgrade: bool,
    /// Empty or format this controller's store, so that it can join the recovered quorum.
    #[arg(long, conflicts_with_all = [
        "backup", "drill", "survivor", "bootstrap", "use_own_store", "lost_brokers",
        "new_brokers", "upgrade", "output",
    ])]
    rejoin: bool,
    /// Output format.
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    output: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Human-readable text.
    Table,
    /// JSON, for scripts.
    Json,
}

fn broker_id() -> clap::builder::RangedI64ValueParser<i32> {
    clap::value_parser!(i32).range(0..)
}

impl Recover {
    pub(super) async fn run(self, mut process: Process) -> Result<(), Error> {
        let Loaded { config, warnings } = self.configuration.load(&process)?;
        for warning in warnings {
            warn!("{warning}");
        }

        let env = Env::production(process.quorum_runtime.clone());
        if self.rejoin {
            return Box::pin(self.run_rejoin(&config, &env, &mut process)).await;
        }

        let planning = async {
            let options = self.options().await?;
            Box::pin(recover::plan(&config, &env, options)).await.map_err(refusal)
        };
        let plan = tokio::select! {
            biased;
            () = &mut process.stop => return Err(Error::Interrupted),
            plan = Box::pin(planning) => plan?,
        };

        let mut report = Report::of(&plan, &config);
        if self.execute {
            report.executed(Box::pin(plan.execute()).await.map_err(refusal)?);
        }
        match self.output {
            Format::Table => write!(process.output, "{report}")?,
            Format::Json => {
                let json = serde_json::to_string_pretty(&report).map_err(std::io::Error::from)?;
                writeln!(process.output, "{json}")?;
            }
        }
        Ok(())
    }

    async fn options(&self) -> Result<RecoverOptions, Error> {
        let brokers = self.bootstrap.as_deref().map(Endpoint::parse_list).transpose();
        let brokers = brokers.map_err(|error| Error::Usage(format!("--bootstrap: {error}")))?;
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
        let mut options = RecoverOptions {
            use_own_store: self.use_own_store,
            brokers: brokers.into_iter().flatten().map(|at| (at.host, at.port)).collect(),
            cluster_id: self.cluster_id.clone(),
            expected_brokers: ids(&self.new_brokers),
            lost_brokers: ids(&self.lost_brokers),
            is_drill: self.drill,
            ..RecoverOptions::default()
        };
        if let Some(path) = &self.backup {
            options.restore = Some(read(path).await?);
        }
        for path in &self.survivor {
            options.survivors.push(read(path).await?);
        }
        Ok(options)
    }

    async fn run_rejoin(
        &self,
        config: &BrokerConfig,
        env: &Env,
        process: &mut Process,
    ) -> Result<(), Error> {
        let rejoin =
            recover::plan_rejoin(config, env, self.cluster_id.clone()).await.map_err(refusal)?;
        let (id, generation, out) = (config.node_id, rejoin.generation, &mut process.output);
        writeln!(
            out,
            "Controller {id} can join quorum generation {generation} with an empty store."
        )?;
        if !self.execute {
            let advice = "Add --execute to write that store. Partition logs are kept.";
            return Ok(writeln!(out, "This was a dry run. {advice}")?);
        }
        if let Some(aside) = rejoin.execute().await.map_err(refusal)? {
            writeln!(out, "The previous store is in {}.", aside.display())?;
        }
        Ok(writeln!(out, "Start the node, and then run `ottla cluster quorum add {id}`.")?)
    }
}

/// Reads a backup file or a stopped controller's directory.
async fn read(path: &Path) -> Result<(String, Backup), Error> {
    let (name, path) = (path.display().to_string(), path.to_owned());
    let read = blocking::spawn(move || tools::read_backup(&path)).await;
    let inconsistent = |_| Error::Ended(format!("the metadata log in {name} is inconsistent"));
    let backup = read.map_err(inconsistent)??;
    Ok((name, backup))
}

fn refusal(error: RecoverError) -> Error {
    use RecoverError::{
        DrillOnFormattedNode, DrillWithBucket, Foreign, NotController, NotEmpty, UnknownBroker,
        UnknownCluster,
    };
    match error {
        NotController
        | Foreign { .. }
        | UnknownCluster
        | NotEmpty(_)
        | DrillOnFormattedNode(_)
        | DrillWithBucket => Error::Usage(error.to_string()),
        UnknownBroker(_) => Error::NotFound(error.to_string()),
        _ => Error::Ended(error.to_string()),
    }
}
