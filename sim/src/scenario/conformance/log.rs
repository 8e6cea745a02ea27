//! Idempotent and transactional producers write to one partition, with retries and mistakes. The node
//! restarts often, with damaged files. A reference model of the log predicts every response.

mod damage;
mod model;
mod reads;

use anyhow::{Context, Result};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TopicId,
    TopicPartition,
    api::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
    records::BatchOptions,
};

use self::model::{Batch, Kind, Model};
use super::{
    group_clients::on_one_node,
    raw_client::RawClient,
    transaction_coordinator::{PRODUCE_VERSIONS, Producer, TOPIC, active_producers, produce},
};
use crate::{
    entity::{Rng, seq::IteratorRandom, task_rng},
    world::World,
};

const RESTARTS: usize = 25;
const STEPS_PER_RESTART_MAX: usize = 40;

/// Small segments with several index entries each.
const CONFIGS: [(&str, &str); 2] =
    [("internal.segment.bytes", "1500"), ("index.interval.bytes", "300")];

struct Run {
    client: RawClient,
    topic_id: TopicId,
    model: Model,
    /// A producer of protocol 1, and one of protocol 2.
    transactional: [Producer; 2],
}

pub(in crate::scenario) async fn log_conforms_to_model(world: World) -> Result<()> {
    let client = RawClient::start_coordinators(&world).await?;
    let topic_id = client.create_topic(TOPIC, &on_one_node(1), &CONFIGS).await?;
    let transactional = [Producer::init(&client, "1").await?, Producer::init(&client, "2").await?];
    let mut run = Run { client, topic_id, model: Model::default(), transactional };
    for _ in 0..RESTARTS {
        // Some leader epochs get no records.
        let steps = task_rng().gen_range(0..STEPS_PER_RESTART_MAX).saturating_sub(5);
        for _ in 0..steps {
            match task_rng().gen_range(0..40) {
                0..20 => run.write_idempotently().await,
                20..39 => run.continue_a_transaction().await,
                _ => run.delete_records().await,
            }?;
        }
        run.check_reads().await?;
        run.restart_with_damage().await?;
        run.check_reads().await?;
    }
    Ok(())
}

fn partition() -> TopicPartition {
    TopicPartition { topic: TOPIC.into(), partition: PartitionIndex(0) }
}

impl Run {
    fn leader_epoch(&self) -> Result<LeaderEpoch> {
        self.client.world.view.leader_epoch_of(&partition()).context("no partition")
    }

    /// Sends the next batch, an earlier one again, or one with a wrong epoch or sequence.
    async fn write_idempotently(&mut self) -> Result<()> {
        let mut rng = task_rng();
        let producer = ProducerId(1_000_000 + rng.gen_range(0..3));
        let (mut epoch, mut sequence) = self.model.next_of(producer);
        let mut records = rng.gen_range(1..=3);
        let earlier = self.model.batches_of(producer).rev().take(7).choose(&mut rng);
        match (rng.gen_range(0..20), earlier) {
            (0..4, Some(it)) => (epoch, sequence, records) = (it.epoch, it.sequence, it.records),
            (4, Some(it)) => (epoch, sequence) = (it.epoch, it.sequence),
            (5, Some(it)) => (sequence, records) = (it.sequence + it.records - 1, 1),
            (6, _) => sequence += 1,
            (7, _) => (epoch, sequence) = (epoch + 1, rng.gen_range(0..=1)),
            (8, _) => epoch = (epoch - 1).max(0),
            _ => {}
        }
        let batch = self.batch(producer, epoch, sequence, records, Kind::Plain)?;
        self.write(batch, None, PRODUCE_VERSIONS[1]).await
    }

    async fn continue_a_transaction(&mut self) -> Result<()> {
        let index = task_rng().gen_range(0..2);
        let producer = self.transactional[index].clone();
        if self.model.open_since(producer.id).is_some() && task_rng().gen_bool(0.4) {
            let committed = task_rng().gen_bool(0.5);
            expect!(self.transactional[index].end(committed, index + 1).await?, ErrorCode::None);
            let epoch = self.transactional[index].epoch.0;
            let marker = self.batch(producer.id, epoch, -1, 1, Kind::Marker { committed })?;
            self.model.batches.push(marker);
            return Ok(());
        }
        if index == 0 {
            expect!(producer.add(0).await?, ErrorCode::None);
        }
        let (_, sequence) = self.model.next_of(producer.id);
        let batch = self.batch(producer.id, producer.epoch.0, sequence, 2, Kind::Transactional)?;
        self.write(batch, Some(producer.name), PRODUCE_VERSIONS[index]).await
    }

    fn batch(
        &self,
        producer: ProducerId,
        epoch: i16,
        sequence: i32,
        records: i32,
        kind: Kind,
    ) -> Result<Batch> {
        let (offset, leader_epoch) = (self.model.end(), self.leader_epoch()?.0);
        Ok(Batch { offset, leader_epoch, producer, epoch, sequence, records, kind })
    }

    async fn write(
        &mut self,
        batch: Batch,
        transactional_id: Option<&str>,
        version: i16,
    ) -> Result<()> {
        let options = BatchOptions {
            producer_id: batch.producer,
            producer_epoch: ProducerEpoch(batch.epoch),
            base_sequence: Sequence(batch.sequence),
            transactional: transactional_id.is_some(),
            ..BatchOptions::default()
        };
        let (code, offset) =
            produce(&self.client, transactional_id, &options, batch.records, version).await?;
        let found = if code == ErrorCode::None { Ok(offset.0) } else { Err(code) };
        expect!((batch, found), (batch, self.model.append(batch)));
        Ok(())
    }

    async fn delete_records(&mut self) -> Result<()> {
        let Some(offset) = self.model.deletable().choose(&mut task_rng()) else { return Ok(()) };
        let partitions = vec![DeleteRecordsPartition {
            partition_index: PartitionIndex(0),
            offset: Offset(offset),
        }];
        let topics = vec![DeleteRecordsTopic { name: TOPIC.into(), partitions }];
        let response =
            self.client.call(&DeleteRecordsRequest { topics, timeout_ms: 10_000 }, 2).await?;
        expect!(response.topics[0].partitions[0].low_watermark.0, offset);
        self.model.start = offset;
        Ok(())
    }
}
