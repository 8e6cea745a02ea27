//! A consumer that uses the client library. The history gets the requests that its results prove.

use std::time::Duration;

use anyhow::Result;
use client::{
    Acknowledgement, AcknowledgementOutcome, AcquireMode, ShareConsumer, ShareConsumerOptions,
    ShareRecord,
};
use protocol::{
    MemberId, PartitionIndex,
    api::share_fetch::{ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_REJECT, AcquiredRecords},
};

use super::{
    GROUP, Queue,
    consumer::verdict,
    history::{Acknowledgements, Exchange, Fetch, PartitionReply, Reply},
};
use crate::{
    entity::{Rng, task_rng},
    trace::now,
    workload::transactions::application::Instance,
};

const POLL_TIME_MAX: Duration = Duration::from_millis(200);

pub(super) async fn run(
    queue: Queue,
    Instance { world, healed, stop, .. }: Instance,
) -> Result<()> {
    let mut options = ShareConsumerOptions::default();
    options.poll_records_max = task_rng().gen_range(5..40);
    if task_rng().gen_bool(0.5) {
        options.acquire_mode = AcquireMode::RecordLimit;
    }
    let topics = [queue.topic.clone()];
    let mut consumer = ShareConsumer::new(world.client().await?, GROUP, topics, options);
    let recorder = Recorder { queue: &queue, member: consumer.member_id().clone() };
    // The library hides its lost fetches, so any record may have used up its attempts in them.
    for _ in 0..queue.settings.delivery_limit {
        recorder.record(Exchange { fetch: Some(recorder.fetch()), ..recorder.exchange() });
    }
    while !stop.is_stopped() {
        let (records, mut acks) = (consumer.poll(POLL_TIME_MAX).await?, Acknowledgements::new());
        for record in &records {
            recorder.record_delivery(record);
            let at = (record.partition.partition, record.offset);
            let kind = match *acks.entry(at).or_insert_with(|| verdict(at.1, &healed)) {
                ACKNOWLEDGE_ACCEPT => Acknowledgement::Accept,
                ACKNOWLEDGE_REJECT => Acknowledgement::Reject,
                _ => Acknowledgement::Release,
            };
            consumer.acknowledge(record, kind);
        }
        if acks.is_empty() {
            continue;
        }
        // All count as unknown first, since the process may crash before it has their results.
        let sent = Exchange { acknowledgements: acks, ..recorder.exchange() };
        recorder.record(sent.clone());
        for result in consumer.commit().await {
            if matches!(result.outcome, AcknowledgementOutcome::Confirmed) {
                let (index, mut confirmed) = (result.partition.partition, sent.clone());
                let offsets = || result.acknowledgements.iter().map(|(offset, _)| (index, *offset));
                confirmed.acknowledgements.retain(|at, _| offsets().any(|other| other == *at));
                confirmed.reply = Some(reply(index, PartitionReply::default()));
                recorder.record(confirmed);
            }
        }
    }
    Box::pin(consumer.close()).await;
    Ok(())
}

struct Recorder<'a> {
    queue: &'a Queue,
    member: MemberId,
}

impl Recorder<'_> {
    fn exchange(&self) -> Exchange {
        Exchange { member: self.member.clone(), sent_at: now(), ..Exchange::default() }
    }

    fn fetch(&self) -> Fetch {
        let partitions = self.queue.partitions().into_iter().map(|at| at.partition).collect();
        Fetch { partitions, ..Fetch::default() }
    }

    /// The sessions are unknown, so each request has its own, and proves no lock.
    fn record(&self, exchange: Exchange) {
        let mut history = self.queue.history.lock();
        let session = history.len();
        tracing::debug!(target: "sim::queue", request = session, "{exchange:?}");
        history.push(Exchange { session, ..exchange });
    }

    fn record_delivery(&self, record: &ShareRecord) {
        let (index, offset) = (record.partition.partition, record.offset);
        let delivery_count = record.delivery_count;
        let partition = PartitionReply {
            acquired: vec![AcquiredRecords {
                first_offset: offset,
                last_offset: offset,
                delivery_count,
            }],
            values: [(offset, record.value.clone())].into(),
            ..PartitionReply::default()
        };
        self.record(Exchange {
            sent_at: now().saturating_sub(record.fetch_sent_at.elapsed()),
            fetch: Some(Fetch { partitions: [index].into(), ..Fetch::default() }),
            reply: Some(reply(index, partition)),
            ..self.exchange()
        });
    }
}

fn reply(index: PartitionIndex, partition: PartitionReply) -> Reply {
    Reply { at: now(), partitions: [(index, partition)].into(), ..Reply::default() }
}
