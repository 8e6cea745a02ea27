//! Reads all committed offsets of a shard, for their upload to the object store.

use base::runtime::blocking;
use protocol::{
    LeaderEpoch, Offset, PartitionIndex, TopicId,
    group_record::{OffsetCommitKey, OffsetCommitValue},
};

use super::{GroupShard, OffsetsView};
use crate::coordinators::runtime::{Shard, View};

/// One leadership of a partition of `__consumer_offsets`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShardTerm {
    pub(crate) topic_id: TopicId,
    pub(crate) partition: PartitionIndex,
    pub(crate) leader_epoch: LeaderEpoch,
}

impl Shard<GroupShard> {
    /// `None` unless this broker leads the partition.
    pub(crate) fn term(&self) -> Option<ShardTerm> {
        let (topic_id, partition) = self.partition().key();
        let leader_epoch = self.partition().leader_epoch();
        let term = ShardTerm { topic_id, partition, leader_epoch };
        self.partition().is_leader_in(leader_epoch).then_some(term)
    }

    /// Passes the committed offsets to `read`, group by group, on the blocking pool and without the shard's lock.
    /// `None` if the partition never had a record, or this broker was not its coordinator throughout.
    pub(crate) async fn read_all_offsets<T: Send + 'static>(
        &self,
        term: ShardTerm,
        read: impl FnOnce(&mut dyn Iterator<Item = (OffsetCommitKey, OffsetCommitValue)>) -> T
        + Send
        + 'static,
    ) -> Option<T> {
        self.wait_for_view().await.ok()?;
        let view = self.loaded_view(term).await?;
        let reading = blocking::spawn(move || {
            let report = |error: &store::Error| view.report_failure(error);
            view.0.end_offset().inspect_err(report).ok().filter(|end| *end > Offset(0))?;
            let mut failure = None;
            let keep_failure =
                |next: Result<_, _>| next.map_err(|error| failure = Some(error)).ok();
            let result = read(&mut view.all_offsets().map_while(keep_failure));
            failure.inspect(report).is_none().then_some(result)
        });
        let result = reading.await.expect("reading offsets does not panic");
        // The view of a shard that has resigned may have been reset during the scan.
        self.loaded_view(term).await.and(result)
    }

    /// The leader epoch of the last record in the view, and the offset after it. `None` unless this broker is the
    /// coordinator.
    pub(crate) async fn view_position(&self, term: ShardTerm) -> Option<(LeaderEpoch, Offset)> {
        let view = self.loaded_view(term).await?;
        let read = view.0.on_pool(View::stamp).await;
        let stamp = read.inspect_err(|error| view.report_failure(error)).ok()?;
        self.loaded_view(term).await.map(|_| (stamp.leader_epoch, stamp.offset))
    }

    async fn loaded_view(&self, term: ShardTerm) -> Option<OffsetsView> {
        let view = self.inspect(|shard| shard.view().clone()).await;
        view.filter(|_| self.term() == Some(term))
    }
}
