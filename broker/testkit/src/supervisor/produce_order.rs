//! Keeps a producer's batches in order when the proxy has refused one of them.
//!
//! A node that refuses a batch also refuses those in flight behind it. It never sees an injected
//! error, so the proxy applies the node's rule, [`RefusedBatches`], to its own refusals.

use std::time::Duration;

use bytes::Bytes;
use protocol::{
    ErrorCode,
    api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData},
    records::BatchHeader,
};
use replica::{ProducerPartition, RefusedBatches};

use super::error_responses;

/// The batches that the proxy has refused on one connection. Times count from its start.
#[derive(Debug, Default)]
pub(super) struct ProduceOrder {
    refused: RefusedBatches,
}

/// The batches that the proxy has taken out of a request.
#[derive(Debug)]
pub(super) struct Withheld(ProduceRequest);

impl ProduceOrder {
    /// Records that the proxy has responded to a request with `error`.
    pub(super) fn refuse(&mut self, request: &ProduceRequest, error: ErrorCode, now: Duration) {
        // A broker that rejects a batch's sequence also rejects the later sequences.
        let rejects_sequence =
            matches!(error, ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId);

        for topic in &request.topic_data {
            let batches = topic.partition_data.iter().filter_map(|data| sequenced(topic, data));
            for (key, header) in batches {
                if rejects_sequence {
                    self.refused.await_retry(key, &header, now);
                } else {
                    self.refused.record_rejection(key, &header, error, now);
                }
            }
        }
    }

    /// Takes the batches that would overtake a refused one out of a request, if it has any. The
    /// node must get the rest of the request.
    pub(super) fn withhold(
        &mut self,
        request: &mut ProduceRequest,
        now: Duration,
    ) -> Option<Withheld> {
        let mut topic_data = Vec::new();
        for topic in &mut request.topic_data {
            let (overtaking, relayed): (Vec<_>, Vec<_>) = std::mem::take(&mut topic.partition_data)
                .into_iter()
                .partition(|data| self.overtakes(topic, data, now));

            if !overtaking.is_empty() {
                topic_data.push(TopicProduceData { partition_data: overtaking, ..topic.clone() });
            }
            topic.partition_data = relayed;
        }

        let withheld = ProduceRequest { topic_data, ..ProduceRequest::default() };
        (!withheld.topic_data.is_empty()).then_some(Withheld(withheld))
    }

    fn overtakes(
        &mut self,
        topic: &TopicProduceData,
        data: &PartitionProduceData,
        now: Duration,
    ) -> bool {
        let Some((key, header)) = sequenced(topic, data) else { return false };
        if self.refused.has_earlier_rejection(&key, &header, now) {
            return true;
        }

        // Once the node has seen the retry, it keeps the order itself, whatever its response.
        self.refused.clear(&key);
        false
    }
}

impl Withheld {
    /// Adds the batches' errors to the node's response to the rest of their request. `None` if that
    /// response is malformed.
    pub(super) fn add_to(self, frame: &Bytes, version: i16) -> Option<Bytes> {
        let refusals = error_responses::produce(self.0, ErrorCode::OutOfOrderSequenceNumber);

        error_responses::rewrite(frame, version, |mut response: ProduceResponse| {
            for refused in refusals.responses {
                let same_topic = response
                    .responses
                    .iter_mut()
                    .find(|topic| topic.name == refused.name && topic.topic_id == refused.topic_id);
                match same_topic {
                    Some(topic) => topic.partition_responses.extend(refused.partition_responses),
                    None => response.responses.push(refused),
                }
            }
            Some(response)
        })
    }
}

/// The key and header of an idempotent producer's batch. Only those have sequences.
fn sequenced(
    topic: &TopicProduceData,
    data: &PartitionProduceData,
) -> Option<(ProducerPartition, BatchHeader)> {
    let header = BatchHeader::parse(data.records.as_ref()?).ok()?;
    let key = (topic.name.clone(), topic.topic_id, data.index, header.producer_id);
    header.has_producer_id().then_some((key, header))
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use protocol::{
        CorrelationId, Message as _, PartitionIndex, ProducerEpoch, ProducerId, Reader,
        ResponseHeader, Sequence, Timestamp,
        records::{BatchBuilder, BatchOptions},
    };

    use super::*;

    const NOW: Duration = Duration::ZERO;

    /// One producer's request, from the partition and the sequence of each batch.
    fn request(batches: &[(i32, i32)]) -> ProduceRequest {
        let data = |&(partition, sequence): &(i32, i32)| {
            let mut builder = BatchBuilder::new();
            builder.append(Timestamp(0), None, None, &[]);
            let options = BatchOptions {
                producer_id: ProducerId(1),
                producer_epoch: ProducerEpoch(0),
                base_sequence: Sequence(sequence),
                ..BatchOptions::default()
            };
            let records = Some(builder.finish(&options));
            PartitionProduceData { index: PartitionIndex(partition), records }
        };

        let topic = TopicProduceData {
            name: "orders".into(),
            partition_data: batches.iter().map(data).collect(),
            ..TopicProduceData::default()
        };
        ProduceRequest { topic_data: vec![topic], ..ProduceRequest::default() }
    }

    #[test]
    fn batches_behind_a_retriable_refusal_or_a_sequence_error_are_withheld_until_its_retry() {
        for (error, is_withheld) in [
            (ErrorCode::NotEnoughReplicas, true),
            (ErrorCode::OutOfOrderSequenceNumber, true),
            (ErrorCode::UnknownProducerId, true),
            (ErrorCode::InvalidRecord, false),
        ] {
            let mut order = ProduceOrder::default();
            order.refuse(&request(&[(0, 0)]), error, NOW);

            let withheld = [1, 2, 0, 1]
                .map(|sequence| order.withhold(&mut request(&[(0, sequence)]), NOW).is_some());
            assert_eq!(withheld, [is_withheld, is_withheld, false, false], "{error}");
        }
    }

    #[test]
    fn other_partitions_of_the_request_reach_the_node_and_share_its_response() {
        const VERSION: i16 = 9;

        let mut order = ProduceOrder::default();
        order.refuse(&request(&[(0, 0)]), ErrorCode::NotEnoughReplicas, NOW);
        let mut relayed = request(&[(0, 1), (1, 0)]);
        let withheld = order.withhold(&mut relayed, NOW).unwrap();
        assert_eq!(relayed, request(&[(1, 0)]));

        let (header, mut frame) =
            (ResponseHeader { correlation_id: CorrelationId(7) }, BytesMut::new());
        header.write::<ProduceResponse>(VERSION, &mut frame);
        error_responses::produce(relayed, ErrorCode::None).write(VERSION, &mut frame);
        let mut merged = Reader::new(withheld.add_to(&frame.freeze(), VERSION).unwrap());

        assert_eq!(ResponseHeader::read::<ProduceResponse>(&mut merged, VERSION), Ok(header));
        let response = ProduceResponse::read(&mut merged, VERSION).unwrap();
        let [topic] = &response.responses[..] else { panic!("one topic: {response:?}") };
        let errors = topic.partition_responses.iter().map(|data| (data.index.0, data.error_code));
        assert_eq!(
            Vec::from_iter(errors),
            [(1, ErrorCode::None), (0, ErrorCode::OutOfOrderSequenceNumber)]
        );
    }
}
