//! The transaction coordinator, and a leader's checks of transactional batches and markers, in both
//! protocols (KIP-98, KIP-360, KIP-890).

use anyhow::Result;
use protocol::{
    ErrorCode::{
        self, InvalidProducerEpoch, InvalidProducerIdMapping, InvalidRequest,
        InvalidTransactionTimeout, InvalidTxnState, None as Success, OutOfOrderSequenceNumber,
        ProducerFenced, TransactionAbortable, TransactionCoordinatorFenced,
    },
    Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    api::{
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
        describe_producers::{DescribeProducersRequest, ProducerState, TopicRequest},
        describe_transactions::DescribeTransactionsRequest,
        end_txn::EndTxnRequest,
        init_producer_id::InitProducerIdRequest,
        produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest},
    },
    records::{BatchBuilder, BatchOptions},
};

use super::{
    group_clients::on_one_node,
    raw_client::{RawClient, sleep_ms},
};
use crate::world::World;

pub(super) const TOPIC: &str = "ledger";

/// The versions of Produce and EndTxn in protocols 1 and 2.
pub(super) const PRODUCE_VERSIONS: [i16; 2] = [11, 12];
pub(super) const END_TXN_VERSIONS: [i16; 2] = [4, 5];

const LONG_TIMEOUT_MS: i32 = 600_000;

pub(in crate::scenario) async fn transaction_coordinator_conforms(world: World) -> Result<()> {
    let client = RawClient::start_coordinators(&world).await?;
    client.create_topic(TOPIC, &on_one_node(2), &[]).await?;
    initialisation_fences_and_can_be_retried(&client).await?;
    protocol_1_ends_a_transaction_once(&client).await?;
    protocol_2_bumps_the_epoch(&client).await?;
    exhausted_epoch_gives_a_new_producer_id(&client).await?;
    markers_are_fenced(&client).await?;
    transactions_time_out_and_ids_expire(&client).await?;
    idle_producers_expire(&client).await
}

/// A transactional producer. A clone keeps the epoch, so it can send a late request.
#[derive(Clone)]
pub(super) struct Producer {
    client: RawClient,
    pub(super) name: &'static str,
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
    timeout_ms: i32,
}

impl Producer {
    /// A producer that has no id yet.
    fn new(client: &RawClient, name: &'static str, timeout_ms: i32) -> Self {
        let (id, epoch) = (ProducerId(-1), ProducerEpoch(-1));
        Self { client: client.clone(), name, id, epoch, timeout_ms }
    }

    pub(super) async fn init(client: &RawClient, name: &'static str) -> Result<Self> {
        Self::new(client, name, LONG_TIMEOUT_MS).bumped().await
    }

    fn in_epoch(&self, epoch: i16) -> Self {
        Self { epoch: ProducerEpoch(epoch), ..self.clone() }
    }

    async fn try_init(&self) -> Result<(ErrorCode, Self)> {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.name.to_owned()),
            transaction_timeout_ms: self.timeout_ms,
            producer_id: self.id,
            producer_epoch: self.epoch,
        };
        let response = self.client.call(&request, 5).await?;
        let (id, epoch) = (response.producer_id, response.producer_epoch);
        Ok((response.error_code, Self { id, epoch, ..self.clone() }))
    }

    async fn bumped(&self) -> Result<Self> {
        let (code, next) = self.try_init().await?;
        expect!(code, Success);
        Ok(next)
    }

    pub(super) async fn add(&self, partition: i32) -> Result<ErrorCode> {
        let partitions = vec![PartitionIndex(partition)];
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: TOPIC.into(), partitions }],
            ..Default::default()
        };
        let response = self.client.call(&request, 3).await?;
        Ok(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
    }

    pub(super) fn batch(&self, sequence: i32) -> BatchOptions {
        BatchOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: Sequence(sequence),
            transactional: true,
            ..BatchOptions::default()
        }
    }

    /// Writes one record to partition 0.
    async fn write(&self, sequence: i32, protocol: usize) -> Result<ErrorCode> {
        let version = PRODUCE_VERSIONS[protocol - 1];
        Ok(produce(&self.client, Some(self.name), &self.batch(sequence), 1, version).await?.0)
    }

    fn end_request(&self, committed: bool) -> EndTxnRequest {
        let (producer_id, producer_epoch) = (self.id, self.epoch);
        EndTxnRequest { transactional_id: self.name.into(), producer_id, producer_epoch, committed }
    }

    /// Sends EndTxn, adopts the id and the epoch of protocol 2, and waits for the markers.
    pub(super) async fn end(&mut self, committed: bool, protocol: usize) -> Result<ErrorCode> {
        let version = END_TXN_VERSIONS[protocol - 1];
        let response = self.client.call(&self.end_request(committed), version).await?;
        if protocol == 2 && response.error_code == Success {
            (self.id, self.epoch) = (response.producer_id, response.producer_epoch);
        }
        while self.state().await?.starts_with("Prepare") {
            sleep_ms(20).await;
        }
        Ok(response.error_code)
    }

    /// Ends a transaction of protocol 2.
    pub(super) async fn finish(&mut self, committed: bool) -> Result<()> {
        expect!(self.end(committed, 2).await?, Success);
        Ok(())
    }

    /// The state of the id and its epoch, as in `Ongoing 0`, or the error.
    async fn state(&self) -> Result<String> {
        let request = DescribeTransactionsRequest { transactional_ids: vec![self.name.into()] };
        let found = self.client.call(&request, 0).await?.transaction_states.remove(0);
        Ok(match found.error_code {
            Success => format!("{} {}", found.transaction_state, found.producer_epoch),
            error => format!("{error:?}"),
        })
    }

    /// Sends partition 0 a marker, as a coordinator of this epoch would.
    async fn mark(&self, committed: bool, epoch: i32, protocol: i8) -> Result<ErrorCode> {
        let topic = WritableTxnMarkerTopic {
            name: TOPIC.into(),
            partition_indexes: vec![PartitionIndex(0)],
            ..Default::default()
        };
        let markers = vec![WritableTxnMarker {
            producer_id: self.id,
            producer_epoch: self.epoch,
            transaction_result: committed,
            topics: vec![topic],
            coordinator_epoch: epoch,
            transaction_version: protocol,
            ..Default::default()
        }];
        let response = self.client.call(&WriteTxnMarkersRequest { markers }, 2).await?;
        Ok(response.markers[0].topics[0].partitions[0].error_code)
    }
}

/// Writes a batch of `records` records to partition 0. Returns the error code and the base offset.
pub(super) async fn produce(
    client: &RawClient,
    transactional_id: Option<&str>,
    options: &BatchOptions,
    records: i32,
    version: i16,
) -> Result<(ErrorCode, Offset)> {
    let request = ProduceRequest {
        transactional_id: transactional_id.map(str::to_owned),
        ..produce_request(client, options, records)
    };
    let response = client.call(&request, version).await?.responses.remove(0);
    Ok((response.partition_responses[0].error_code, response.partition_responses[0].base_offset))
}

/// A request with acks=all for partition 0.
pub(super) fn produce_request(
    client: &RawClient,
    options: &BatchOptions,
    records: i32,
) -> ProduceRequest {
    let (mut builder, now) = (BatchBuilder::new(), client.world.any_broker().wall_clock());
    (0..records).for_each(|_| builder.append(now, None, Some(&[0; 100]), &[]));
    let records = Some(builder.finish(options));
    let partition_data = vec![PartitionProduceData { index: PartitionIndex(0), records }];
    let topic = TopicProduceData { name: TOPIC.into(), partition_data, ..Default::default() };
    ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topic_data: vec![topic] }
}

async fn initialisation_fences_and_can_be_retried(client: &RawClient) -> Result<()> {
    for timeout_ms in [0, 900_001] {
        let invalid = Producer::new(client, "init", timeout_ms);
        expect!(invalid.try_init().await?.0, InvalidTransactionTimeout);
    }
    let first = Producer::new(client, "init", 900_000).bumped().await?;
    let second = first.bumped().await?;
    expect!((second.id, second.epoch.0), (first.id, 1));
    expect!(first.bumped().await?.epoch.0, 1);
    expect!(first.in_epoch(2).try_init().await?.0, ProducerFenced);
    expect!(first.add(0).await?, ProducerFenced);
    expect!(second.add(0).await?, Success);
    expect!(first.try_init().await?.0, ProducerFenced);
    expect!(second.write(0, 1).await?, Success);
    // A successor aborts the transaction, and cannot be displaced by a retry.
    expect!(Producer::init(client, "init").await?.epoch.0, 3);
    expect!(second.try_init().await?.0, ProducerFenced);
    expect!(second.write(1, 1).await?, InvalidProducerEpoch);
    expect!(second.clone().end(true, 1).await?, ProducerFenced);
    Ok(())
}

async fn protocol_1_ends_a_transaction_once(client: &RawClient) -> Result<()> {
    let mut producer = Producer::init(client, "one").await?;
    expect!(Producer { name: "ghost", ..producer.clone() }.add(0).await?, InvalidProducerIdMapping);
    let impostor = Producer { id: ProducerId(producer.id.0 + 1), ..producer.clone() };
    expect!(impostor.add(0).await?, InvalidProducerIdMapping);
    expect!(producer.end(false, 1).await?, InvalidTxnState);
    for (committed, sequence, state) in
        [(true, 0, "CompleteCommit 0"), (false, 2, "CompleteAbort 0")]
    {
        let earlier_connection = client.connect().await?;
        expect!(producer.add(1).await?, Success);
        expect!(producer.write(sequence, 1).await?, TransactionAbortable);
        expect!([producer.add(0).await?, producer.add(0).await?], [Success; 2]);
        expect!(
            [producer.write(sequence, 1).await?, producer.write(sequence + 1, 1).await?],
            [Success; 2]
        );
        let plain = BatchOptions { transactional: false, ..producer.batch(sequence + 2) };
        expect!(produce(client, None, &plain, 1, 11).await?.0, InvalidTxnState);
        // The producer has given up on a request of an earlier connection (KAFKA-17754).
        let late = earlier_connection.call_at(&producer.end_request(!committed), 4).await;
        expect!(late.is_err(), true);
        expect!(
            [producer.end(committed, 1).await?, producer.end(committed, 1).await?],
            [Success; 2]
        );
        expect!(producer.end(!committed, 1).await?, InvalidTxnState);
        expect!(producer.state().await?, state);
        expect!(producer.write(sequence + 2, 1).await?, TransactionAbortable);
    }
    Ok(())
}

async fn protocol_2_bumps_the_epoch(client: &RawClient) -> Result<()> {
    let mut producer = Producer::init(client, "two").await?;
    expect!(producer.end(true, 2).await?, InvalidTxnState);
    expect!(producer.write(1, 2).await?, OutOfOrderSequenceNumber);
    for committed in [true, false] {
        expect!([producer.write(0, 2).await?, producer.write(1, 2).await?], [Success; 2]);
        let before = producer.clone();
        producer.finish(committed).await?;
        expect!(producer.epoch.0, before.epoch.0 + 1);
        let mut retry = before.clone();
        retry.finish(committed).await?;
        expect!(retry.epoch, producer.epoch);
        expect!(before.clone().end(!committed, 2).await?, InvalidTxnState);
        // Flink repeats a commit in protocol 1.
        expect!(
            before.clone().end(true, 1).await?,
            if committed { Success } else { ProducerFenced }
        );
        expect!(before.clone().end(false, 1).await?, ProducerFenced);
        expect!(before.write(2, 2).await?, InvalidProducerEpoch);
        expect!(producer.end(true, 2).await?, InvalidTxnState);
    }
    // An abort without a transaction fences a request that may still be on its way.
    producer.finish(false).await?;
    expect!(producer.state().await?, "CompleteAbort 3");
    expect!(producer.in_epoch(1).end(false, 2).await?, ProducerFenced);
    Ok(())
}

/// The highest epoch is 4.
async fn exhausted_epoch_gives_a_new_producer_id(client: &RawClient) -> Result<()> {
    for name in ["by init", "by end", "by timeout"] {
        let mut producer = Producer::new(client, name, 2_000).bumped().await?;
        let first = producer.id;
        for _ in 0..4 {
            producer.finish(false).await?;
        }
        expect!((producer.id, producer.epoch.0), (first, 4));
        let last = producer.clone();
        if name == "by init" {
            producer = producer.bumped().await?;
            expect!(last.bumped().await?.id, producer.id);
        } else {
            expect!(producer.write(0, 2).await?, Success);
            sleep_ms(if name == "by timeout" { 2_500 } else { 0 }).await;
            producer.finish(false).await?;
            let mut retry = last.clone();
            retry.finish(false).await?;
            expect!(retry.id, producer.id);
        }
        expect!((producer.id == first, producer.epoch.0), (false, 0));
        expect!(producer.write(0, 2).await?, Success);
        producer.finish(true).await?;
    }
    Ok(())
}

async fn markers_are_fenced(client: &RawClient) -> Result<()> {
    // A restart raises the coordinator's epoch above 0.
    client.restart().await?;
    let mut producer = Producer::init(client, "markers").await?;
    expect!(producer.write(0, 2).await?, Success);
    producer.finish(false).await?;
    let state = protocol::TopicPartition {
        topic: "__transaction_state".into(),
        partition: PartitionIndex(0),
    };
    let current = client.world.view.leader_epoch_of(&state).unwrap_or_default().0;
    let no_id = Producer { id: ProducerId(-1), ..producer.clone() };
    expect!(no_id.mark(false, current, 2).await?, InvalidRequest);
    let unknown = Producer { id: ProducerId(77_777), ..producer.clone() };
    expect!(unknown.in_epoch(-1).mark(false, current, 1).await?, InvalidRequest);
    expect!(unknown.mark(true, -1, 1).await?, TransactionCoordinatorFenced);
    for _ in 0..2 {
        expect!(producer.in_epoch(0).mark(false, current, 2).await?, InvalidProducerEpoch);
        expect!(producer.mark(false, current - 1, 2).await?, TransactionCoordinatorFenced);
        expect!(producer.mark(false, current, 2).await?, Success);
        // An operator, with epoch -1, may only abort, and does not unfence a deposed coordinator.
        expect!(producer.mark(true, -1, 1).await?, TransactionCoordinatorFenced);
        expect!(producer.in_epoch(2).mark(false, -1, 1).await?, TransactionCoordinatorFenced);
        expect!(producer.mark(false, -1, 1).await?, Success);
    }
    // A repeated marker must not end the next transaction.
    expect!(producer.write(0, 2).await?, Success);
    expect!(producer.mark(false, current, 2).await?, InvalidProducerEpoch);
    producer.finish(true).await
}

/// Ids expire after 20 s without a change.
async fn transactions_time_out_and_ids_expire(client: &RawClient) -> Result<()> {
    let mut open = Producer::init(client, "open").await?;
    expect!(open.write(0, 2).await?, Success);
    let slow = Producer::new(client, "slow", 6_000).bumped().await?;
    // The timeout runs from the first partition on, also across a restart.
    sleep_ms(2_000).await;
    expect!(slow.add(0).await?, Success);
    let started_at = tokio::time::Instant::now();
    let at = |ms| tokio::time::sleep_until(started_at + std::time::Duration::from_millis(ms));
    at(1_500).await;
    expect!(slow.add(1).await?, Success);
    client.restart().await?;
    at(5_600).await;
    expect!(slow.state().await?, "Ongoing 0");
    at(6_600).await;
    expect!(slow.state().await?, "CompleteAbort 1");
    expect!(slow.add(0).await?, ProducerFenced);
    expect!(slow.bumped().await?.epoch.0, 1);
    at(25_500).await;
    expect!(slow.state().await?, "Empty 1");
    at(28_500).await;
    expect!(slow.state().await?, "TransactionalIdNotFound");
    expect!(slow.bumped().await?.id == slow.id, false);
    open.finish(true).await
}

/// A partition forgets a producer after 20 s without a write, unless its transaction is open.
async fn idle_producers_expire(client: &RawClient) -> Result<()> {
    let (open, idle) = (Producer::init(client, "idle").await?, ProducerId(88_888));
    let plain = BatchOptions { producer_id: idle, transactional: false, ..open.batch(0) };
    expect!([open.write(0, 2).await?, produce(client, None, &plain, 1, 11).await?.0], [Success; 2]);
    for (ms, is_idle_known) in [(18_500, true), (4_000, false)] {
        sleep_ms(ms).await;
        let active = active_producers(client).await?;
        let known = [open.id, idle].map(|id| active.iter().any(|it| it.producer_id == id));
        expect!(known, [true, is_idle_known]);
    }
    Ok(())
}

/// The producers that partition 0 has state for.
pub(super) async fn active_producers(client: &RawClient) -> Result<Vec<ProducerState>> {
    let topic = TopicRequest { name: TOPIC.into(), partition_indexes: vec![PartitionIndex(0)] };
    let mut response = client.call(&DescribeProducersRequest { topics: vec![topic] }, 0).await?;
    Ok(response.topics.remove(0).partitions.remove(0).active_producers)
}
