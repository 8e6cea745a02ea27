//! Compares everything that a client can read of the partition with the model.

use anyhow::Result;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData},
        offset_for_leader_epoch::{
            OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
        },
    },
    records::Batches,
};

use super::{Run, TOPIC, active_producers, partition};
use crate::entity::{Rng, task_rng};

const FETCHES: usize = 8;

impl Run {
    pub(super) async fn check_reads(&self) -> Result<()> {
        let (start, end) = (self.model.start, self.model.end());
        for outside in [start - 1, end + 1] {
            expect!(self.fetch(outside, 0).await?.error_code, ErrorCode::OffsetOutOfRange);
        }
        let random = [(); FETCHES].map(|()| task_rng().gen_range(start..=end));
        for offset in random.into_iter().chain([start, end]) {
            self.check_fetch(offset).await?;
        }
        self.check_epochs().await?;
        self.check_producers().await
    }

    pub(super) async fn fetch(&self, offset: i64, isolation_level: i8) -> Result<PartitionData> {
        let partitions = vec![FetchPartition {
            partition: PartitionIndex(0),
            fetch_offset: Offset(offset),
            partition_max_bytes: 1 << 20,
            ..Default::default()
        }];
        let topics = vec![FetchTopic { topic_id: self.topic_id, partitions, ..Default::default() }];
        let request = FetchRequest { isolation_level, topics, ..Default::default() };
        Ok(self.client.call(&request, 17).await?.responses.remove(0).partitions.remove(0))
    }

    async fn check_fetch(&self, offset: i64) -> Result<()> {
        let (model, mut response) = (&self.model, self.fetch(offset, 1).await?);
        let stable = model.last_stable_offset();
        let is_empty = response.records.as_ref().is_none_or(|it| it.is_empty());
        let segments = if offset < stable && is_empty { self.segment_count()? } else { 0 };
        // A transaction index without a checksum is verified at its first use, one in each fetch.
        for _ in 0..segments {
            if response.records.as_ref().is_some_and(|it| !it.is_empty()) {
                break;
            }
            super::super::raw_client::sleep_ms(500).await;
            response = self.fetch(offset, 1).await?;
        }
        let PartitionData { log_start_offset, last_stable_offset, high_watermark, .. } = response;
        expect!(response.error_code, ErrorCode::None);
        expect!(
            [log_start_offset.0, last_stable_offset.0, high_watermark.0],
            [model.start, stable, model.end()]
        );
        self.client.world.observer.check_read_committed(&partition(), &response);
        let mut expected =
            model.batches.iter().filter(|it| it.end() > offset && it.offset < stable).peekable();
        let records = response.records.unwrap_or_default();
        expect!(records.is_empty(), expected.peek().is_none());
        for batch in Batches::new(&records) {
            let (header, _) = batch?;
            let found = (header.base_offset.0, header.producer_id, header.partition_leader_epoch.0);
            expect!(
                Some(found),
                expected.next().map(|it| (it.offset, it.producer, it.leader_epoch))
            );
        }
        Ok(())
    }

    async fn check_epochs(&self) -> Result<()> {
        let current = self.leader_epoch()?.0;
        let connection = self.client.connect().await?;
        for epoch in (-1..=current + 1).filter(|it| current - it < 6 || task_rng().gen_bool(0.3)) {
            let partitions = vec![OffsetForLeaderPartition {
                partition: PartitionIndex(0),
                current_leader_epoch: LeaderEpoch(current),
                leader_epoch: LeaderEpoch(epoch),
            }];
            let topics = vec![OffsetForLeaderTopic { topic: TOPIC.into(), partitions }];
            let request = OffsetForLeaderEpochRequest { topics, ..Default::default() };
            let found =
                connection.call_at(&request, 4).await?.topics.remove(0).partitions.remove(0);
            let expected = match epoch {
                _ if epoch == current => (epoch, self.model.end()),
                _ if (0..current).contains(&epoch) => self.model.end_of_epoch(epoch),
                _ => (-1, -1),
            };
            expect!((epoch, (found.leader_epoch.0, found.end_offset.0)), (epoch, expected));
        }
        Ok(())
    }

    async fn check_producers(&self) -> Result<()> {
        let active = active_producers(&self.client).await?.into_iter();
        let found: Vec<_> = active
            .map(|it| {
                (
                    it.producer_id,
                    it.producer_epoch,
                    it.last_sequence.0,
                    it.current_txn_start_offset.0,
                )
            })
            .collect();
        let describe = |id| {
            let (epoch, next) = self.model.next_of(id);
            (id, i32::from(epoch), next - 1, self.model.open_since(id).unwrap_or(-1))
        };
        expect!(found, self.model.producers().into_iter().map(describe).collect::<Vec<_>>());
        Ok(())
    }
}
