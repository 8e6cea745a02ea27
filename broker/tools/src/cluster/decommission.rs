//! `ottla cluster decommission`: moves all replicas off a broker, and unregisters it once it is down.
//!
//! As in KIP-1066, the broker is cordoned first, so that it gets no new replicas meanwhile.

use std::{collections::BTreeSet, time::Duration};

use clap::Args;
use client::{
    Admin,
    admin::{ConfigChange, ConfigResource, ReassignmentOptions, ReassignmentTargets},
};
use metadata::{
    CORDONED_LOG_DIRS,
    balance::{Blocked, BrokerState, Goals, Obstacle, Plan, plan, without_lost_targets},
};
use protocol::{BrokerId, ErrorCode, TopicPartition};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use super::{
    balancing::{
        Execution, MoveFlags, ROUNDS_MAX, Report, Survey, describe_balancer, for_command,
        set_config,
    },
    status::counted,
};
use crate::{Context, Error, printable::printable, trash::sole_copies};

const EXAMPLES: &str = "\
Examples:
  ottla cluster decommission 4 --dry-run
  ottla cluster decommission 4 --throttle 20MB
  ottla cluster decommission 4 --undo

A broker that is down is also unregistered. One that runs stays registered and cordoned: stop it,
and run the command again. It is safe to interrupt, and to run again.";

/// The maximum number of partitions in one request.
const PARTITIONS_PER_REQUEST_MAX: usize = 1000;

/// How long a broker may take to report that it is uncordoned, which it does in a heartbeat.
const UNCORDON_TIME_MAX: Duration = Duration::from_secs(5);
const UNCORDON_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Decommission {
    /// The broker's `node.id`. It may be running, down, or already unregistered.
    #[arg(value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    id: i32,
    /// Move a replica even if its partition is then in fewer racks.
    #[arg(long)]
    allow_fewer_racks: bool,
    /// Uncordon the broker, and cancel the moves off it that are in progress.
    #[arg(long, conflicts_with_all = ["dry_run", "throttle", "allow_fewer_racks"])]
    undo: bool,
    #[command(flatten)]
    flags: MoveFlags,
}

#[derive(Serialize)]
struct Decommissioned<'a> {
    broker: i32,
    /// `planned`, `empty` (it still runs, cordoned) or `unregistered`.
    outcome: &'static str,
    #[serde(flatten)]
    report: &'a Report,
}

#[derive(Serialize)]
struct Undone {
    broker: i32,
    /// Always `undone`.
    outcome: &'static str,
    cancelled: usize,
}

impl Decommission {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let (flags, id) = (&self.flags, self.id());
        let mut survey = flags.survey(&mut context).await?;
        let mut partitions = survey.layout.topics.values().flatten();
        let has_replicas = partitions.any(|partition| partition.replicas.contains(&id));
        if survey.broker(id).is_none() && !has_replicas && self.moving(&survey).is_empty() {
            return Err(Error::NotFound(format!(
                "broker {id} is not registered, and has no replicas"
            ))
            .with_tip("`ottla cluster status` lists the brokers"));
        }

        if self.undo {
            return Box::pin(flags.connect.within(self.undo(&mut context, &survey))).await;
        }

        let planned = self.plan(&mut survey)?;
        let mut report = Report::of(&survey.layout, &planned, self.moving(&survey).len());
        flags.show(&mut context, &report)?;
        if survey.is_ottla {
            Box::pin(sole_copies::warn(&mut context, &survey.cluster, id)).await;
        }
        if flags.dry_run {
            let view = Decommissioned { broker: self.id, outcome: "planned", report: &report };
            return flags.print(&mut context, &view, "dry run: nothing changed\n");
        }

        flags.confirm(&mut context, &survey).await?;
        self.cordon(&mut context, &survey, ConfigChange::set(CORDONED_LOG_DIRS, "*")).await?;
        let cluster = survey.cluster.clone();
        let rounds = Box::pin(self.empty(&mut context, survey, planned, &mut report));
        let survey = flags.throttled(&cluster, rounds).await?;

        report.executed = true;
        let (outcome, text) = Box::pin(self.retire(&mut context, &survey)).await?;
        let text = format!("{}\n{text}\n", report.outcome_text());
        flags.print(
            &mut context,
            &Decommissioned { broker: self.id, outcome, report: &report },
            &text,
        )
    }

    fn id(&self) -> BrokerId {
        BrokerId(self.id)
    }

    /// The partitions on the broker that are being reassigned.
    fn moving(&self, survey: &Survey) -> BTreeSet<TopicPartition> {
        let own = survey.reassignments.iter().filter(|(_, it)| it.replicas.contains(&self.id()));
        own.map(|(name, _)| name.clone()).collect()
    }

    /// Plans the moves, and refuses if any replica would have to stay.
    fn plan(&self, survey: &mut Survey) -> Result<Plan, Error> {
        survey.layout.brokers.entry(self.id()).or_default().state = BrokerState::Leaving;
        let mut goals = for_command(Goals::EVACUATE);
        goals.allows_fewer_racks = self.allow_fewer_racks;
        let planned = plan(&survey.layout, &goals);
        self.check(&planned.blocked)?;
        if !self.moving(survey).is_empty() {
            // The partitions that have to wait for a later round must be movable too.
            let mut later = survey.layout.clone();
            later.topics.values_mut().flatten().for_each(|it| it.is_reassigning = false);
            self.check(&plan(&later, &goals).blocked)?;
        }
        Ok(planned)
    }

    fn check(&self, blocked: &[Blocked]) -> Result<(), Error> {
        let Some(first) = blocked.first() else { return Ok(()) };
        let tip = match first.obstacle {
            Obstacle::Offline => "`ottla topic explain` shows how to bring the partition back",
            Obstacle::TooFewBrokers { .. } => {
                "add or uncordon a broker first, or lower the replication factor"
            }
            Obstacle::TooFewRacks => "add a broker to its rack first, or pass --allow-fewer-racks",
            Obstacle::NoSpace { .. } => "free disk space, or add a broker first",
        };
        let (count, reason) = (counted(blocked.len(), "replica"), printable(&first.to_string()));
        let message = format!("{count} cannot leave broker {}: {reason}", self.id);
        Err(Error::Cluster(message).with_tip(tip))
    }

    async fn cordon(
        &self,
        context: &mut Context,
        survey: &Survey,
        change: ConfigChange,
    ) -> Result<(), Error> {
        let Some(broker) = survey.broker(self.id()) else { return Ok(()) };
        let (admin, resource) =
            (Admin::new(survey.cluster.clone()), ConfigResource::Broker(self.id()));
        match self.flags.connect.within(set_config(&admin, resource, change)).await {
            // A Kafka broker refuses to alter the configuration of another.
            Err(error) if broker.is_fenced && !survey.is_ottla => {
                context
                    .warn(format!("cannot change {CORDONED_LOG_DIRS} while it is down: {error}"));
                Ok(())
            }
            result => result,
        }
    }

    /// Executes plans until the broker has no replica, and returns the cluster at that time.
    async fn empty(
        &self,
        context: &mut Context,
        mut survey: Survey,
        mut planned: Plan,
        report: &mut Report,
    ) -> Result<Survey, Error> {
        let connect = &self.flags.connect;
        for _ in 0..ROUNDS_MAX {
            connect.within(self.stop_moves_to_it(&survey)).await?;
            let execution =
                Execution::new(&self.flags, &survey, planned.moves, self.moving(&survey));
            report.skipped += execution.run(context).await?;
            survey = Box::pin(connect.within(Survey::of(survey.cluster))).await?;
            planned = self.plan(&mut survey)?;
            if planned.moves.is_empty() && self.moving(&survey).is_empty() {
                return Ok(survey);
            }
            report.extend(Report::of(&survey.layout, &planned, 0));
        }
        Err(Error::Cluster(format!(
            "broker {} still has replicas after {ROUNDS_MAX} plans",
            self.id
        ))
        .with_tip("check that no other tool is reassigning partitions, and run it again"))
    }

    /// Takes the broker out of the reassignments that add it. If it is down, they never complete.
    async fn stop_moves_to_it(&self, survey: &Survey) -> Result<(), Error> {
        let targets = survey.reassignments.iter().filter_map(|(name, it)| {
            let (adding, removing) = (&it.adding_replicas, &it.removing_replicas);
            let target =
                without_lost_targets(&it.replicas, adding, removing, |id| id == self.id())?;
            Some((name.clone(), Some(target)))
        });
        alter(survey, targets.collect()).await.map(drop)
    }

    /// Unregisters the empty broker if it is down. Returns the outcome, and its description.
    async fn retire(
        &self,
        context: &mut Context,
        survey: &Survey,
    ) -> Result<(&'static str, String), Error> {
        let (id, admin) = (self.id(), Admin::new(survey.cluster.clone()));
        let quorum = self.flags.connect.within(async { Ok(admin.describe_quorum().await?) }).await;
        if quorum.is_ok_and(|quorum| quorum.voters.iter().any(|voter| voter.replica_id == id)) {
            context.note(format!(
                "node {id} is also a voter of the controller quorum: to retire the node, run \
                 `ottla cluster quorum remove {id}`"
            ));
        }
        match survey.broker(id) {
            Some(broker) if !broker.is_fenced => {
                let text = format!(
                    "broker {id} is empty and cordoned: stop it, then run this command again to \
                     unregister it"
                );
                return Ok(("empty", text));
            }
            Some(_) => {
                // Otherwise a later broker with this id would start cordoned.
                self.cordon(context, survey, ConfigChange::delete(CORDONED_LOG_DIRS)).await?;
                self.flags.connect.within(async { Ok(admin.unregister_broker(id).await?) }).await?;
            }
            None => {}
        }
        Ok(("unregistered", format!("broker {id} is empty and unregistered")))
    }

    async fn undo(&self, context: &mut Context, survey: &Survey) -> Result<(), Error> {
        let id = self.id();
        if survey.broker(id).is_none() {
            return Err(Error::Cluster(format!("broker {id} is not registered"))
                .with_tip("start it, and it registers again"));
        }
        self.cordon(context, survey, ConfigChange::delete(CORDONED_LOG_DIRS)).await?;
        let leaving =
            survey.reassignments.iter().filter(|(_, it)| it.removing_replicas.contains(&id));
        let cancelled =
            alter(survey, leaving.map(|(name, _)| (name.clone(), None)).collect()).await?;
        let uncordoned = async {
            while let Ok(Some(described)) = describe_balancer(&survey.cluster).await
                && described
                    .brokers
                    .iter()
                    .any(|it| it.broker_id == id && it.is_active && it.is_cordoned)
            {
                sleep(UNCORDON_POLL_INTERVAL).await;
            }
        };
        if timeout(UNCORDON_TIME_MAX, uncordoned).await.is_err() {
            context.warn(format!(
                "broker {id} is still cordoned: check its static {CORDONED_LOG_DIRS}"
            ));
        }
        let text = format!(
            "broker {id} takes replicas again; cancelled {}\n`ottla cluster rebalance` gives it \
             its share back\n",
            counted(cancelled, "reassignment")
        );
        self.flags.print(context, &Undone { broker: self.id, outcome: "undone", cancelled }, &text)
    }
}

/// Changes or cancels reassignments, and returns how many were still in progress.
async fn alter(
    survey: &Survey,
    targets: Vec<(TopicPartition, Option<Vec<BrokerId>>)>,
) -> Result<usize, Error> {
    let (admin, mut count) = (Admin::new(survey.cluster.clone()), 0);
    for chunk in targets.chunks(PARTITIONS_PER_REQUEST_MAX) {
        let targets: ReassignmentTargets = chunk.iter().cloned().collect();
        let results = admin.alter_partition_reassignments(&targets, ReassignmentOptions::default());
        for result in results.await?.into_values() {
            match result {
                Ok(()) => count += 1,
                Err(error) if error.code() == Some(ErrorCode::NoReassignmentInProgress) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(count)
}
