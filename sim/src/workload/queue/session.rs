//! A share session on a connection of its own. Every request is recorded in the queue's history.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Result, ensure};
use bytes::Bytes;
use client::{Connection, ConnectionOptions};
use protocol::{
    BrokerId, LeaderEpoch, MemberId, Offset, PartitionIndex, Request,
    api::{
        share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest},
        share_fetch::{
            ACKNOWLEDGE_RENEW, ACQUIRE_MODE_BATCH_OPTIMIZED, ACQUIRE_MODE_RECORD_LIMIT,
            AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic, PartitionData,
            SESSION_EPOCH_FINAL, SESSION_EPOCH_INITIAL, ShareFetchRequest,
        },
    },
    records::{Batch, Batches, DECOMPRESSED_BYTES_MAX},
};

use super::{
    GROUP, Queue,
    history::{Acknowledgements, Exchange, Fetch, PartitionReply, Reply},
};
use crate::{
    cluster_spec::{BROKER_PORT, address_of},
    trace::now,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The time limit of a request, besides its wait for records. It exceeds the broker's write timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);

/// A session must be dropped after its first error. That closes its connection.
#[derive(Debug)]
pub(crate) struct Session {
    queue: Queue,
    member: MemberId,
    broker: BrokerId,
    connection: Connection,
    first_exchange: Option<usize>,
    epoch: i32,
    partitions: BTreeSet<PartitionIndex>,
}

/// A request that is in the history, and has no response yet.
struct Pending {
    index: usize,
    leader_epochs: BTreeMap<PartitionIndex, Option<LeaderEpoch>>,
}

impl Session {
    /// Connects. The first fetch opens the session.
    pub(crate) async fn connect(queue: &Queue, member: &str, broker: BrokerId) -> Result<Self> {
        let (net, host) = (queue.world.client_net(), address_of(broker).to_string());
        let options = ConnectionOptions { connect_timeout: CONNECT_TIMEOUT, ..Default::default() };
        Ok(Self {
            connection: Box::pin(Connection::open(&*net, &host, BROKER_PORT, &options)).await?,
            queue: queue.clone(),
            member: member.into(),
            broker,
            first_exchange: None,
            epoch: SESSION_EPOCH_INITIAL,
            partitions: BTreeSet::new(),
        })
    }

    /// Sends a ShareFetch, which forgets all partitions but those of `fetch`.
    pub(crate) async fn fetch(&mut self, fetch: Fetch, acks: Acknowledgements) -> Result<Reply> {
        let (topic_id, mut batches) = (self.queue.topic_id, to_batches(&acks));
        fetch.partitions.iter().for_each(|index| _ = batches.entry(*index).or_default());
        self.partitions.extend(batches.keys());
        let forgotten = self.partitions.difference(&fetch.partitions).copied().collect();
        self.partitions.clone_from(&fetch.partitions);
        let partitions = batches.into_iter().map(|(partition_index, acknowledgement_batches)| {
            FetchPartition { partition_index, acknowledgement_batches }
        });
        let request = ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: fetch.wait_max.as_millis().try_into()?,
            min_bytes: fetch.bytes_min,
            max_records: fetch.records_max,
            batch_size: fetch.records_max,
            share_acquire_mode: match fetch.is_exact {
                true => ACQUIRE_MODE_RECORD_LIMIT,
                false => ACQUIRE_MODE_BATCH_OPTIMIZED,
            },
            topics: vec![FetchTopic { topic_id, partitions: partitions.collect() }],
            forgotten_topics_data: vec![ForgottenTopic { topic_id, partitions: forgotten }],
            ..Default::default()
        };
        let timeout = REQUEST_TIMEOUT + fetch.wait_max;
        let pending = self.begin(Some(fetch), acks);
        let response = self.call(&request, timeout).await?;
        let mut reply = Reply { at: now(), error: response.error_code, ..Reply::default() };
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            let partition = PartitionReply {
                leader_epoch: None,
                values: acquired_values(&data)?,
                fetch_error: data.error_code,
                acknowledge_error: data.acknowledge_error_code,
                acquired: data.acquired_records,
            };
            reply.partitions.insert(data.partition_index, partition);
        }
        self.complete(&pending, reply)
    }

    /// Sends a ShareAcknowledge.
    pub(crate) async fn acknowledge(&mut self, acks: Acknowledgements) -> Result<Reply> {
        let partition = |(partition_index, acknowledgement_batches)| AcknowledgePartition {
            partition_index,
            acknowledgement_batches,
        };
        let partitions = to_batches(&acks).into_iter().map(partition).collect();
        let request = ShareAcknowledgeRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.epoch,
            is_renew_ack: acks.values().any(|kind| *kind == ACKNOWLEDGE_RENEW),
            topics: vec![AcknowledgeTopic { topic_id: self.queue.topic_id, partitions }],
        };
        let pending = self.begin(None, acks);
        let response = self.call(&request, REQUEST_TIMEOUT).await?;
        let mut reply = Reply { at: now(), error: response.error_code, ..Reply::default() };
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            let partition =
                PartitionReply { acknowledge_error: data.error_code, ..Default::default() };
            reply.partitions.insert(data.partition_index, partition);
        }
        self.complete(&pending, reply)
    }

    /// Sends the session's final request, which releases the records that `acks` leaves out.
    pub(crate) async fn close(mut self, acks: Acknowledgements) -> Result<()> {
        self.epoch = SESSION_EPOCH_FINAL;
        self.acknowledge(acks).await.map(drop)
    }

    async fn call<R: Request>(&self, request: &R, timeout: Duration) -> Result<R::Response> {
        let version = self.connection.version_of::<R>()?;
        Ok(self.connection.send_at(request, version, timeout).await?.response().await?)
    }

    fn begin(&mut self, fetch: Option<Fetch>, acknowledgements: Acknowledgements) -> Pending {
        let view = &self.queue.world.view;
        let is_current = view.has_published(self.broker, view.applied());
        let acknowledged = acknowledgements.keys().map(|(index, _)| index);
        let leader_epochs = acknowledged.chain(&self.partitions);
        let leader_epochs =
            leader_epochs.map(|index| (*index, self.leader_epoch(*index).filter(|_| is_current)));
        let mut history = self.queue.history.lock();
        let pending = Pending { index: history.len(), leader_epochs: leader_epochs.collect() };
        let exchange = Exchange {
            member: self.member.clone(),
            broker: self.broker,
            session: *self.first_exchange.get_or_insert(pending.index),
            sent_at: now(),
            acknowledgements,
            fetch,
            reply: None,
        };
        tracing::debug!(target: "sim::queue", request = pending.index, self.epoch, "{exchange:?}");
        history.push(exchange);
        self.epoch += 1;
        pending
    }

    fn complete(&self, pending: &Pending, mut reply: Reply) -> Result<Reply> {
        let (request, Reply { at, error, .. }) = (pending.index, reply.clone());
        tracing::debug!(target: "sim::queue", request, ?at, %error, "response");
        for (index, partition) in &mut reply.partitions {
            let before = pending.leader_epochs.get(index).copied().flatten();
            partition.leader_epoch = before.filter(|_| before == self.leader_epoch(*index));
            let PartitionReply { leader_epoch, fetch_error, acknowledge_error, acquired, .. } =
                partition;
            tracing::debug!(
                target: "sim::queue",
                request, %index, ?leader_epoch, %fetch_error, %acknowledge_error, ?acquired
            );
        }
        self.queue.history.lock()[request].reply = Some(reply.clone());
        ensure!(error.is_none(), "the session of {} has failed: {error}", self.member);
        Ok(reply)
    }

    /// The partition's leader epoch, if this session's broker is its leader.
    fn leader_epoch(&self, index: PartitionIndex) -> Option<LeaderEpoch> {
        let (view, at) = (&self.queue.world.view, self.queue.partition(index));
        view.leader_epoch_of(&at).filter(|_| view.leader_of(&at) == Some(self.broker))
    }
}

/// One batch for each run of offsets, with a single type if all are equal.
fn to_batches(acks: &Acknowledgements) -> BTreeMap<PartitionIndex, Vec<AcknowledgementBatch>> {
    let (acks, mut batches) = (Vec::from_iter(acks), BTreeMap::<_, Vec<_>>::new());
    for run in acks.chunk_by(|((index, offset), _), (next, _)| (*index, offset.plus(1)) == **next) {
        let (&(index, first_offset), first_type) = run[0];
        let is_uniform = run.iter().all(|(_, kind)| *kind == first_type);
        let types = run.iter().take(if is_uniform { 1 } else { run.len() });
        batches.entry(index).or_default().push(AcknowledgementBatch {
            first_offset,
            last_offset: run[run.len() - 1].0.1,
            acknowledge_types: types.map(|(_, kind)| **kind).collect(),
        });
    }
    batches
}

/// # Errors
/// A batch is damaged.
fn acquired_values(data: &PartitionData) -> Result<BTreeMap<Offset, Option<Bytes>>> {
    let (bytes, mut values) = (data.records.clone().unwrap_or_default(), BTreeMap::new());
    for batch in Batches::new(&bytes) {
        let batch = Batch::decode(&bytes.slice_ref(batch?.1), DECOMPRESSED_BYTES_MAX)?;
        for record in batch.owned_records() {
            let (record, mut ranges) = (record?, data.acquired_records.iter());
            if ranges.any(|it| (it.first_offset..=it.last_offset).contains(&record.offset)) {
                values.insert(record.offset, record.value);
            }
        }
    }
    Ok(values)
}
