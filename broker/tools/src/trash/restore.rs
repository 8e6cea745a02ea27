//! `ottla trash restore`: creates a topic with one partition for each of some entries.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use client::{Admin, Cluster};
use protocol::{
    ErrorCode, PartitionIndex, TopicId, TopicName, Uuid,
    api::{
        describe_trash::DescribeTrashRequest,
        manage_trash::{EntryToRestore, ManageTrashRequest, RESTORE_ENTRIES},
    },
};
use serde::Serialize;

use super::{
    access_gain::{self, AccessGain},
    manage, parse_id, require_trash,
    survey::{Entry, Survey},
    verification::{self, Verification},
};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table, ignore_broken_pipe, optional_cell},
    printable::printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla trash restore 4L6g3nShT-eMCtK--X86sw --as orders-lost --dry-run
  ottla trash restore 4L6g3nShT-eMCtK--X86sw --as orders-lost

Each entry leaves the trash, and becomes a partition with unlimited retention. It then grows to the
default replication factor. For a deleted topic, use `ottla topic undelete`.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Restore {
    /// The ids of the entries, from `ottla trash list`. The first becomes partition 0.
    #[arg(value_name = "ENTRY", value_parser = parse_id, required = true)]
    entries: Vec<Uuid>,
    /// The name of the new topic.
    #[arg(long = "as", value_name = "NAME")]
    name: String,
    /// Look for the entries only on this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Check and show what would be restored, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Restored {
    topic: String,
    /// `None` in a dry run.
    topic_id: Option<String>,
    executed: bool,
    partitions: Vec<RestoredPartition>,
    access_gains: Vec<AccessGain>,
    /// `None` in a dry run.
    verification: Option<Verification>,
}

#[derive(Serialize)]
struct RestoredPartition {
    partition: i32,
    entry: String,
    broker: i32,
    /// The partition that the records came from.
    source: String,
    start_offset: Option<i64>,
    end_offset: Option<i64>,
    /// The transactions without a marker in the entry.
    aborted_transactions: usize,
}

impl Restore {
    pub(super) async fn run(&self, mut context: Context) -> Result<(), Error> {
        let deadline = verification::deadline(&self.connect);
        let name: TopicName = self.name.as_str().into();
        let start = async {
            let cluster = self.connect.cluster(false).await?;
            let (restored, topic_id) = self.restore(&mut context, &cluster, &name).await?;
            Ok::<_, Error>((cluster, restored, topic_id))
        };
        let (cluster, mut restored, topic_id) = self.connect.within(Box::pin(start)).await?;

        if restored.executed {
            let expected_ends: BTreeMap<_, _> = (restored.partitions.iter())
                .map(|it| (PartitionIndex(it.partition), it.end_offset.unwrap_or(0)))
                .collect();
            let wait = Verification::wait(
                &mut context,
                &cluster,
                &name,
                topic_id,
                &expected_ends,
                deadline,
            );
            restored.verification = Some(Box::pin(wait).await);
        }

        ignore_broken_pipe(self.output.print_text(
            &mut *context.output,
            &restored,
            Restored::text,
        ))?;
        restored.verification.map_or(Ok(()), |verification| verification.result(&name))
    }

    async fn restore(
        &self,
        context: &mut Context,
        cluster: &Cluster,
        name: &TopicName,
    ) -> Result<(Restored, TopicId), Error> {
        if BTreeSet::from_iter(&self.entries).len() < self.entries.len() {
            return Err(Error::Usage("an entry is named twice".to_owned()));
        }

        require_trash(cluster).await?;
        let entry_ids = self.entries.clone();
        let selection = DescribeTrashRequest { topic_ids: None, entry_ids, ..Default::default() };
        let mut survey = Survey::scan(cluster, selection, self.connect.timeout.limit() / 3).await?;
        survey.restrict_to(self.broker);
        survey.warn_of_gaps(context);
        let entries: Vec<&Entry> =
            self.entries.iter().map(|id| find(&survey, *id)).collect::<Result<_, _>>()?;

        if let Some(entry) = entries.iter().find(|entry| entry.is_deleted_log()) {
            context.warn(format_args!(
                "{} is a deleted topic's log: once it is restored, `ottla topic undelete` cannot use it",
                entry.label()
            ));
        }

        let old_names: Vec<_> = entries.iter().map(|entry| entry.log.topic.clone()).collect();
        let access_gains =
            access_gain::fetch(&Admin::new(cluster.clone()), &old_names, name).await?;

        let to_restore = entries.iter().map(|entry| EntryToRestore {
            entry_id: entry.log.entry_id,
            broker_id: entry.broker,
            directory_id: entry.directory_id,
            last_epoch: entry.log.last_epoch,
        });
        let request = ManageTrashRequest {
            action: RESTORE_ENTRIES,
            validate_only: self.dry_run,
            name: Some(name.clone()),
            entries: to_restore.collect(),
            ..Default::default()
        };
        let topic_id = manage(cluster, &request).await.map_err(explain)?.topic_id;

        let restored = Restored {
            topic: name.to_string(),
            topic_id: (!self.dry_run).then(|| topic_id.to_string()),
            executed: !self.dry_run,
            partitions: (0..).zip(entries).map(RestoredPartition::of).collect(),
            access_gains,
            verification: None,
        };
        Ok((restored, topic_id))
    }
}

fn find(survey: &Survey, id: Uuid) -> Result<&Entry, Error> {
    let mut found = survey.entries.iter().filter(|entry| entry.log.entry_id == id);
    match (found.next(), found.next()) {
        (Some(entry), None) if entry.is_verified() => Ok(entry),
        // The new partition's leader epoch must exceed those in the entry.
        (Some(Entry { broker, .. }), None) => Err(Error::Cluster(format!(
            "broker {broker} has not read the entry {id} yet"
        ))
        .with_tip(
            "try again: it goes on reading, or downloading from the bucket, and logs a failure",
        )),
        (Some(_), Some(_)) => Err(Error::Usage(format!("several brokers have the entry {id}"))
            .with_tip("--broker ID selects one")),
        (None, _) => Err(Error::NotFound(format!("no broker that responds has the entry {id}"))
            .with_tip("`ottla trash list --entries` shows the ids")),
    }
}

fn explain(error: client::Error) -> Error {
    match error.code() {
        Some(ErrorCode::TopicAlreadyExists) => {
            Error::from(error).with_tip("give --as a name that no topic has")
        }
        _ => error.into(),
    }
}

impl RestoredPartition {
    fn of((partition, entry): (i32, &Entry)) -> Self {
        let known = |offset: i64| (offset >= 0).then_some(offset);
        Self {
            partition,
            entry: entry.log.entry_id.to_string(),
            broker: entry.broker.0,
            source: entry.label(),
            start_offset: known(entry.log.first_offset.0),
            end_offset: known(entry.log.log_end_offset.0),
            aborted_transactions: entry.log.open_transactions.len(),
        }
    }
}

impl Restored {
    fn text(&self) -> String {
        let mut table = Table::new([
            "PARTITION",
            "ENTRY",
            "BROKER",
            "FROM",
            "START",
            "END",
            "ABORTED TRANSACTIONS",
        ]);
        for partition in &self.partitions {
            table.row([
                partition.partition.to_string(),
                partition.entry.clone(),
                partition.broker.to_string(),
                partition.source.clone(),
                optional_cell(partition.start_offset),
                optional_cell(partition.end_offset),
                partition.aborted_transactions.to_string(),
            ]);
        }

        let name = printable(&self.topic);
        let conclusion = match &self.verification {
            Some(verification) => format!("Topic {name} is created.\n{}", verification.text()),
            None => format!("Nothing was changed. Without --dry-run, this creates topic {name}.\n"),
        };
        format!("{table}{}\n{conclusion}", access_gain::text(&self.access_gains, &self.topic))
    }
}
