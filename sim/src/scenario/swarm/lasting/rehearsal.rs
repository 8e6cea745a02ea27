//! `rehearsal-holds`: a loss is rehearsed through the APIs of `ottla cluster rehearse`, and then inflicted for good.
//!
//! Everything that was predicted to work must work. With one node or disk lost, everything that was predicted to
//! stop must also stop, and the controller must make the predicted decision. A trial is discarded if other
//! metadata changes between the reading and the loss.

mod probes;
mod reading;
mod trial;

use anyhow::{Context, Result};
use controller::rehearsal::gather;
use futures_util::future::join;
use metadata::{
    ClusterImage,
    rehearsal::{Inputs, Outcome, Plan, Prediction, Target, rehearse},
};
use protocol::{BrokerId, DirectoryId, TopicPartition, sometimes};
use simdisk::Call;
use tokio::time::sleep;

use self::{
    probes::{Probes, expect},
    reading::{Reaction, Reading},
    trial::Trial,
};
use super::{
    OPERATING_TIME,
    faults::{dispensable_nodes, take_down},
    operator::Operator,
};
use crate::{
    convergence,
    entity::{seq::SliceRandom, task_rng},
    machine::Machine,
    nemesis::{TEARDOWN_DELAY, restart::stop_or_kill},
    property::REHEARSAL_HOLDS,
    scenario::{
        checks::as_violation,
        group_fixture::{require, violation},
    },
    workload::Flush,
    world::World,
};

/// The restarts of a roll that are carried out. Each costs the start of a node.
const ROLL_STEPS_MAX: usize = 3;

pub(super) async fn run(world: &World, flush: Flush) -> Result<()> {
    let operator = Operator::new(world, flush).await?;
    operator.create_old_topic().await?;
    operator.create_fragile_topics().await?;
    convergence::wait_for_replication(world.clone()).await?;
    let probes = Box::pin(Probes::prepare(world)).await?;

    let cluster = world.client().await?;
    let reading = Reading::take(world).await?;
    let gathering = async || anyhow::Ok(gather(&cluster).await?);
    let inputs = Box::pin(expect(world, "reading the cluster", gathering)).await?;
    if !reading.is_settled() || !reading.is_current(&world.view.image()) {
        discard(world);
        return Ok(());
    }

    let rehearsal = Rehearsal { world, probes, reading, inputs };
    match Trial::draw(world) {
        Trial::Nodes { targets, nodes } => Box::pin(rehearsal.lose_nodes(targets, &nodes)).await,
        Trial::Disk(broker) => Box::pin(rehearsal.lose_disk(broker)).await,
        Trial::Roll => Box::pin(rehearsal.roll()).await,
    }
}

/// The marker counts the discarded trials.
fn discard(world: &World) {
    sometimes!("a rehearsal is discarded");
    world.trace.note("the rehearsal is discarded: the cluster is not the one that it has read");
}

/// `None` if the partition is predicted to stay as it is.
fn prediction_of<'a>(outcome: &'a Outcome, at: &TopicPartition) -> Option<&'a Prediction> {
    let is_about = |prediction: &&Prediction| {
        prediction.topic == at.topic.as_str() && prediction.partition == at.partition.0
    };
    outcome.partitions.iter().find(is_about)
}

/// A healthy cluster that has just been read.
struct Rehearsal<'a> {
    world: &'a World,
    probes: Probes<'a>,
    reading: Reading,
    inputs: Inputs,
}

impl Rehearsal<'_> {
    async fn lose_nodes(&self, targets: Vec<Target>, nodes: &[&Machine]) -> Result<()> {
        let world = self.world;
        let outcome = self.outcome_of(targets)?;
        let ids: Vec<BrokerId> = nodes.iter().map(|node| node.id()).collect();
        let is_same_loss =
            outcome.nodes.len() == ids.len() && ids.iter().all(|id| outcome.nodes.contains(&id.0));
        let details = format!("{} is taken for {:?}, but is {ids:?}", outcome.loss, outcome.nodes);
        require(is_same_loss, REHEARSAL_HOLDS, &details)?;

        // A voter that was behind may catch up, and save a quorum that was predicted to be lost.
        let are_all_live = self.inputs.nodes().iter().all(|node| node.is_live);
        let is_exact = ids.len() == 1 && (outcome.quorum.survives || are_all_live);
        if is_exact && !outcome.quorum.survives {
            let is_needed = dispensable_nodes(world).iter().all(|node| node.id() != ids[0]);
            let details = format!("the quorum survives the loss, against {:?}", outcome.quorum);
            require(is_needed, REHEARSAL_HOLDS, &details)?;
        }
        self.reading.check_record_loss(&outcome, |_, id| ids.contains(&id))?;

        world.trace.note(format_args!("nemesis: the rehearsed loss of {}", outcome.loss));
        for node in nodes {
            take_down(node);
        }

        if is_exact && outcome.quorum.survives && self.reading.image().brokers().is_active(ids[0]) {
            let id = ids[0];
            let is_fenced = |image: &ClusterImage| !image.brokers().is_active(id);
            let Some(reaction) = Reaction::wait(world, id, is_fenced).await else {
                let details = format!("broker {id} is not fenced, against {:?}", outcome.quorum);
                return Err(violation(REHEARSAL_HOLDS, details));
            };

            // Its leaders may drop the broker from their ISRs before it is fenced.
            if !self.check_reaction(&outcome, &reaction, Some(id))? {
                return Ok(());
            }
        }
        self.keep_loss(&outcome, is_exact).await
    }

    /// A write error takes one log directory offline. The simulated disk cannot aim it, so the pure part of the
    /// rehearsal runs once the directory is known, on the inputs from before.
    async fn lose_disk(&self, broker: &Machine) -> Result<()> {
        let (world, id) = (self.world, broker.id());
        let registered = self.reading.image().brokers().get(id).context("it is not registered")?;
        let failed_in = |image: &ClusterImage| -> Option<DirectoryId> {
            let current = image.brokers().get(id)?;
            registered.log_dirs.iter().copied().find(|dir| !current.has_online(*dir))
        };

        world.trace.note(format_args!("nemesis: the rehearsed loss of a disk of node {id}"));
        broker.disk().fail_after(Call::Write, 0);
        let reacting = Reaction::wait(world, id, |image| failed_in(image).is_some());
        let (reaction, ()) = join(reacting, self.probes.cause_write_on(id)).await;

        // The error may have hit a file outside the log directories.
        let Some(reaction) = reaction else {
            discard(world);
            return Ok(());
        };
        let directory = failed_in(&reaction.after).context("no directory has failed")?;

        let outcome = self.outcome_of(vec![Target::Disk(id, directory.to_string())])?;
        self.reading.check_record_loss(&outcome, |partition, replica| {
            replica == id && partition.directory(id) == Some(directory)
        })?;
        if !self.check_reaction(&outcome, &reaction, None)? {
            return Ok(());
        }

        sometimes!("a rehearsed disk fails");
        self.keep_loss(&outcome, true).await
    }

    /// Restarts a few nodes in the order of the roll. The leaders move on the way, so only the service is compared.
    async fn roll(&self) -> Result<()> {
        let world = self.world;
        let mut steps = self.outcomes(&Plan::Roll)?;
        steps.retain(|step| step.quorum.survives);
        steps.shuffle(&mut task_rng());
        steps.truncate(ROLL_STEPS_MAX);
        steps.sort_by_key(|step| step.nodes.first().copied());

        for step in &steps {
            if !self.reading.has_same_isrs(&world.view.image(), None) {
                discard(world);
                return Ok(());
            }
            let id = *step.nodes.first().context("a step of the roll has no node")?;
            let node = world.machine(BrokerId(id));

            world.trace.note(format_args!("nemesis: the rehearsed restart of node {id}"));
            stop_or_kill(node).await;
            Box::pin(self.probes.expect_service(step)).await?;
            Box::pin(self.probes.expect_refusals(step, &self.reading)).await?;

            sleep(TEARDOWN_DELAY).await;
            node.start();
            as_violation(REHEARSAL_HOLDS, node.wait_until_serving().await)?;
            convergence::wait_for_replication(world.clone()).await?;
            sometimes!("a rehearsed restart comes true");
        }
        Ok(())
    }

    fn outcomes(&self, plan: &Plan) -> Result<Vec<Outcome>> {
        let report = rehearse(&self.inputs, plan)?;
        let details = format!("every ISR is full, but the rehearsal finds {:?}", report.degraded);
        require(report.degraded.is_empty(), REHEARSAL_HOLDS, &details)?;
        Ok(report.losses)
    }

    fn outcome_of(&self, targets: Vec<Target>) -> Result<Outcome> {
        self.outcomes(&Plan::Lose(targets))?.pop().context("the report has no loss")
    }

    /// Compares the controller's decision with the prediction. `false` if the trial is discarded.
    fn check_reaction(
        &self,
        outcome: &Outcome,
        reaction: &Reaction,
        leaving: Option<BrokerId>,
    ) -> Result<bool> {
        if !self.reading.has_same_isrs(&reaction.before, leaving) {
            discard(self.world);
            return Ok(false);
        }

        // Leadership may leave an unreachable broker before it is fenced. The service is the same then.
        if self.reading.is_start_of(reaction) {
            self.reading.check_decision(outcome, &reaction.after)?;
            sometimes!("a rehearsal has predicted the controller's decision");
        }
        Ok(true)
    }

    /// Checks the service at once, and again when a leader that is cut off has given up.
    async fn keep_loss(&self, outcome: &Outcome, is_exact: bool) -> Result<()> {
        Box::pin(self.probes.expect_service(outcome)).await?;
        if is_exact {
            Box::pin(self.probes.expect_refusals(outcome, &self.reading)).await?;
        }

        sleep(OPERATING_TIME).await;
        Box::pin(self.probes.expect_service(outcome)).await?;
        sometimes!("a rehearsed loss comes true");
        Ok(())
    }
}
