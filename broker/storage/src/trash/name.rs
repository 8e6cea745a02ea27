//! The name of an entry's directory: `TOPIC-N.ID-REASON-TIME-CRC-trash`.
//!
//! The name has the facts that decide when the entry leaves. One rename therefore records them
//! atomically, without a free block or a sync of a file. Releases up to 0.3.0 have left directories
//! with other names beside the logs, which count as entries too.

use protocol::{PartitionIndex, Timestamp, TopicPartition, Uuid, records::crc32c};

use super::TrashReason;
use crate::log_dir::{parse_log_name, unique_name};

/// Without it, the name of an entry beside the logs could end like that of a partition.
const SUFFIX: &str = "-trash";

/// The suffixes of earlier releases.
const LEGACY_SUFFIXES: [(&str, TrashReason); 3] = [
    ("-stray", TrashReason::Stray),
    ("-truncated", TrashReason::LossyTruncation),
    ("-kept", TrashReason::Kept),
];

/// The reasons that a name may have.
const REASONS: [TrashReason; 13] = [
    TrashReason::TopicDeleted,
    TrashReason::TopicReplaced,
    TrashReason::RetentionLowered,
    TrashReason::NewlyCompacted,
    TrashReason::LossyTruncation,
    TrashReason::TornTail,
    TrashReason::ReplicaRemoved,
    TrashReason::DamageDiscarded,
    TrashReason::Stray,
    TrashReason::Duplicate,
    TrashReason::WrongTopicId,
    TrashReason::OrphanedMove,
    TrashReason::Kept,
];

/// The facts in a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EntryName {
    /// A long topic name is shortened.
    pub(super) partition: TopicPartition,
    pub(super) id: Uuid,
    pub(super) reason: TrashReason,
    pub(super) time: Option<Timestamp>,
}

impl EntryName {
    pub(super) fn format(&self) -> String {
        let Self { partition, id, reason, time } = self;
        let time = time.map_or_else(|| "none".to_owned(), |time| time.0.to_string());
        let facts = format!("-{}-{time}", label(*reason));
        let crc = crc32c(format!("{}{id}{facts}", partition.partition).as_bytes());
        unique_name(partition, *id, &format!("{facts}-{crc:08x}{SUFFIX}"))
    }

    /// `None` unless the CRC is right: a wrong time or reason could erase a last copy.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (log_name, facts) = name.strip_suffix(SUFFIX)?.rsplit_once('.')?;
        let (hex, facts) = facts.split_once('-')?;
        let (reason, facts) = facts.split_once('-')?;
        let (time, _crc) = facts.rsplit_once('-')?;

        let parsed = Self {
            partition: parse_log_name(log_name)?,
            id: Uuid(u128::from_str_radix(hex, 16).ok()?.to_be_bytes()),
            reason: REASONS.into_iter().find(|known| label(*known) == reason)?,
            time: time.parse().ok().map(Timestamp),
        };
        (parsed.format() == name).then_some(parsed)
    }

    /// The facts in a name that [`EntryName::parse`] refuses. The caller derives the id.
    pub(super) fn of_other(name: &str, id: Uuid) -> Self {
        let partition = name.rsplit_once('.').and_then(|(log_name, _)| parse_log_name(log_name));
        let partition = partition.unwrap_or_else(|| TopicPartition {
            topic: name.into(),
            partition: PartitionIndex(-1),
        });
        let reason = legacy_reason(name).unwrap_or(TrashReason::Unknown);
        Self { partition, id, reason, time: None }
    }
}

/// Whether a directory beside the logs is an entry.
pub(super) fn is_entry(name: &str) -> bool {
    name.ends_with(SUFFIX) || legacy_reason(name).is_some()
}

fn legacy_reason(name: &str) -> Option<TrashReason> {
    LEGACY_SUFFIXES.iter().find(|(suffix, _)| name.ends_with(suffix)).map(|(_, reason)| *reason)
}

fn label(reason: TrashReason) -> String {
    reason.as_str().replace(' ', "_")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(topic: &str, reason: TrashReason, time: Option<i64>) -> EntryName {
        let partition = TopicPartition { topic: topic.into(), partition: PartitionIndex(3) };
        EntryName { partition, id: Uuid([1; 16]), reason, time: time.map(Timestamp) }
    }

    #[test]
    fn every_reason_and_time_is_parsed_back() {
        for reason in REASONS {
            for time in [None, Some(-5), Some(i64::MAX)] {
                let name = name("a.b-c", reason, time);
                assert_eq!(parse_log_name(&name.format()), None);
                assert_eq!(EntryName::parse(&name.format()), Some(name));
            }
        }
    }

    #[test]
    fn format_is_stable() {
        let text = name("orders", TrashReason::TopicDeleted, Some(1000)).format();
        let facts = format!("orders-3.{}-topic_deleted-1000-", "01".repeat(16));
        assert!(text.starts_with(&facts) && text.ends_with("-trash"), "{text}");
    }

    #[test]
    fn long_topic_name_is_shortened() {
        let text = name(&"t".repeat(249), TrashReason::TopicDeleted, Some(1000)).format();
        assert_eq!(text.len(), 255);
        assert_eq!(EntryName::parse(&text).unwrap().time, Some(Timestamp(1000)));
    }

    #[test]
    fn name_with_an_altered_time_does_not_count() {
        let text = name("orders", TrashReason::TornTail, Some(3000)).format();
        assert_eq!(EntryName::parse(&text.replace("-3000-", "-1000-")), None);
    }
}
