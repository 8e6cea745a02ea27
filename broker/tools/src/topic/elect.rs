//! `ottla topic elect`: preferred and unclean leader elections (ElectLeaders).

use std::{collections::BTreeMap, fmt::Write as _, io::BufWriter, time::Duration};

use clap::Args;
use client::{Admin, admin::Election};
use protocol::{ErrorCode, PartitionIndex, TopicName, TopicPartition};
use serde::Serialize;
use tokio::time::sleep;

use super::{
    explain::{
        Selection,
        gather::{describe, gather},
        loss::{Loss, UncleanElection},
        remedies::better_candidates,
        text::{count, wrap, write_elections},
    },
    partition_list::PartitionList,
};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    printable::printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla topic elect orders
  ottla topic elect orders --unclean --partition 3
  ottla topic elect orders --unclean --partition 3 --execute

Without --unclean, each partition's preferred replica becomes its leader if it is in the ISR. That
loses nothing. `ottla topic explain` lists the safer ways to repair an offline partition.";

/// The maximum number of partitions in one request. Each election is a metadata record.
const PARTITIONS_PER_REQUEST_MAX: usize = 1000;

/// How many partitions of a preview the text shows, and how many ranges of partitions in a line.
const SHOWN_MAX: usize = 20;

/// A Kafka broker may respond before its own metadata shows the new leaders.
const LEADER_LOOKUPS_MAX: usize = 10;
const LEADER_LOOKUP_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Elect {
    #[command(flatten)]
    selection: Selection,
    /// Give offline partitions a leader that may lack records. A dry run unless --execute is given.
    #[arg(long)]
    unclean: bool,
    /// Hold the unclean election. The lost records cannot be recovered.
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Elections {
    topic: String,
    /// `preferred` or `unclean`.
    election: &'static str,
    executed: bool,
    partitions: Vec<PartitionResult>,
}

#[derive(Serialize)]
struct PartitionResult {
    partition: i32,
    outcome: Outcome,
    /// The leader after the command.
    leader: Option<i32>,
    error: Option<String>,
    /// The preview from just before the election.
    unclean_election: Option<UncleanElection>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    Elected,
    /// A dry run: the partition needs an election.
    Planned,
    NotNeeded,
    Failed,
}

impl Elect {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let name = self.selection.topic.name();
        let (admin, mut partitions) = match self.unclean {
            true => self.plan_unclean(&name, &mut context).await?,
            false => self.plan_preferred(&name).await?,
        };
        let executed = self.execute || !self.unclean;
        if executed {
            let election = if self.unclean { Election::Unclean } else { Election::Preferred };
            hold(&admin, &name, election, &mut partitions).await;
            find_leaders(&admin, &name, self.unclean, &mut partitions).await;
        }
        let election = if self.unclean { "unclean" } else { "preferred" };
        let elections = Elections { topic: name.to_string(), election, executed, partitions };
        let text = |elections: &Elections| self.text(elections);
        let out = &mut BufWriter::new(&mut *context.output);
        ignore_broken_pipe(self.output.print_text(out, &elections, text))?;
        match elections.partitions.iter().filter(|it| it.outcome == Outcome::Failed).count() {
            0 => Ok(()),
            failed => {
                let explain = self.selection.commands(&self.connect).explain();
                Err(Error::Cluster(format!("the election failed for {}", count(failed))).with_tip(
                    format!("`{}` shows the state of their replicas", printable(&explain)),
                ))
            }
        }
    }

    async fn plan_preferred(
        &self,
        name: &TopicName,
    ) -> Result<(Admin, Vec<PartitionResult>), Error> {
        if !self.selection.replica_dirs.is_empty() {
            return Err(Error::Usage("--replica-dir applies only to --unclean".to_owned()));
        }
        let admin = Admin::new(self.connect.cluster(false).await?);
        let topic = describe(&admin, name, self.selection.partitions().as_ref()).await?;
        // The controller decides which need an election: this broker's metadata may be stale.
        let planned = topic.partitions.iter().map(|partition| PartitionResult {
            partition: partition.partition_index.0,
            outcome: Outcome::Planned,
            leader: Some(partition.leader_id.0).filter(|id| *id >= 0),
            error: None,
            unclean_election: None,
        });
        Ok((admin, planned.collect()))
    }

    /// Plans only the partitions that are offline now, so that none is elected without a preview.
    async fn plan_unclean(
        &self,
        name: &TopicName,
        context: &mut Context,
    ) -> Result<(Admin, Vec<PartitionResult>), Error> {
        let (selected, dirs) = (self.selection.partitions(), &self.selection.replica_dirs);
        let (facts, admin) = Box::pin(gather(&self.connect, name, selected.as_ref(), dirs)).await?;
        if !facts.has_controller {
            return Err(Error::Cluster("no active controller, so no leader can be elected".into())
                .with_tip("start or reconnect a majority of the controllers"));
        }
        facts.notes.iter().for_each(|note| context.note(printable(note)));
        let planned = facts.partitions.iter().map(|(index, partition)| {
            let leader = partition.state.leader.map(|id| id.0);
            let preview = leader.is_none().then(|| UncleanElection::preview(&facts, partition));
            let (outcome, error) = match preview.as_ref().map(|preview| preview.winner) {
                None => (Outcome::NotNeeded, None),
                Some(Some(_)) => (Outcome::Planned, None),
                Some(None) => (Outcome::Failed, Some("no replica can lead".to_owned())),
            };
            PartitionResult {
                partition: index.0,
                outcome,
                leader,
                error,
                unclean_election: preview,
            }
        });
        Ok((admin, planned.collect()))
    }

    fn text(&self, elections: &Elections) -> String {
        let mut text = String::new();
        let previews = elections.partitions.iter().filter(|it| it.outcome != Outcome::NotNeeded);
        let previews: Vec<_> =
            previews.filter_map(|it| Some((it.partition, it.unclean_election.as_ref()?))).collect();
        if !previews.is_empty() {
            write_elections(&mut text, "", &previews, SHOWN_MAX);
            text.push('\n');
        }
        let mut lines: BTreeMap<(Outcome, String), Vec<i32>> = BTreeMap::new();
        for result in &elections.partitions {
            let key = (result.outcome, result.line(self.unclean));
            lines.entry(key).or_default().push(result.partition);
        }
        for ((_, line), partitions) in lines {
            let noun = if partitions.len() == 1 { "partition" } else { "partitions" };
            let list = PartitionList::of(partitions).abbreviated(SHOWN_MAX);
            _ = writeln!(text, "{noun} {list}: {}", printable(&line));
        }
        let with = |outcome| elections.partitions.iter().filter(move |it| it.outcome == outcome);
        let previews = |outcome| with(outcome).filter_map(|it| it.unclean_election.as_ref());
        if with(Outcome::Planned).next().is_some() {
            let loss = Loss::total(previews(Outcome::Planned));
            _ = writeln!(text, "\nThis was a dry run. The election would lose {loss}.");
            if let Some(advice) = better_candidates(previews(Outcome::Planned)) {
                wrap(&mut text, "", &advice);
            }
            let commands = self.selection.commands(&self.connect);
            let command = commands.elect_unclean(self.selection.partitions().as_ref(), true);
            _ = writeln!(text, "To hold it:\n  {}", printable(&command));
        } else if previews(Outcome::Elected).next().is_some() {
            // The preview has the loss of every candidate, so an unexpected winner's is known too.
            let actual = with(Outcome::Elected).filter_map(|result| {
                let mut election = result.unclean_election.clone()?;
                election.winner = result.leader.or(election.winner);
                Some(election)
            });
            let loss = Loss::total(&actual.collect::<Vec<_>>());
            _ = writeln!(text, "\nThe election lost {loss}.");
        }
        text
    }
}

impl PartitionResult {
    fn line(&self, is_unclean: bool) -> String {
        let expected = self.unclean_election.as_ref().and_then(|preview| preview.winner);
        match (self.outcome, self.leader, expected) {
            (Outcome::Elected, Some(leader), Some(expected)) if leader != expected => {
                format!("elected broker {leader}, not broker {expected} as previewed")
            }
            (Outcome::Elected, Some(leader), _) => format!("elected broker {leader}"),
            (Outcome::Elected, None, _) => "elected a leader".to_owned(),
            (Outcome::Planned, ..) => format!("would elect broker {}", expected.unwrap_or(-1)),
            (Outcome::NotNeeded, ..) if is_unclean => "not offline".to_owned(),
            (Outcome::NotNeeded, ..) => "the preferred replica already leads".to_owned(),
            (Outcome::Failed, ..) => format!("failed: {}", self.error.as_deref().unwrap_or("")),
        }
    }
}

/// Holds the planned elections. A failed request fails only its own partitions and the later ones,
/// so that the earlier elections are still reported.
async fn hold(admin: &Admin, name: &TopicName, election: Election, all: &mut [PartitionResult]) {
    let at = |result: &PartitionResult| TopicPartition {
        topic: name.clone(),
        partition: PartitionIndex(result.partition),
    };
    let mut planned: Vec<_> = all.iter_mut().filter(|it| it.outcome == Outcome::Planned).collect();
    let mut failure = None;
    for chunk in planned.chunks_mut(PARTITIONS_PER_REQUEST_MAX) {
        let partitions: Vec<_> = chunk.iter().map(|result| at(result)).collect();
        let results = match failure.take() {
            None => admin.elect_leaders(election, Some(&partitions)).await,
            Some(error) => Err(error),
        };
        for result in chunk {
            let error = match &results {
                Ok(results) => results.get(&at(result)).and_then(|it| it.as_ref().err()),
                Err(error) => Some(error),
            };
            (result.outcome, result.error) = match error.map(|error| (error.code(), error)) {
                None => (Outcome::Elected, None),
                Some((Some(ErrorCode::ElectionNotNeeded), _)) => (Outcome::NotNeeded, None),
                Some((Some(ErrorCode::PreferredLeaderNotAvailable), _)) => {
                    (Outcome::Failed, Some("the preferred replica is not in the ISR".to_owned()))
                }
                // The code alone, so that partitions with one error share a line.
                Some((Some(code), _)) => (Outcome::Failed, Some(code.to_string())),
                Some((None, error)) => (Outcome::Failed, Some(error.to_string())),
            };
        }
        failure = results.err();
    }
}

/// Looks up the new leaders. One that the broker does not show in time stays unknown.
async fn find_leaders(
    admin: &Admin,
    name: &TopicName,
    is_unclean: bool,
    all: &mut [PartitionResult],
) {
    let mut unknown: BTreeMap<_, _> = all
        .iter_mut()
        .filter(|result| result.outcome == Outcome::Elected)
        .map(|result| (result.partition, result))
        .collect();
    unknown.values_mut().for_each(|result| result.leader = None);
    for attempt in 0..LEADER_LOOKUPS_MAX {
        if unknown.is_empty() {
            return;
        }
        if attempt > 0 {
            sleep(LEADER_LOOKUP_PAUSE).await;
        }
        let Ok(topic) = admin.describe_topic_partitions(name).await else { return };
        for partition in topic.partitions {
            let leader = partition.leader_id;
            let is_new = is_unclean || partition.replica_nodes.first() == Some(&leader);
            if leader.0 >= 0
                && is_new
                && let Some(result) = unknown.remove(&partition.partition_index.0)
            {
                result.leader = Some(leader.0);
            }
        }
    }
}
