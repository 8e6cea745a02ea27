//! `ottla cluster rebalance`: evens out replicas, leaders and bytes over the brokers.

use clap::Args;
use client::{Admin, admin::Election};
use metadata::balance::{BrokerState, Goals, Plan, plan};

use super::balancing::{Execution, MoveFlags, ROUNDS_MAX, Report, Survey, for_command};
use crate::{Context, Error};

const EXAMPLES: &str = "\
Examples:
  ottla cluster rebalance --dry-run
  ottla cluster rebalance --throttle 20MB
  ottla cluster rebalance --yes -o json

It is safe to interrupt: the moves that have started go on, and the next run plans the rest.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Rebalance {
    #[command(flatten)]
    flags: MoveFlags,
}

impl Rebalance {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let flags = &self.flags;
        let survey = flags.survey(&mut context).await?;
        let planned = plan(&survey.layout, &for_command(Goals::REBALANCE));
        let mut report = Report::of(&survey.layout, &planned, survey.reassignments.len());
        flags.show(&mut context, &report)?;
        warn_of_limits(&mut context, &survey, &planned);
        let is_empty = planned.moves.is_empty() && survey.reassignments.is_empty();
        if flags.dry_run {
            let text = if is_empty { "nothing to move\n" } else { "dry run: nothing changed\n" };
            return flags.print(&mut context, &report, text);
        }
        if !planned.moves.is_empty() {
            flags.confirm(&mut context, &survey).await?;
        }
        let cluster = survey.cluster.clone();
        if !is_empty {
            let rounds = Box::pin(self.execute(&mut context, survey, planned, &mut report));
            flags.throttled(&cluster, rounds).await?;
            report.executed = true;
        }
        // An interrupted run may have left moves that ended without their election.
        let admin = Admin::new(cluster);
        let elect = async { Ok(admin.elect_leaders(Election::Preferred, None).await?) };
        let elected = flags.connect.within(elect).await?.values().flatten().count();
        let mut text = if is_empty { "nothing to move".to_owned() } else { report.outcome_text() };
        if elected > 0 {
            text.push_str(&format!("; elected the preferred leader of {elected}"));
        }
        flags.print(&mut context, &report, &format!("{text}\n"))
    }

    async fn execute(
        &self,
        context: &mut Context,
        mut survey: Survey,
        mut planned: Plan,
        report: &mut Report,
    ) -> Result<(), Error> {
        let flags = &self.flags;
        for _ in 0..ROUNDS_MAX {
            // The plan had to leave these partitions out.
            let is_complete = survey.reassignments.is_empty() && !planned.is_partial;
            let awaited = survey.reassignments.keys().cloned().collect();
            let execution = Execution::new(flags, &survey, planned.moves, awaited);
            report.skipped += execution.run(context).await?;
            if is_complete {
                return Ok(());
            }
            survey = Box::pin(flags.connect.within(Survey::of(survey.cluster))).await?;
            planned = plan(&survey.layout, &for_command(Goals::REBALANCE));
            if planned.moves.is_empty() {
                return Ok(());
            }
            let later = Report::of(&survey.layout, &planned, survey.reassignments.len());
            flags.show(context, &later)?;
            flags.confirm(context, &survey).await?;
            report.extend(later);
        }
        Err(Error::Cluster(format!("the brokers are still uneven after {ROUNDS_MAX} plans"))
            .with_tip("check that no other tool is reassigning partitions, and run it again"))
    }
}

/// Says why the result may be less even than expected.
fn warn_of_limits(context: &mut Context, survey: &Survey, planned: &Plan) {
    for (id, (load, _)) in &planned.loads {
        let broker = survey.layout.brokers.get(id).cloned().unwrap_or_default();
        match broker.state {
            BrokerState::Down if load.replicas > 0 => context.warn(format!(
                "broker {id} is down, so its partitions stay where they are; if it will not \
                 return, run `ottla cluster decommission {id}`"
            )),
            BrokerState::Open if broker.free_bytes == Some(0) => {
                context.warn(format!("broker {id} is full, and gets no replicas"));
            }
            _ => {}
        }
    }
    if planned.is_partial {
        context.note("the planner reached its work limit; a further plan follows this one");
    }
}
