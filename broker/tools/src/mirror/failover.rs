//! `ottla mirror failover`: makes topics writable without the source, and reports the possible loss.

mod differences;

use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use protocol::api::{describe_mirrors::DescribedMirror, manage_mirror::FAIL_OVER};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout_at};

use self::differences::Differences;
use super::{
    NEXT_STEPS, Target,
    selection::{POLL_INTERVAL, Selection, is_outage, is_writable, pattern},
    view::{PartitionView, known, names, seconds, sum},
};
use crate::{
    Context, Error,
    cluster::counted,
    output::{Table, ignore_broken_pipe, optional_cell},
    printable,
};

/// The default limit of the wait for the leaders. It covers an election.
const LEADER_WAIT: Duration = Duration::from_secs(30);

const EXAMPLES: &str = "\
A failover cannot be undone. While the source is reachable, `ottla mirror promote` loses nothing.
The command waits for the partitions' leaders for 30 s, or for --timeout.

Examples:
  ottla mirror failover standby --dry-run
  ottla mirror failover standby --topics 'orders|payments' -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Failover {
    /// Fail over only the topics whose whole name matches [default: all, which ends the mirror].
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    topics: Option<String>,
    /// Print the report, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Serialize)]
pub(super) struct Report {
    mirror: String,
    outcome: &'static str,
    topics: Vec<String>,
    offsets_age_ms: Option<i64>,
    /// `None` if that of any partition is unknown, or a topic has no copy.
    missing_records: Option<i64>,
    aborted_transactions: i64,
    partitions: Vec<Loss>,
    #[serde(flatten)]
    differences: Differences,
}

#[derive(Serialize)]
struct Loss {
    topic: String,
    partition: i32,
    writable: bool,
    copied_end_offset: Option<i64>,
    source_end_offset: Option<i64>,
    /// As of the last contact with the source. `None` for a failed copy, whose source has other records.
    missing_records: Option<i64>,
    contact_age_ms: Option<i64>,
    /// It includes those that the leader has yet to abort.
    aborted_transactions: i32,
    /// Why the partition was not being copied.
    problem: Option<String>,
}

impl Failover {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let Target { name, connect, output } = &self.target;
        connect.announce(&mut context);
        let deadline = Instant::now() + connect.timeout.explicit().unwrap_or(LEADER_WAIT);
        let start = async {
            let admin = self.target.admin().await?;
            // A stopped mirror may no longer have the source's ends, or the age of the offsets.
            let before = self.target.describe(&admin).await?;
            let selection = Selection::new(self.topics.as_deref(), &before)?;
            self.target.manage(&admin, &selection.request(name, FAIL_OVER, self.dry_run)).await?;
            Ok((admin, before, selection))
        };
        let (admin, before, mut selection) = connect.within(start).await?;
        let was_done = selection.is_stopped(&before) && !selection.is_promoting(&before);
        let outcome = match (self.dry_run, was_done) {
            (true, _) => "dry-run",
            (false, false) => "failed-over",
            (false, true) => {
                selection.include_earlier();
                "already-writable"
            }
        };
        let mut after = before.clone();
        let waiting = async {
            if self.dry_run {
                return Ok(());
            }
            loop {
                match self.target.describe(&admin).await {
                    Ok(mirror) => after = mirror,
                    Err(error) if is_outage(&error) => {}
                    Err(error) => return Err(error),
                }
                if selection.is_stopped(&after) && selection.unwritable(&after).is_empty() {
                    return Ok(());
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let waited = timeout_at(deadline, Box::pin(waiting)).await;
        // The failover has happened, so its report comes before any error.
        let report = Report::new(outcome, &selection, &before, &after);
        ignore_broken_pipe(output.print_text(&mut *context.output, &report, Report::text))?;
        waited.unwrap_or_else(|_| {
            Err(Error::Cluster(format!(
                "the failover of mirror {name} is stored, but these partitions are not writable \
                 yet: {}",
                names(&selection.unwritable(&after))
            ))
            .with_tip("each becomes writable once it has a leader: see `ottla topic explain`"))
        })
    }
}

impl Report {
    /// Combines the descriptions from before and after the failover. A new leader knows less.
    pub(super) fn new(
        outcome: &'static str,
        selection: &Selection,
        before: &DescribedMirror,
        after: &DescribedMirror,
    ) -> Self {
        let mut earlier = BTreeMap::new();
        for topic in &before.topics {
            let views = topic.partitions.iter().map(PartitionView::of);
            earlier.extend(views.map(|view| ((topic.topic_id, view.partition), view)));
        }

        let differences = Differences::new(selection, before);
        let mut partitions = Vec::new();
        for topic in selection.topics(after) {
            let failure = differences.failed_copy(topic.name.as_str());
            for now in topic.partitions.iter().map(PartitionView::of) {
                let then = earlier.remove(&(topic.topic_id, now.partition)).unwrap_or_default();
                let is_same_leader = now.leader == then.leader;
                // Only the leader that aborts a transaction counts it.
                let aborted = now.aborted_transactions.saturating_add(now.open_transactions);
                let copied = now.copied_end_offset.or(then.copied_end_offset);
                let source = now.source_end_offset.or(then.source_end_offset);
                let missing = source.zip(copied).map(|(source, copied)| (source - copied).max(0));
                partitions.push(Loss {
                    topic: topic.name.to_string(),
                    partition: now.partition,
                    writable: is_writable(topic, &now),
                    copied_end_offset: copied,
                    source_end_offset: source,
                    missing_records: missing.filter(|_| failure.is_none()),
                    contact_age_ms: now.contact_age_ms.or(then.contact_age_ms),
                    aborted_transactions: match is_same_leader {
                        true => aborted,
                        false => aborted.max(then.open_transactions),
                    },
                    problem: failure
                        .map(str::to_owned)
                        .or_else(|| then.problem.map(|problem| problem.cause)),
                });
            }
        }

        let missing: Option<Vec<_>> = partitions.iter().map(|it| it.missing_records).collect();
        let missing = missing.filter(|_| differences.uncopied_topics.is_empty());
        Self {
            mirror: after.name.clone(),
            outcome,
            topics: selection.names(after),
            offsets_age_ms: known(before.offsets_age_ms),
            missing_records: missing.map(|missing| sum(missing.into_iter())),
            aborted_transactions: sum(partitions.iter().map(|it| it.aborted_transactions.into())),
            partitions,
            differences,
        }
    }

    pub(super) fn text(&self) -> String {
        let topics = counted(self.topics.len(), "topic");
        let subject = format!("{topics} of mirror {}", printable(&self.mirror));
        let (heading, ending) = match self.outcome {
            "dry-run" => ("Would fail over", "This was a dry run: nothing was changed."),
            "failed-over" => ("Failed over", NEXT_STEPS),
            _ => ("Already writable:", NEXT_STEPS),
        };
        let missing = sum(self.partitions.iter().filter_map(|it| it.missing_records));
        let aborted = match self.aborted_transactions {
            0 => "no open transaction".to_owned(),
            count => format!("{count}, counted in each partition"),
        };
        let repeated = match self.offsets_age_ms {
            Some(age) => format!("the group offsets were copied {} earlier", seconds(age)),
            None => "the age of the copied group offsets is unknown".to_owned(),
        };
        format!(
            "{heading} {subject}.\n\n{}\n\
             missing: {missing} records as of the last contact{}. Records that the source \
             received after that contact are missing too, and cannot be counted.\n\
             aborted: {aborted}. A recent transaction may be committed in one partition, and aborted \
             or missing in another.\n\
             repeated: {repeated}. Consumers read again the records that they had processed since \
             that copy.\n{}\n{ending}\n",
            self.table(),
            self.unknown_loss(),
            self.differences.text()
        )
    }

    /// The end of the sentence about the missing records.
    fn unknown_loss(&self) -> String {
        let partitions = self.partitions.iter().filter(|it| it.missing_records.is_none()).count();
        let topics = self.differences.uncopied_topics.len();
        let places = [
            (partitions > 0).then(|| counted(partitions, "partition")),
            (topics > 0).then(|| format!("{} without a copy", counted(topics, "topic"))),
        ];

        let places: Vec<_> = places.into_iter().flatten().collect();
        match places.is_empty() {
            true => String::new(),
            false => format!(", and an unknown number in {}", places.join(" and ")),
        }
    }

    fn table(&self) -> Table {
        let headings = [
            "PARTITION",
            "COPIED END",
            "SOURCE END",
            "MISSING",
            "LAST CONTACT",
            "ABORTED",
            "PROBLEM",
        ];
        let mut table = Table::new(headings);
        let cell = |text: Option<String>| text.unwrap_or_else(|| "unknown".to_owned());
        let number = |number: Option<i64>| cell(number.map(|number| number.to_string()));
        for it in &self.partitions {
            table.row([
                printable(&format!("{}-{}", it.topic, it.partition)),
                number(it.copied_end_offset),
                number(it.source_end_offset),
                number(it.missing_records),
                cell(it.contact_age_ms.map(|age| format!("{} ago", seconds(age)))),
                it.aborted_transactions.to_string(),
                optional_cell(it.problem.as_deref().map(printable)),
            ]);
        }
        table
    }
}
