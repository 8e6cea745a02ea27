//! `ottla trash purge`: erases deleted topics and other entries.

use std::collections::{BTreeMap, BTreeSet};

use clap::{ArgGroup, Args};
use client::{Cluster, cluster::Pool};
use controller::join::join_all;
use indicatif::BinaryBytes;
use protocol::{
    BrokerId, ErrorCode, TopicId, TopicName, Uuid,
    api::{
        describe_trash::DELETED_TOPIC,
        manage_trash::{DeletedTopicDescription, ManageTrashRequest, PURGE},
        purge_trash::PurgeTrashRequest,
    },
};
use serde::Serialize;

use super::{
    deleted_topics,
    list::Listing,
    manage, parse_id,
    summary::total_bytes,
    survey::{Entry, Survey},
};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    printable::printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla trash purge --topic orders             dry run
  ottla trash purge --topic orders --execute   erase
  ottla trash purge 4L6g3nShT-eMCtK--X86sw --execute
  ottla trash purge --deleted-topics --broker 2 --execute

A purge cannot be undone, and an entry may be the last copy of its records.";

/// The limit on the ids in one request.
const IDS_PER_REQUEST_MAX: usize = 500;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group(ArgGroup::new("selection").required(true).multiple(true)))]
pub(super) struct Purge {
    /// The ids of deleted topics or of entries.
    #[arg(value_name = "ID", value_parser = parse_id, group = "selection")]
    ids: Vec<Uuid>,
    /// Everything in the trash that had this topic name.
    #[arg(long = "topic", short = 't', value_name = "TOPIC", group = "selection")]
    topics: Vec<String>,
    /// All deleted topics.
    #[arg(long, group = "selection")]
    deleted_topics: bool,
    /// Everything, including possible last copies.
    #[arg(long, group = "selection")]
    all: bool,
    /// Erase only this broker's entries. Deleted topics keep their other replicas.
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Erase. Without it, the command only lists what it would erase.
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Purged {
    executed: bool,
    /// The size of the entries.
    bytes: u64,
    /// The offsets in the entries whose range is known. Replicas in service may have the same records.
    records: u64,
    /// Whether `records` leaves out tiered records, or entries whose range is unknown.
    has_uncounted_records: bool,
    #[serde(flatten)]
    listing: Listing,
}

impl Purge {
    pub(super) async fn run(&self, mut context: Context) -> Result<(), Error> {
        let cluster = self.connect.cluster(false).await?;
        let mut topics = match self.broker {
            Some(_) => Vec::new(),
            None => deleted_topics(&cluster).await?,
        };
        let mut survey = Survey::fetch(&cluster, None, self.connect.timeout.limit() / 3).await?;
        survey.restrict_to(self.broker);
        warn_of_unreached(&mut context, &survey);
        self.select(&mut topics, &mut survey.entries)?;

        let validate_only = !self.execute;
        let topic_ids: Vec<_> = topics.iter().map(|topic| topic.topic_id).collect();
        purge_topics(&cluster, &topic_ids, validate_only).await?;
        let failures = erase_entries(&cluster, &mut survey.entries, validate_only).await?;

        let purged = Purged {
            executed: self.execute,
            bytes: total_bytes(&survey.entries),
            records: count_records(&survey.entries),
            has_uncounted_records: topics.iter().any(|topic| topic.is_tiered)
                || !survey.entries.iter().all(Entry::is_verified),
            listing: Listing::of(&topics, &survey),
        };
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &purged, Purged::text))?;
        context.report_failures(failures)
    }

    /// Keeps what the command line selects. Fails if an id or a name matches nothing.
    fn select(
        &self,
        topics: &mut Vec<DeletedTopicDescription>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), Error> {
        let is_named = |name: &TopicName| self.topics.iter().any(|given| given == name.as_str());
        let takes_deleted = self.all || self.deleted_topics;
        let is_given = |topic: &DeletedTopicDescription| {
            is_named(&topic.name) || self.ids.contains(&topic.topic_id)
        };
        topics.retain(|topic| takes_deleted || is_given(topic));

        // A deleted topic that is given goes with its tails, which may have an earlier name. The id
        // of a topic that exists must not select its last copies.
        let given_topics = topics.iter().filter(|topic| is_given(topic));
        let given_topics: BTreeSet<_> = given_topics.map(|topic| topic.topic_id).collect();
        entries.retain(|Entry { log, .. }| {
            let is_selected_topic = takes_deleted || self.ids.contains(&log.topic_id);
            self.all
                || is_named(&log.topic)
                || self.ids.contains(&log.entry_id)
                || given_topics.contains(&log.topic_id)
                || (is_selected_topic && log.class == DELETED_TOPIC)
        });

        let mut matched = BTreeSet::new();
        for topic in topics.iter() {
            matched.extend([topic.name.to_string(), topic.topic_id.to_string()]);
        }
        for Entry { log, .. } in entries.iter() {
            let ids = [log.entry_id, log.topic_id];
            matched.extend(ids.iter().map(Uuid::to_string).chain([log.topic.to_string()]));
        }
        let mut given = self.ids.iter().map(Uuid::to_string).chain(self.topics.iter().cloned());
        match given.find(|word| !matched.contains(word)) {
            None => Ok(()),
            Some(word) => Err(Error::NotFound(format!("{} is not in the trash", printable(&word)))
                .with_tip("nothing was erased; `ottla trash list` shows the names and ids")),
        }
    }
}

impl Purged {
    fn text(&self) -> String {
        let records = match (self.records, self.has_uncounted_records) {
            (0, true) => "an unknown number of records".to_owned(),
            (count, true) => format!("about {count} records, and an unknown number more"),
            (count, false) => format!("about {count} records"),
        };
        let amount = format!("{} and {records}", BinaryBytes(self.bytes));
        let conclusion = match self.executed {
            true => format!("Erased, with {amount}."),
            false => format!("Nothing was erased. --execute erases this for good, with {amount}."),
        };
        format!("{}\n{conclusion}\n", self.listing.text(false))
    }
}

/// The offsets that the entries cover, counting those of a partition only once.
pub(crate) fn count_records(entries: &[Entry]) -> u64 {
    let mut ranges: Vec<_> = entries.iter().map(|entry| &entry.log).collect();
    ranges.retain(|log| log.first_offset.0 >= 0);
    ranges.sort_by_key(|log| log.first_offset);

    let mut counted_until = BTreeMap::new();
    let mut count = 0_u64;
    for log in ranges {
        let until = counted_until.entry((log.topic_id, log.partition_index)).or_insert(0);
        let start = log.first_offset.0.max(*until);
        *until = log.log_end_offset.0.max(start);
        count = count.saturating_add(until.abs_diff(start));
    }
    count
}

/// Names the brokers that a purge cannot reach, and says what they keep.
pub(crate) fn warn_of_unreached(context: &mut Context, survey: &Survey) {
    survey.warn_of_gaps(context);
    if !survey.gaps.is_empty() {
        context.warn(
            "a broker that is left out erases a purged topic's logs when it returns; for its other \
             entries, such as truncated tails, run `ottla trash purge` then",
        );
    }
}

/// Has the controller give up deleted topics. Every broker then erases their logs, also one that is
/// down now.
pub(crate) async fn purge_topics(
    cluster: &Cluster,
    topic_ids: &[TopicId],
    validate_only: bool,
) -> Result<(), Error> {
    for chunk in topic_ids.chunks(IDS_PER_REQUEST_MAX) {
        let topic_ids = chunk.to_vec();
        let request =
            ManageTrashRequest { action: PURGE, topic_ids, validate_only, ..Default::default() };
        manage(cluster, &request).await?;
    }
    Ok(())
}

/// Has the brokers erase entries. Removes those that it could not erase from `entries`, and returns
/// the failures. It fails as a whole if the user is refused.
pub(crate) async fn erase_entries(
    cluster: &Cluster,
    entries: &mut Vec<Entry>,
    validate_only: bool,
) -> Result<Vec<Error>, Error> {
    let mut by_broker: BTreeMap<BrokerId, Vec<Uuid>> = BTreeMap::new();
    for entry in entries.iter() {
        by_broker.entry(entry.broker).or_default().push(entry.log.entry_id);
    }

    let pool = Pool::new(cluster.clone());
    let mut calls = Vec::new();
    for (broker, ids) in &by_broker {
        calls.push(erase_on(&pool, *broker, ids, validate_only));
    }

    let mut failures = Vec::new();
    for (broker, result) in by_broker.keys().zip(join_all(calls).await) {
        match result {
            Ok(kept) => {
                entries.retain(|entry| {
                    entry.broker != *broker || !kept.contains_key(&entry.log.entry_id)
                });
                failures.extend(kept.into_values().map(Error::from));
            }
            Err(error) if error.is_authorization_failure() => return Err(error.into()),
            Err(error) => {
                entries.retain(|entry| entry.broker != *broker);
                failures.push(Error::Cluster(format!("broker {broker} may keep entries: {error}")));
            }
        }
    }
    Ok(failures)
}

/// Returns the entries that the broker has kept, each with the reason.
async fn erase_on(
    pool: &Pool,
    broker: BrokerId,
    entry_ids: &[Uuid],
    validate_only: bool,
) -> Result<BTreeMap<Uuid, client::Error>, client::Error> {
    let mut kept = BTreeMap::new();
    for chunk in entry_ids.chunks(IDS_PER_REQUEST_MAX) {
        let request = PurgeTrashRequest { entry_ids: chunk.to_vec(), validate_only };
        let response = pool.connection(broker).await?.call(&request).await?;
        if !response.error_code.is_none() {
            let (subject, code) = ("PurgeTrash".into(), response.error_code);
            return Err(client::Error::Answer { subject, code, message: None });
        }

        for entry in response.entries {
            // The broker may have erased the logs of a purged topic by itself.
            if !matches!(entry.error_code, ErrorCode::None | ErrorCode::ResourceNotFound) {
                let error = client::Error::Answer {
                    subject: format!("entry {} on broker {broker}", entry.entry_id).into(),
                    code: entry.error_code,
                    message: entry.error_message.map(|text| printable(&text).into()),
                };
                kept.insert(entry.entry_id, error);
            }
        }
    }
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use protocol::{
        Offset, PartitionIndex,
        api::describe_trash::{POSSIBLE_LAST_COPY, TrashEntryDescription},
    };

    use super::*;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        purge: Purge,
    }

    #[test]
    fn deleted_topic_that_is_given_goes_with_its_tails() {
        let (deleted, alive) = (Uuid([1; 16]), Uuid([2; 16]));
        let selected = |arguments: &[&str]| -> Vec<TopicId> {
            let tail = |topic_id| {
                let (topic, class) = ("former".into(), POSSIBLE_LAST_COPY);
                let log = TrashEntryDescription { topic, topic_id, class, ..Default::default() };
                Entry { log, ..Default::default() }
            };
            let name = "orders".into();
            let mut topics =
                vec![DeletedTopicDescription { name, topic_id: deleted, ..Default::default() }];
            let mut entries = vec![tail(deleted), tail(alive)];

            let line = CommandLine::parse_from(["purge"].iter().chain(arguments));
            line.purge.select(&mut topics, &mut entries).unwrap();
            entries.iter().map(|entry| entry.log.topic_id).collect()
        };

        assert_eq!(selected(&["--topic", "orders"]), [deleted]);
        assert_eq!(selected(&[deleted.to_string().as_str()]), [deleted]);
        assert!(selected(&["--deleted-topics"]).is_empty());
    }

    #[test]
    fn offsets_in_several_entries_count_once() {
        let entry = |partition, start, end| {
            let log = TrashEntryDescription {
                partition_index: PartitionIndex(partition),
                first_offset: Offset(start),
                log_end_offset: Offset(end),
                ..Default::default()
            };
            Entry { log, ..Default::default() }
        };
        let entries =
            [entry(0, 5, 12), entry(0, 0, 10), entry(0, 2, 4), entry(1, 20, 23), entry(2, -1, -1)];

        assert_eq!(count_records(&entries), 15);
    }
}
