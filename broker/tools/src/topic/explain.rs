//! `ottla topic explain`: why partitions are offline, under min ISR or lagging, and how to repair
//! them.
//!
//! `gather` performs all I/O and returns the `facts`. `report` turns them into a diagnosis, with
//! `cause`, `loss` and `remedies`, and `text` prints it. `topic elect` shares these modules.

mod cause;
pub(super) mod commands;
pub(super) mod facts;
pub(super) mod gather;
pub(super) mod loss;
mod probe;
pub(super) mod remedies;
mod replica_dirs;
mod report;
pub(super) mod text;

use std::{io::BufWriter, path::PathBuf};

use clap::Args;

use self::commands::Commands;
use super::partition_list::PartitionList;
use crate::{
    Context, Error,
    connect::{Connect, TopicArgument},
    output::{Format, Output, ignore_broken_pipe},
};

const EXAMPLES: &str = "\
Examples:
  ottla topic explain orders
  ottla topic explain orders --partition 3 --replica-dir /mnt/broker-1
  ottla topic explain orders -o json

Partitions with the same causes are shown together. The command changes nothing.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Explain {
    #[command(flatten)]
    selection: Selection,
    /// Show at most this many problems, and this many partitions of each. JSON has all.
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Exit with code 1 unless every partition is healthy and a controller is active.
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The partitions to examine, and the directories that add to their facts.
#[derive(Debug, Args)]
pub(super) struct Selection {
    #[command(flatten)]
    pub(super) topic: TopicArgument,
    /// Only these partitions, such as 3 or 0,4-7 [default: all].
    #[arg(long = "partition", short, value_name = "LIST")]
    partitions: Vec<PartitionList>,
    /// A log directory of a broker that is down, to count the loss of an unclean election. It is
    /// only read. May be repeated.
    #[arg(long = "replica-dir", value_name = "DIR")]
    pub(super) replica_dirs: Vec<PathBuf>,
}

impl Selection {
    /// None selects all partitions.
    pub(super) fn partitions(&self) -> Option<PartitionList> {
        PartitionList::union(&self.partitions)
    }

    pub(super) fn commands(&self, connect: &Connect) -> Commands {
        Commands {
            topic: self.topic.name().to_string(),
            bootstrap: connect.bootstrap().to_owned(),
            command_config: connect.command_config().map(PathBuf::from),
            replica_dirs: self.replica_dirs.clone(),
        }
    }
}

impl Explain {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (name, selected) = (self.selection.topic.name(), self.selection.partitions());
        let dirs = &self.selection.replica_dirs;
        let (facts, _) = gather::gather(&self.connect, &name, selected.as_ref(), dirs).await?;
        let commands = self.selection.commands(&self.connect);
        let limit = match self.output.format {
            Format::Table => self.limit as usize,
            Format::Json => usize::MAX,
        };
        let report = report::diagnose(&facts, &commands, limit);
        let text = |report: &report::Report| text::report(report, &commands, limit);
        let out = &mut BufWriter::new(&mut *context.output);
        ignore_broken_pipe(self.output.print_text(out, &report, text))?;
        match report.partitions - report.healthy_partitions {
            degraded @ 1.. if self.check => {
                Err(Error::Cluster(format!("topic {name}: {} degraded", text::count(degraded))))
            }
            _ if self.check && !report.active_controller => {
                Err(Error::Cluster("no active controller".to_owned()))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
