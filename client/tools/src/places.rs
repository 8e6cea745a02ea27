//! Looks up the start offset, the end offset, or the offset of a time in several partitions, with
//! ListOffsets.

use std::{collections::BTreeMap, time::Duration};

use client::{Admin, Isolation, Place};
use futures_util::future::join_all;
use protocol::{Offset, Timestamp, TopicPartition};
use tokio::time::timeout;

use crate::Error;

/// The timeout for lookups whose result is optional.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// Resolves positions to offsets.
#[derive(Debug)]
pub(crate) struct Places {
    pub(crate) admin: Admin,
    pub(crate) isolation: Isolation,
}

/// Offsets by partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, Offset>;

impl Places {
    /// The offset of a position in each partition. Partitions without such an offset are omitted.
    pub(crate) async fn offsets<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        place: Place,
    ) -> Result<Offsets, Error> {
        let places = partitions.into_iter().map(|partition| (partition.clone(), place)).collect();
        let found = self.admin.list_offsets(&places, self.isolation).await?.into_iter();
        Ok(found.filter_map(|(partition, found)| Some((partition, found.offset?))).collect())
    }

    /// The end offsets of the partitions whose leaders respond quickly, so that an offline
    /// partition does not block reading the others.
    pub(crate) async fn ends_in_reach(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<Offsets, Error> {
        let is_passing =
            |error: &Error| matches!(error, Error::Client(error) if error.is_retriable());
        match timeout(ANSWER_TIME_MAX, self.offsets(partitions, Place::End)).await {
            Ok(Err(error)) if is_passing(&error) => {}
            Ok(ends) => return ends,
            Err(_too_late) => {}
        }
        let ends = partitions
            .iter()
            .map(|partition| timeout(ANSWER_TIME_MAX, self.offsets([partition], Place::End)));
        let answers = join_all(ends).await.into_iter().filter_map(Result::ok);
        let in_reach = answers.filter(|ends| !ends.as_ref().is_err_and(is_passing));
        Ok(in_reach.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
    }

    /// The offset `count` before each partition's end, but not before its start.
    pub(crate) async fn before_end(
        &self,
        partitions: &[TopicPartition],
        count: i64,
    ) -> Result<Offsets, Error> {
        let beginnings = self.offsets(partitions, Place::Beginning).await?;
        let mut offsets = self.offsets(partitions, Place::End).await?;
        for (partition, offset) in &mut offsets {
            let beginning = beginnings.get(partition).copied().unwrap_or_default();
            *offset = Offset(offset.0.saturating_sub(count)).max(beginning);
        }
        Ok(offsets)
    }

    /// The offset of the first record at or after `time` in each partition, or the end offset if
    /// there is none.
    pub(crate) async fn time(
        &self,
        partitions: &[TopicPartition],
        time: Timestamp,
    ) -> Result<Offsets, Error> {
        // Look up the end offsets first. In the other order, a record appended between the two
        // lookups would be treated as older than `time`.
        let mut offsets = self.offsets(partitions, Place::End).await?;
        offsets.extend(self.offsets(partitions, Place::Time(time)).await?);
        Ok(offsets)
    }
}
