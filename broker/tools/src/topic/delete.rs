//! `ottla topic delete`.

mod undo;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use clap::Args;
use client::{Admin, Cluster, metadata_cache::Topic};
use protocol::{ErrorCode, TopicName, api::purge_trash::PurgeTrashRequest};
use tokio::time::timeout;

use self::undo::{FullDirectories, Undo};
use crate::{
    Context, Error,
    advice::explain_unknown_topic,
    best_effort::BestEffort,
    connect::Connect,
    outcomes::Outcomes,
    output::Output,
    printable::shell_word,
    record_count::{RecordCount, RecordCounts, count_all},
    topic_pattern::TopicSelection,
    trash::{
        has_trash,
        purge::{count_records, erase_entries, purge_topics, warn_of_unreached},
        survey::{Entry, Survey},
    },
};

const EXAMPLES: &str = "\
Examples:
  ottla topic delete orders
  ottla topic delete orders returns --if-exists
  ottla topic delete --pattern 'test-.*'             dry run
  ottla topic delete --pattern 'test-.*' --execute   delete
  ottla topic delete orders --purge                  erase at once

A deleted topic stays in the trash, by default for a day. `ottla topic undelete` brings it back.";

const UNDO_UNKNOWN: &str = "it is unknown whether this can be undone: see `ottla trash list`, with Describe on the cluster";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Delete {
    #[command(flatten)]
    topics: TopicSelection,
    /// Delete the topics that --pattern selects, instead of only showing them.
    #[arg(long)]
    execute: bool,
    /// Skip topics that do not exist, and accept a pattern without a match.
    #[arg(long)]
    if_exists: bool,
    /// Erase the records at once, instead of keeping them in the trash. Needs Alter on the cluster.
    #[arg(long)]
    purge: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Delete {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let admin = Admin::new(cluster.clone());
        let mut outcomes = Outcomes::new("topic");
        let names = match self.topics.names(&admin).await {
            Err(Error::Advised { error, .. })
                if self.if_exists && matches!(*error, Error::NotFound(_)) =>
            {
                outcomes.note("no topic matches");
                return outcomes.finish(context, &self.output);
            }
            names => names?,
        };
        let Some(first) = names.first() else { return outcomes.finish(context, &self.output) };

        let has_trash = has_trash(&cluster).await?;
        let undo = match self.purge {
            true => {
                if has_trash {
                    check_right_to_purge(&cluster).await?;
                }
                Undo::Impossible("--purge skips the trash".to_owned())
            }
            false => Undo::of(&cluster, has_trash, first).await,
        };

        // An ordinary deletion destroys no records yet, and does not wait for a count.
        let is_dry_run = self.topics.pattern.is_given() && !self.execute;
        let (mut topics, mut counts) = (Vec::new(), RecordCounts::new());
        let limit = self.connect.timeout.limit() / 3;
        if is_dry_run || matches!(undo, Undo::Impossible(_)) {
            topics.extend(admin.describe_topics(&names).await?.into_values().flatten());
            counts = count_all(&BestEffort::new(cluster.clone(), limit), &topics).await;
        }

        if is_dry_run {
            for name in &names {
                let count = counts.get(name).copied();
                let records = count.map(|count| format!(", with {count}")).unwrap_or_default();
                outcomes.success(
                    name,
                    format!("topic {name} would be deleted{records}"),
                    "planned",
                );
                outcomes.add_records(count);
            }
            if let Undo::Impossible(reason) = &undo {
                context.warn(format_args!("the deletion could not be undone: {reason}"));
            }
            outcomes.note("no topics were deleted: add --execute to delete them");
            return outcomes.finish(context, &self.output);
        }

        let full = match undo {
            Undo::Possible => Box::pin(undo::full_directories(&cluster, limit)).await,
            Undo::Impossible(_) | Undo::Unknown => FullDirectories::new(),
        };
        let in_trash = match undo {
            Undo::Impossible(_) if has_trash => {
                Box::pin(entries_of(&cluster, &topics, limit)).await
            }
            _ => Vec::new(),
        };
        let deleted = self.delete(&admin, &names, &counts, &mut outcomes).await?;
        if deleted.is_empty() {
            return outcomes.finish(context, &self.output);
        }

        match undo {
            Undo::Possible => {
                let report = undo::report(&mut context, &cluster, &deleted, &full);
                if !matches!(timeout(limit, Box::pin(report)).await, Ok(Ok(()))) {
                    context.note(UNDO_UNKNOWN);
                }
            }
            Undo::Unknown => context.note(UNDO_UNKNOWN),
            Undo::Impossible(reason) => {
                let destroyed = destroyed_records(&deleted, &counts, in_trash);
                context.note(format_args!(
                    "this cannot be undone, and destroys {destroyed}: {reason}"
                ));
            }
        }

        let mut purged = Ok(());
        if self.purge && has_trash {
            let purge = purge(&mut context, &cluster, &deleted, &topics, limit);
            purged = Box::pin(purge).await.map_err(|error| {
                error.with_tip(
                    "the topics are deleted; `ottla trash purge --topic TOPIC` erases them",
                )
            });
        }
        outcomes.finish(context, &self.output).and(purged)
    }

    /// Deletes the topics, and returns the names of those that it has deleted.
    async fn delete(
        &self,
        admin: &Admin,
        names: &[TopicName],
        counts: &RecordCounts,
        outcomes: &mut Outcomes,
    ) -> Result<Vec<TopicName>, Error> {
        let mut deleted = Vec::new();
        for (name, result) in admin.delete_topics(names).await? {
            match result {
                Ok(()) => {
                    outcomes.success(&name, format!("topic {name} deleted"), "deleted");
                    outcomes.add_records(counts.get(&name).copied());
                    deleted.push(name);
                }
                Err(error) if self.may_be_missing(&error) => {
                    outcomes.success(&name, format!("topic {name} does not exist"), "missing");
                }
                Err(error) => {
                    outcomes.failure(&name, explain_unknown_topic(admin, &name, error).await)
                }
            }
        }
        Ok(deleted)
    }

    fn may_be_missing(&self, error: &client::Error) -> bool {
        self.if_exists && error.code() == Some(ErrorCode::UnknownTopicOrPartition)
    }
}

/// The entries that the topics have in the trash, on the brokers that respond. Brokers erase them as soon
/// as a topic is purged, so call it before the deletion.
async fn entries_of(cluster: &Cluster, topics: &[Arc<Topic>], limit: Duration) -> Vec<Entry> {
    let ids = topics.iter().filter_map(|topic| topic.id).collect();
    let survey = Survey::fetch(cluster, Some(ids), limit).await;
    survey.map(|survey| survey.entries).unwrap_or_default()
}

/// The records of the deleted topics in words, with those in their entries of the trash.
fn destroyed_records(
    deleted: &[TopicName],
    counts: &RecordCounts,
    mut entries: Vec<Entry>,
) -> String {
    let uncounted = RecordCount::unknown(1);
    let each = deleted.iter().map(|name| counts.get(name).copied().unwrap_or(uncounted));
    let count: RecordCount = each.sum();

    let names = BTreeSet::from_iter(deleted);
    entries.retain(|entry| names.contains(&entry.log.topic));
    match count_records(&entries) {
        0 => count.to_string(),
        in_trash => format!("{count} in the log, and about {in_trash} in the trash"),
    }
}

/// Fails before the deletion if the purge after it would be denied.
async fn check_right_to_purge(cluster: &Cluster) -> Result<(), Error> {
    let request = PurgeTrashRequest { entry_ids: Vec::new(), validate_only: true };
    match cluster.any().await?.call(&request).await?.error_code {
        ErrorCode::None => Ok(()),
        code => Err(Error::from(client::Error::Answer {
            subject: "--purge".into(),
            code,
            message: None,
        })
        .with_tip("nothing was deleted; --purge needs Alter on the cluster")),
    }
}

/// Erases the topics that were just deleted, with their earlier entries, such as truncated tails.
/// `described` has the ids of the topics that the metadata has purged at once.
async fn purge(
    context: &mut Context,
    cluster: &Cluster,
    deleted: &[TopicName],
    described: &[Arc<Topic>],
    limit: Duration,
) -> Result<(), Error> {
    let names = BTreeSet::from_iter(deleted);
    let described = described.iter().filter(|topic| names.contains(&topic.name));
    let mut topic_ids: BTreeSet<_> = described.filter_map(|topic| topic.id).collect();

    let topics = undo::find_deleted(cluster, deleted).await?;
    let in_trash: Vec<_> = topics.iter().map(|topic| topic.topic_id).collect();
    purge_topics(cluster, &in_trash, false).await?;
    topic_ids.extend(in_trash);

    let mut survey = Survey::fetch(cluster, None, limit).await?;
    warn_of_unreached(context, &survey);

    // An entry of an earlier release may lack the id, and may be an earlier topic's.
    let others = survey.entries.iter().filter(|entry| !topic_ids.contains(&entry.log.topic_id));
    let namesakes = others.map(|entry| &entry.log.topic).filter(|name| names.contains(name));
    for name in BTreeSet::from_iter(namesakes) {
        let name = shell_word(name.as_str());
        context.warn(format_args!(
            "the trash still has entries named {name}, of an earlier topic or without a topic id: \
             see `ottla trash purge --topic {name}`"
        ));
    }

    survey.entries.retain(|entry| topic_ids.contains(&entry.log.topic_id));
    let failures = erase_entries(cluster, &mut survey.entries, false).await?;
    context.report_failures(failures)
}
