//! The ranges of offsets that replicas have lost, as the metadata lists them.

use client::Cluster;
use metadata::record::{DamageKind, ReplicaDamage};
use protocol::{TopicId, TopicName};
use serde::Serialize;

use crate::{
    Error,
    cluster::{DescribedMetadata, describe_metadata},
    output::Table,
    printable::printable,
};

/// A range that one replica has lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Damage {
    pub(crate) topic: String,
    #[serde(skip)]
    pub(crate) topic_id: TopicId,
    pub(crate) partition: i32,
    pub(crate) broker: i32,
    pub(crate) start_offset: i64,
    /// The offset after the range.
    pub(crate) end_offset: i64,
    pub(crate) state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum State {
    /// The broker is looking for a copy of the range, or is copying it.
    Repairing,
    /// The broker fetches the end of its log again.
    Refetching,
    NoCopy,
    NoSpace,
    MissingOnLeader,
    Unwritable,
}

/// The damage in these topics, or in all for `None`.
pub(crate) async fn list(
    cluster: &Cluster,
    topics: Option<Vec<TopicName>>,
) -> Result<Vec<Damage>, Error> {
    Ok(in_metadata(&describe_metadata(cluster, topics).await?))
}

pub(crate) fn in_metadata(described: &DescribedMetadata) -> Vec<Damage> {
    let damage = described.partitions().flat_map(|(topic, partition)| {
        partition.damage.iter().map(
            move |&ReplicaDamage { broker, start_offset, end_offset, kind }| Damage {
                topic: topic.to_string(),
                topic_id: partition.topic_id,
                partition: partition.partition.0,
                broker: broker.0,
                start_offset: start_offset.0,
                end_offset: end_offset.0,
                state: match kind {
                    DamageKind::Hole => State::Repairing,
                    DamageKind::LostTail => State::Refetching,
                    DamageKind::NoCopy => State::NoCopy,
                    DamageKind::NoSpace => State::NoSpace,
                    DamageKind::MissingOnLeader => State::MissingOnLeader,
                    DamageKind::Unwritable => State::Unwritable,
                },
            },
        )
    });
    damage.collect()
}

/// The offsets from `start` up to `end`, with both bounds inclusive.
pub(crate) fn offsets_cell(start: i64, end: i64) -> String {
    match end.saturating_sub(1) {
        last if last < start => format!("from {start}"),
        last => format!("{start} to {last}"),
    }
}

pub(crate) fn table(damage: &[Damage]) -> Table {
    let mut table = Table::new(["DAMAGED PARTITION", "BROKER", "OFFSETS", "STATE"]);
    for it in damage {
        let state = match it.state {
            State::Repairing => "looking for a copy",
            State::Refetching => "fetching again",
            State::NoCopy => "no replica has a copy",
            State::NoSpace => "the repair lacks free space",
            State::MissingOnLeader => "kept; the leader lacks them",
            State::Unwritable => "writes fail",
        };
        table.row([
            format!("{}-{}", printable(&it.topic), it.partition),
            it.broker.to_string(),
            if it.state == State::Unwritable {
                "-".to_owned()
            } else {
                offsets_cell(it.start_offset, it.end_offset)
            },
            state.to_owned(),
        ]);
    }
    table
}
