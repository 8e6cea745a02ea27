//! Decides whether a backup may be restored, and which of its topics return under which names. No I/O.

use std::collections::BTreeMap;

use archive::{Manifest, Note, NoteKind, Partition, Topic};
use metadata::{DEAD_LETTER_SOURCE, SCHEMAS_TOPIC, config::Overrides};
use protocol::{
    LeaderEpoch, Offset, TopicId, TopicName, api::manage_restore::RestorableTopic,
    dead_letter_topic,
};

use super::{RestoreOptions, RestoredTopic, TopicChoice, target::listed, topic_configs};
use crate::{
    Error,
    cut::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC},
};

/// The topics that the options choose.
#[derive(Debug)]
pub(super) struct Selection {
    /// By their names in the cluster.
    pub(super) topics: BTreeMap<TopicName, Topic>,
    /// The backup's `_schemas`, if it is merged into the cluster's.
    pub(super) schemas: Option<Topic>,
    /// The dead-letter topics of chosen topics that keep their names, unless they are chosen themselves.
    pub(super) dead_letters: Vec<Topic>,
}

/// One topic, and the progress of its restore.
#[derive(Debug)]
pub(super) struct TopicPlan {
    /// Its `topic_id` is zero until the topic exists.
    pub(super) topic: RestorableTopic,
    pub(super) partitions: Vec<Partition>,
    /// The differences from the backup's topic.
    pub(super) notes: Vec<Note>,
    pub(super) was_finished: bool,
    /// By partition. They are known once the batches are copied.
    pub(super) open_transactions: Vec<u32>,
}

/// A backup of a cluster that offers no holds, or has mirror topics, passes: no other backup of it is better.
pub(super) fn check_consistency(
    manifest: &Manifest,
    options: &RestoreOptions,
) -> Result<(), Error> {
    let is_fault = |note: &Note| {
        matches!(
            note.kind(),
            None | Some(
                NoteKind::Unavailable
                    | NoteKind::Hidden
                    | NoteKind::FailedCut
                    | NoteKind::Overtaken
            )
        )
    };

    // A note about the whole backup has no subject.
    let describe = |note: &Note| format!("{} {}", note.name, note.subject).trim_end().to_owned();

    let faults = manifest.notes.iter().filter(|note| is_fault(note));
    let has_faults = faults.clone().next().is_some();
    let faults = faults.filter(|note| !is_about_other_topics(note, options));
    let mut faults: Vec<_> = faults.map(describe).collect();
    let took_no_cut = manifest.notes.iter().any(|note| note.kind() == Some(NoteKind::NoCut));
    if !has_faults && !manifest.has_cut && !took_no_cut {
        faults.push("its cut has failed".to_owned());
    }
    if !faults.is_empty() && !options.accepts_inconsistent {
        return Err(Error::refused(
            format!("backup {} is not consistent: {}", manifest.id(), listed(&faults)),
            "choose another with --id or --at, or restore it as it is with --accept-inconsistent",
        ));
    }
    Ok(())
}

/// Whether a note concerns only topics that a restore of chosen topics does not read.
fn is_about_other_topics(note: &Note, options: &RestoreOptions) -> bool {
    let topic = match note.kind() {
        _ if options.topics.is_empty() => return false,
        // The subject is empty for topics that the backup lacks.
        Some(NoteKind::Hidden) => note.subject.as_str(),
        // Only the subject of a partition has no space, and ends with an index.
        Some(NoteKind::Unavailable | NoteKind::Overtaken) if !note.subject.contains(' ') => {
            match note.subject.rsplit_once('-') {
                Some((topic, index)) if index.parse::<u32>().is_ok() => topic,
                _ => return false,
            }
        }
        _ => return false,
    };

    // The coordinators' topics have the groups and transactions of every topic.
    let is_shared = matches!(topic, OFFSETS_TOPIC | TRANSACTIONS_TOPIC)
        || (topic == SCHEMAS_TOPIC && options.restores_schemas);
    let is_read = |choice: &TopicChoice| {
        choice.source.as_str() == topic
            || dead_letter_names(choice).any(|name| name.as_str() == topic)
    };
    !is_shared && !options.topics.iter().any(is_read)
}

/// A finished restore is not repeated, so a second run with the key could not add the users.
pub(super) fn check_key(
    manifest: &Manifest,
    has_key: bool,
    options: &RestoreOptions,
) -> Result<(), Error> {
    let wants_users = options.restores_users && options.topics.is_empty();
    if wants_users && !has_key && !manifest.users.is_none() {
        return Err(Error::refused(
            format!("the users of backup {} are encrypted", manifest.id()),
            "give its key with --key-file, or restore with --no-users",
        ));
    }
    Ok(())
}

pub(super) fn select(stored: Vec<Topic>, options: &RestoreOptions) -> Result<Selection, Error> {
    let mut stored: BTreeMap<TopicName, Topic> =
        stored.into_iter().map(|topic| (topic.name.clone(), topic)).collect();
    if options.topics.is_empty() {
        // A partial backup has a note for a topic without partitions, which must not keep the others from returning.
        stored.retain(|_, topic| !(options.accepts_inconsistent && topic.partitions.is_empty()));
        let schemas = stored.remove(SCHEMAS_TOPIC).filter(|_| options.restores_schemas);
        return Ok(Selection { topics: stored, schemas, dead_letters: Vec::new() });
    }

    let (mut topics, mut merges_schemas) = (BTreeMap::new(), options.restores_schemas);
    let mut names_schemas = false;
    for TopicChoice { source, target } in &options.topics {
        let Some(topic) = stored.get(source) else {
            let names: Vec<&TopicName> = stored.keys().collect();
            return Err(Error::refused(
                format!("the backup has no topic {source}; it has [{}]", listed(&names)),
                "if the topic was deleted, choose an earlier backup with --at or --id",
            ));
        };

        if target.as_str() == SCHEMAS_TOPIC {
            if source != target || !options.restores_schemas {
                return Err(Error::refused(
                    format!("only the backup's schemas can be added to {SCHEMAS_TOPIC}"),
                    format!(
                        "use --topic {SCHEMAS_TOPIC} without --no-schemas, or choose another name"
                    ),
                ));
            }
            names_schemas = true;
            continue;
        }

        merges_schemas &= source.as_str() != SCHEMAS_TOPIC;
        if topics.insert(target.clone(), topic.clone()).is_some_and(|other| other.name != *source) {
            return Err(Error::refused(
                format!("two topics would be restored as {target}"),
                "give each its own name with --topic SOURCE=TARGET",
            ));
        }
    }

    let schemas = stored.remove(SCHEMAS_TOPIC).filter(|_| merges_schemas || names_schemas);
    let dead_letters = options
        .topics
        .iter()
        .flat_map(dead_letter_names)
        .filter(|name| !topics.contains_key(name))
        .filter_map(|name| stored.remove(&name))
        .filter(|topic| topic.configs.iter().any(|config| config.name == DEAD_LETTER_SOURCE))
        .collect();
    Ok(Selection { topics, schemas, dead_letters })
}

/// The names under which a backup may have the dead letters that return with a topic. A topic that keeps
/// its name gets its groups back, and those have passed their rejected records.
fn dead_letter_names(choice: &TopicChoice) -> impl Iterator<Item = TopicName> {
    dead_letter_topic::names(choice.source.as_str()).filter(|_| choice.source == choice.target)
}

/// The names of the topics that no earlier run has finished.
pub(super) fn unfinished_choices(plans: &[TopicPlan]) -> Vec<TopicChoice> {
    plans.iter().filter(|plan| !plan.was_finished).map(TopicPlan::choice).collect()
}

impl TopicPlan {
    /// `defaults` has the values that a topic inherits in this cluster.
    pub(super) fn new(
        name: TopicName,
        source: Topic,
        replication_factor: Option<i16>,
        broker_count: i16,
        defaults: &Overrides,
    ) -> Result<Self, Error> {
        let has_range = |partition: &Partition| {
            (Offset(0)..=partition.end_offset).contains(&partition.start_offset)
        };
        let partition_count = i32::try_from(source.partitions.len()).unwrap_or(0);
        if partition_count == 0 || !source.partitions.iter().all(has_range) {
            return Err(Error::refused(
                format!("the backup has no valid partitions of topic {}", source.name),
                "choose another backup, or the other topics with --topic",
            ));
        }

        // The backup knows no factor of a topic that was unavailable, or on a single node.
        let own = Some(source.replication_factor).filter(|factor| *factor > 0);
        let factor = replication_factor.or_else(|| own.map(|own| own.min(broker_count)));
        let replicas_max = factor.unwrap_or(broker_count);
        let (configs, mut notes) =
            topic_configs::translate(&name, &source.configs, replicas_max, defaults);
        if let Some(own) = own.filter(|own| replication_factor.is_none() && *own > broker_count) {
            let detail = format!(
                "its replication factor falls from {own} to {broker_count}, the number of brokers"
            );
            notes.push(Note::new(NoteKind::LeftOut, name.as_str(), detail));
        }

        let epochs = source.partitions.iter().map(|partition| partition.leader_epoch);
        let topic = RestorableTopic {
            name,
            topic_id: TopicId::ZERO,
            source_name: source.name,
            source_topic_id: source.topic_id,
            source_leader_epoch: epochs.fold(LeaderEpoch(0), Ord::max),
            partition_count,
            replication_factor: factor.unwrap_or(-1),
            configs,
        };
        Ok(Self {
            topic,
            open_transactions: vec![0; source.partitions.len()],
            partitions: source.partitions,
            notes,
            was_finished: false,
        })
    }

    /// The size of its batches.
    pub(super) fn bytes(&self) -> u64 {
        let sizes = self.partitions.iter().map(|partition| partition.batch_bytes);
        sizes.map(|bytes| u64::try_from(bytes).unwrap_or(0)).fold(0, u64::saturating_add)
    }

    pub(super) fn restored(&self) -> RestoredTopic {
        RestoredTopic {
            choice: self.choice(),
            partition_count: self.partitions.len(),
            bytes: self.bytes(),
            aborted_transactions: self.open_transactions.iter().copied().map(u64::from).sum(),
            was_finished: self.was_finished,
        }
    }

    fn choice(&self) -> TopicChoice {
        TopicChoice { source: self.topic.source_name.clone(), target: self.topic.name.clone() }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use archive::ConfigValue;

    use super::*;

    /// A topic with three replicas, and one partition with the offsets 10 to 20.
    fn topic(name: &str) -> Topic {
        let partition =
            Partition { start_offset: Offset(10), end_offset: Offset(20), ..Default::default() };
        let retention = ConfigValue {
            name: "retention.ms".to_owned(),
            value: "1000".to_owned(),
            is_inherited: false,
        };
        Topic {
            name: name.into(),
            replication_factor: 3,
            configs: vec![retention],
            partitions: vec![partition],
            ..Default::default()
        }
    }

    pub(in crate::restore) fn planned(source: &str, target: &str) -> TopicPlan {
        TopicPlan::new(target.into(), topic(source), None, 3, &Overrides::new()).unwrap()
    }

    /// The topics as `SOURCE=TARGET`, and whether the schemas are merged.
    fn selected(choices: &[(&str, &str)], restores_schemas: bool) -> Result<(String, bool), Error> {
        let choice = |(source, target): &(&str, &str)| TopicChoice {
            source: (*source).into(),
            target: (*target).into(),
        };
        let topics = choices.iter().map(choice).collect();
        let options = RestoreOptions { topics, restores_schemas, ..Default::default() };

        let selection = select([SCHEMAS_TOPIC, "a", "b"].map(topic).into(), &options)?;
        let names = selection.topics.iter().map(|(name, source)| format!("{}={name}", source.name));
        Ok((names.collect::<Vec<_>>().join(" "), selection.schemas.is_some()))
    }

    #[test]
    fn schemas_are_merged_unless_their_topic_is_renamed() {
        assert_eq!(selected(&[], true).unwrap(), ("a=a b=b".to_owned(), true));
        assert_eq!(selected(&[], false).unwrap(), ("a=a b=b".to_owned(), false));
        assert_eq!(
            selected(&[("a", "z"), ("b", "a")], true).unwrap(),
            ("b=a a=z".to_owned(), true)
        );
        assert_eq!(selected(&[("_schemas", "_schemas")], true).unwrap(), (String::new(), true));
        assert_eq!(selected(&[("_schemas", "s")], true).unwrap(), ("_schemas=s".to_owned(), false));
    }

    #[test]
    fn accepted_partial_backup_returns_without_its_unlisted_topics() {
        let stored = vec![topic("a"), Topic { partitions: Vec::new(), ..topic("b") }];
        let options = RestoreOptions { accepts_inconsistent: true, ..Default::default() };
        let selection = select(stored, &options).unwrap();
        assert_eq!(Vec::from_iter(selection.topics.keys().map(ToString::to_string)), ["a"]);
    }

    #[test]
    fn unknown_and_clashing_names_are_refused() {
        let cause = |choices: &[(&str, &str)], restores_schemas| {
            selected(choices, restores_schemas).unwrap_err().to_string()
        };
        assert!(cause(&[("c", "c")], true).ends_with("no topic c; it has [_schemas, a, b]"));
        assert!(cause(&[("a", "x"), ("b", "x")], true).contains("restored as x"));
        assert!(cause(&[("a", "_schemas")], true).contains("only the backup's schemas"));
        assert!(cause(&[("_schemas", "_schemas")], false).contains("only the backup's schemas"));
    }

    #[test]
    fn only_a_failed_or_partial_backup_needs_acceptance() {
        use NoteKind::{Expired, FailedCut, MirrorTopic, NoCut, Overtaken, Unavailable};
        let passes = |has_cut, kinds: &[NoteKind], accepts| {
            let notes = kinds.iter().map(|kind| Note::new(*kind, "t-0", "")).collect();
            let manifest = Manifest { has_cut, notes, ..Default::default() };
            let options = RestoreOptions { accepts_inconsistent: accepts, ..Default::default() };
            check_consistency(&manifest, &options).is_ok()
        };

        assert!(passes(true, &[Expired], false));
        assert!(passes(false, &[NoCut, MirrorTopic], false));
        assert!(!passes(false, &[], false));
        assert!(!passes(false, &[FailedCut], false));
        assert!(passes(false, &[FailedCut], true));
        assert!(!passes(false, &[NoCut, Overtaken], false));
        assert!(!passes(true, &[Unavailable], false));
        assert!(passes(true, &[Unavailable], true));

        let notes = vec![Note { name: "of-a-later-release".to_owned(), ..Default::default() }];
        let manifest = Manifest { has_cut: true, notes, ..Default::default() };
        assert!(check_consistency(&manifest, &RestoreOptions::default()).is_err());
    }

    #[test]
    fn fault_of_another_topic_does_not_refuse_a_chosen_one() {
        let topics = vec![TopicChoice { source: "a-1".into(), target: "b".into() }];
        let options = RestoreOptions { topics, ..Default::default() };
        let passes = |kind: NoteKind, subject: &str| {
            let notes = vec![Note::new(kind, subject, "")];
            check_consistency(&Manifest { notes, ..Default::default() }, &options).is_ok()
        };

        assert!(passes(NoteKind::Unavailable, "a-1") && passes(NoteKind::Overtaken, "b-0"));
        assert!(passes(NoteKind::Hidden, "") && passes(NoteKind::Hidden, "a"));
        assert!(!passes(NoteKind::Hidden, "a-1") && !passes(NoteKind::FailedCut, ""));
        for subject in ["a-1-0", "_schemas-0", "__transaction_state-3", "group b-0", "ACLs"] {
            assert!(!passes(NoteKind::Unavailable, subject), "{subject}");
        }
    }

    #[test]
    fn replication_factor_fits_the_cluster_unless_it_is_given() {
        let factor = |given, broker_count| {
            let plan =
                TopicPlan::new("a".into(), topic("a"), given, broker_count, &Overrides::new());
            plan.map(|plan| (plan.topic.replication_factor, plan.notes.len())).unwrap()
        };
        assert_eq!(
            [factor(None, 5), factor(None, 2), factor(Some(4), 2)],
            [(3, 0), (2, 1), (4, 0)]
        );
    }

    #[test]
    fn source_epoch_is_the_highest_and_at_least_zero() {
        assert_eq!(planned("a", "a").topic.source_leader_epoch, LeaderEpoch(0));

        let mut source = topic("a");
        source
            .partitions
            .insert(0, Partition { leader_epoch: LeaderEpoch(7), ..Default::default() });
        let plan = TopicPlan::new("a".into(), source, None, 3, &Overrides::new()).unwrap();
        assert_eq!(plan.topic.source_leader_epoch, LeaderEpoch(7));
    }

    #[test]
    fn partition_that_starts_after_its_end_is_refused() {
        let mut source = topic("a");
        source.partitions[0].start_offset = Offset(21);
        assert!(TopicPlan::new("a".into(), source, None, 3, &Overrides::new()).is_err());
    }
}
