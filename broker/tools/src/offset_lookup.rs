//! Looks up the start offset, the end offset, or the offset of a time in several partitions, with
//! ListOffsets.

use std::{collections::BTreeMap, time::Duration};

use client::{Admin, Isolation, OffsetSpec};
use controller::join::join_all;
use protocol::{Offset, Timestamp, TopicPartition};
use tokio::time::timeout;

use crate::Error;

/// The timeout for lookups whose result is optional.
const OPTIONAL_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Resolves positions to offsets.
#[derive(Debug)]
pub(crate) struct OffsetLookup {
    pub(crate) admin: Admin,
    pub(crate) isolation: Isolation,
}

/// Offsets by partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, Offset>;

impl OffsetLookup {
    /// The offset of a position in each partition. Partitions without such an offset are omitted.
    pub(crate) async fn offsets<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        spec: OffsetSpec,
    ) -> Result<Offsets, Error> {
        let specs = partitions.into_iter().map(|partition| (partition.clone(), spec)).collect();
        let found = self.admin.list_offsets(&specs, self.isolation).await?.into_iter();
        Ok(found.filter_map(|(partition, found)| Some((partition, found.offset?))).collect())
    }

    /// The end offsets of the partitions whose leaders respond quickly, so that an offline
    /// partition does not block reading the others.
    pub(crate) async fn available_end_offsets(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<Offsets, Error> {
        let is_retriable =
            |error: &Error| matches!(error, Error::Client(error) if error.is_retriable());
        match timeout(OPTIONAL_LOOKUP_TIMEOUT, self.offsets(partitions, OffsetSpec::End)).await {
            Ok(Err(error)) if is_retriable(&error) => {}
            Ok(ends) => return ends,
            Err(_elapsed) => {}
        }
        let ends = partitions.iter().map(|partition| {
            timeout(OPTIONAL_LOOKUP_TIMEOUT, self.offsets([partition], OffsetSpec::End))
        });
        let responses = join_all(ends).await.into_iter().filter_map(Result::ok);
        let available = responses.filter(|ends| !ends.as_ref().is_err_and(is_retriable));
        Ok(available.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
    }

    /// The offset of the first record at or after `time` in each partition, or the end offset if
    /// there is none.
    pub(crate) async fn offsets_for_time(
        &self,
        partitions: &[TopicPartition],
        time: Timestamp,
    ) -> Result<Offsets, Error> {
        // Look up the end offsets first. In the other order, a record appended between the two
        // lookups would be treated as older than `time`.
        let mut offsets = self.offsets(partitions, OffsetSpec::End).await?;
        offsets.extend(self.offsets(partitions, OffsetSpec::Time(time)).await?);
        Ok(offsets)
    }
}
