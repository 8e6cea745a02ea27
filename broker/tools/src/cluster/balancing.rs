//! The parts that `ottla cluster rebalance` and `decommission` share.
//!
//! Both keep no state of their own: they read the cluster, plan, and start reassignments in
//! batches. After an interruption the started ones go on, and a new run plans the rest.

mod execute;
mod log_dirs;
mod report;
mod survey;
mod throttle;

use crate::prompt;
use clap::Args;
use client::{
    Admin, Cluster,
    admin::{ReassignmentOptions, ReassignmentTargets},
};
use metadata::balance::Goals;

pub(crate) use self::throttle::Rate;
use self::throttle::ThrottleOverride;
pub(super) use self::{
    execute::Execution,
    report::Report,
    survey::{Survey, describe_balancer},
    throttle::set_config,
};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Format, Output, ignore_broken_pipe},
};

/// The maximum number of plans in one run. A further plan covers the partitions that were already
/// moving, or were created meanwhile.
pub(super) const ROUNDS_MAX: usize = 20;

/// A command has time for a more complete plan than the controller makes in one round.
const WORK_FACTOR: u64 = 10;

#[derive(Debug, Args)]
pub(super) struct MoveFlags {
    /// Show the plan, and change nothing.
    #[arg(long, conflicts_with = "yes")]
    pub(super) dry_run: bool,
    /// Execute the plan without asking.
    #[arg(long, short)]
    yes: bool,
    /// Limit copying to this rate per broker, such as 20MB or 1GiB (per second), or `none`.
    ///
    /// It sets ottla.reassignment.throttle.bytes.per.second for the cluster, and restores that key
    /// when the moves have ended. After an interruption it stays set. Without this flag, the key's
    /// current value applies: 50MiB by default.
    #[arg(long, value_name = "RATE")]
    throttle: Option<Rate>,
    /// How many partitions a broker copies at the same time.
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..))]
    concurrency: u16,
    /// List at most this many moves. JSON output lists all.
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    limit: usize,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl MoveFlags {
    /// Connects, and reads the cluster.
    pub(super) async fn survey(&self, context: &mut Context) -> Result<Survey, Error> {
        self.connect.announce(context);
        let survey = self.connect.within(async {
            let cluster = self.connect.cluster(false).await?;
            if !self.dry_run {
                check_support(&cluster).await?;
            }
            Survey::of(cluster).await.map_err(explain_unsupported)
        });
        let survey = Box::pin(survey).await?;
        for (id, cause) in &survey.unreachable {
            context.warn(format!("broker {id} counts as down: {cause}"));
        }
        if !survey.is_ottla && self.throttle.is_some() {
            return Err(Error::Usage("--throttle needs an Ottla cluster".to_owned())
                .with_tip("on Apache Kafka, set the replication quotas of KIP-73 instead"));
        }
        Ok(survey)
    }

    /// Prints a plan for people. JSON is printed once, at the end.
    pub(super) fn show(&self, context: &mut Context, report: &Report) -> Result<(), Error> {
        match self.output.format {
            Format::Json => Ok(()),
            Format::Table => self.print(context, report, &report.plan_text(self.limit)),
        }
    }

    /// Prints the result: `text`, or the whole report as JSON.
    pub(super) fn print(
        &self,
        context: &mut Context,
        report: &impl serde::Serialize,
        text: &str,
    ) -> Result<(), Error> {
        ignore_broken_pipe(
            self.output.print_text(&mut *context.output, report, |_| text.to_owned()),
        )
    }

    /// Returns once the user has agreed.
    pub(super) async fn confirm(
        &self,
        context: &mut Context,
        survey: &Survey,
    ) -> Result<(), Error> {
        if !survey.is_ottla {
            context.warn("Apache Kafka does not throttle these moves, unless its quotas are set");
        }
        if self.yes {
            return Ok(());
        }
        let answer = match self.output.format {
            Format::Table => prompt::confirm(context, "Execute this plan?").await?,
            Format::Json => None,
        };
        match answer {
            Some(true) => Ok(()),
            Some(false) => Err(Error::Cluster("the plan was declined".to_owned())),
            None => Err(Error::Usage("the plan needs a confirmation".to_owned())
                .with_tip("--yes executes it, and --dry-run only shows it")),
        }
    }

    /// Runs `work` under `--throttle`.
    pub(super) async fn throttled<T>(
        &self,
        cluster: &Cluster,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let Some(rate) = self.throttle else { return work.await };
        let admin = Admin::new(cluster.clone());
        let throttle = self.connect.within(ThrottleOverride::set(&admin, rate)).await?;
        // After a failure, moves may still be running, and need the throttle.
        let result = work.await?;
        self.connect.within(throttle.restore(&admin)).await?;
        Ok(result)
    }
}

/// `goals`, with the work limit of a command.
pub(super) fn for_command(mut goals: Goals) -> Goals {
    goals.work_max = goals.work_max.saturating_mul(WORK_FACTOR);
    goals
}

/// An empty request shows whether reassignments would be refused, before anything else changes.
async fn check_support(cluster: &Cluster) -> Result<(), Error> {
    let (admin, nothing) = (Admin::new(cluster.clone()), ReassignmentTargets::new());
    let checked = admin.alter_partition_reassignments(&nothing, ReassignmentOptions::default());
    checked.await.map(drop).map_err(|error| explain_unsupported(error.into()))
}

fn explain_unsupported(error: Error) -> Error {
    match error {
        Error::Client(client::Error::UnsupportedVersion { .. }) => {
            Error::Cluster("this cluster cannot reassign partitions".to_owned())
        }
        error => error,
    }
}
