//! Tests of the client's fetch session state machine.

use proptest::prelude::*;
use protocol::{PartitionIndex, Uuid, api::fetch::FetchableTopicResponse};

use super::*;
use crate::fake::fetch_sessions::FetchSessions;

fn at(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: PartitionIndex(partition) }
}

fn params(offset: i64) -> FetchParams {
    FetchParams {
        offset: Offset(offset),
        leader_epoch: LeaderEpoch(1),
        last_epoch: LeaderEpoch(-1),
        topic_id: Some(Uuid([7; 16])),
        bytes_max: 100,
        is_follower: false,
    }
}

fn build_request(
    session: &mut FetchSession,
    wanted: &[(TopicPartition, FetchParams)],
) -> FetchRequest {
    let mut request = FetchRequest::default();
    session.build_request(wanted, true, &mut request);
    request
}

/// The fetch offsets that a request lists.
fn listed_offsets(request: &FetchRequest) -> Vec<i64> {
    let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.fetch_offset.0).collect()
}

fn fetch_response(session_id: i32, partitions: &[i32]) -> FetchResponse {
    let data = |index: &i32| PartitionData {
        partition_index: PartitionIndex(*index),
        ..Default::default()
    };
    let topic = FetchableTopicResponse {
        topic_id: Uuid([7; 16]),
        partitions: partitions.iter().map(data).collect(),
        ..Default::default()
    };
    FetchResponse { session_id, responses: vec![topic], ..Default::default() }
}

fn rejected(error_code: ErrorCode) -> FetchResponse {
    FetchResponse { error_code, ..Default::default() }
}

#[test]
fn incremental_request_lists_only_changes() {
    let mut session = FetchSession::default();
    let request = build_request(&mut session, &[(at("t", 0), params(1)), (at("t", 1), params(2))]);
    assert_eq!((request.session_id, request.session_epoch), (0, 0));
    assert_eq!(listed_offsets(&request), [1, 2]);
    session.handle_response(fetch_response(9, &[0, 1])).unwrap();

    let request = build_request(&mut session, &[(at("t", 0), params(5)), (at("t", 1), params(2))]);
    assert_eq!((request.session_id, request.session_epoch), (9, 1));
    assert_eq!(listed_offsets(&request), [5]);
    let responses = session.handle_response(fetch_response(9, &[1])).unwrap();
    assert_eq!(responses[&at("t", 1)].0, params(2));

    let request = build_request(&mut session, &[(at("t", 0), params(5))]);
    assert_eq!((request.session_id, request.session_epoch), (9, 2));
    assert!(listed_offsets(&request).is_empty());
    assert_eq!(request.forgotten_topics_data[0].partitions, [PartitionIndex(1)]);
}

#[test]
fn sessionless_requests_are_always_full() {
    let mut session = FetchSession::default();
    for offset in [1, 1, 2] {
        let request = build_request(&mut session, &[(at("t", 0), params(offset))]);
        assert_eq!((request.session_id, request.session_epoch), (0, 0));
        assert_eq!(listed_offsets(&request), [offset]);
        session.handle_response(fetch_response(0, &[0])).unwrap();
    }
    assert!(session.close_request().is_none());
}

#[test]
fn session_error_causes_a_full_fetch() {
    let mut session = FetchSession::default();
    for (code, id) in [
        (ErrorCode::FetchSessionIdNotFound, 0),
        (ErrorCode::InvalidFetchSessionEpoch, 9),
        (ErrorCode::FetchSessionTopicIdError, 9),
    ] {
        build_request(&mut session, &[(at("t", 0), params(1))]);
        session.handle_response(fetch_response(9, &[0])).unwrap();
        build_request(&mut session, &[(at("t", 0), params(1))]);
        assert_eq!(session.handle_response(rejected(code)), Err(ResponseError::Session(code)));
        let request = build_request(&mut session, &[(at("t", 0), params(1))]);
        assert_eq!((request.session_id, request.session_epoch), (id, 0));
        assert_eq!(listed_offsets(&request), [1]);
    }
}

#[test]
fn lost_request_replaces_the_session() {
    let mut session = FetchSession::default();
    build_request(&mut session, &[(at("t", 0), params(1))]);
    session.handle_response(fetch_response(9, &[0])).unwrap();
    build_request(&mut session, &[(at("t", 0), params(2))]);
    session.reset();
    let request = build_request(&mut session, &[(at("t", 0), params(2))]);
    assert_eq!((request.session_id, request.session_epoch), (9, 0));
    assert_eq!(listed_offsets(&request), [2]);
    assert!(request.forgotten_topics_data.is_empty());
}

#[test]
fn switching_from_ids_to_names_replaces_the_session() {
    let mut session = FetchSession::default();
    build_request(&mut session, &[(at("t", 0), params(1))]);
    session.handle_response(fetch_response(9, &[0])).unwrap();
    let mut request = FetchRequest::default();
    session.build_request(&[(at("t", 0), params(1))], false, &mut request);
    assert_eq!((request.session_id, request.session_epoch), (9, 0));
    assert_eq!(listed_offsets(&request), [1]);
}

#[test]
fn recreated_topic_replaces_the_old_one() {
    let mut session = FetchSession::default();
    build_request(&mut session, &[(at("t", 0), params(1))]);
    session.handle_response(fetch_response(9, &[0])).unwrap();
    let recreated = FetchParams { topic_id: Some(Uuid([8; 16])), ..params(0) };
    let request = build_request(&mut session, &[(at("t", 0), recreated)]);
    assert_eq!(request.topics[0].topic_id, Uuid([8; 16]));
    assert_eq!(request.forgotten_topics_data[0].topic_id, Uuid([7; 16]));
    // A response for the old topic id does not match the session.
    assert_eq!(session.handle_response(fetch_response(9, &[0])), Err(ResponseError::Mismatch));
}

#[test]
fn mismatched_response_is_rejected() {
    let one = [(at("t", 0), params(1))];
    for wrong in [&[][..], &[0, 1]] {
        let mut session = FetchSession::default();
        build_request(&mut session, &one);
        assert_eq!(session.handle_response(fetch_response(9, wrong)), Err(ResponseError::Mismatch));
        assert_eq!(listed_offsets(&build_request(&mut session, &one)), [1]);
    }
    let mut session = FetchSession::default();
    build_request(&mut session, &one);
    session.handle_response(fetch_response(9, &[0])).unwrap();
    build_request(&mut session, &one);
    assert_eq!(session.handle_response(fetch_response(8, &[])), Err(ResponseError::Mismatch));
}

#[test]
fn epoch_wraps_to_one() {
    let mut session = FetchSession::default();
    build_request(&mut session, &[(at("t", 0), params(1))]);
    session.handle_response(fetch_response(9, &[0])).unwrap();
    session.next.epoch = i32::MAX;
    build_request(&mut session, &[(at("t", 0), params(1))]);
    session.handle_response(fetch_response(9, &[])).unwrap();
    assert_eq!(build_request(&mut session, &[(at("t", 0), params(1))]).session_epoch, 1);
}

#[test]
fn close_request_has_the_final_epoch() {
    let mut session = FetchSession::default();
    build_request(&mut session, &[(at("t", 0), params(1))]);
    session.handle_response(fetch_response(9, &[0])).unwrap();
    let request = session.close_request().unwrap();
    assert_eq!((request.session_id, request.session_epoch), (9, -1));
}

/// The fault injected for one request.
#[derive(Clone, Debug)]
enum Fault {
    None,
    RequestLost,
    ResponseLost,
    SessionsEvicted,
    EpochAlmostWraps,
    CacheFull,
}

fn fault() -> impl Strategy<Value = Fault> {
    prop_oneof![
        8 => Just(Fault::None),
        1 => Just(Fault::RequestLost),
        1 => Just(Fault::ResponseLost),
        1 => Just(Fault::SessionsEvicted),
        1 => Just(Fault::EpochAlmostWraps),
        1 => Just(Fault::CacheFull),
    ]
}

/// Arbitrary partitions and offsets. Each topic has one of two ids, to model re-creation.
fn any_partitions() -> impl Strategy<Value = Vec<(TopicPartition, FetchParams)>> {
    let partitions = prop::collection::btree_map(0..3, 0..3_i64, 0..4);
    let topics = prop::collection::btree_map(0..3_u8, (0..2_u8, partitions), 0..4);
    topics.prop_map(|topics| {
        let mut list = Vec::new();
        for (topic, (incarnation, partitions)) in topics {
            let topic_id = Some(Uuid([1 + topic * 2 + incarnation; 16]));
            list.extend(partitions.into_iter().map(|(partition, offset)| {
                (at(&topic.to_string(), partition), FetchParams { topic_id, ..params(offset) })
            }));
        }
        list
    })
}

proptest! {
    /// Under any loss or eviction, a broker that accepts a request reads exactly the requested
    /// partitions, and never rejects two requests in a row.
    #[test]
    fn broker_reads_exactly_the_requested_partitions(
        steps in prop::collection::vec((any_partitions(), prop::bool::weighted(0.9), fault()), 1..40),
    ) {
        let (mut session, mut broker) = (FetchSession::default(), FetchSessions::default());
        let (mut rejected, mut orphans) = (0, 0);
        for (list, by_id, fault) in steps {
            match fault {
                Fault::SessionsEvicted => broker.evict_all(),
                Fault::EpochAlmostWraps if !session.is_full_fetch() => {
                    session.next.epoch = i32::MAX;
                    broker.sessions().get_mut(&session.next.id).unwrap().epoch = i32::MAX;
                }
                _ => {}
            }
            let mut request = FetchRequest::default();
            session.build_request(&list, by_id, &mut request);
            strip(&mut request, by_id);
            if matches!(fault, Fault::RequestLost) {
                session.reset();
                continue;
            }
            let may_create_session = !matches!(fault, Fault::CacheFull);
            let response = match broker.new_context(&request, by_id, may_create_session) {
                Ok(context) => {
                    rejected = 0;
                    prop_assert_eq!(reads(&context.topics), expected_reads(&list, by_id));
                    broker.finish(&context, full_response(&context.topics, context.session_id))
                }
                Err(error_code) => {
                    rejected += 1;
                    prop_assert!(rejected < 2, "{:?}", error_code);
                    FetchResponse { error_code, ..Default::default() }
                }
            };
            if matches!(fault, Fault::ResponseLost) {
                // The broker may have created a session whose id the client never received.
                orphans += usize::from(request.session_epoch == 0);
                session.reset();
                continue;
            }
            let was_rejected = !response.error_code.is_none();
            prop_assert_eq!(session.handle_response(response).is_err(), was_rejected);
            prop_assert!(broker.sessions().len() <= 1 + orphans, "a replaced session was not closed");
        }
    }
}

/// Keeps either topic names or topic ids, as encoding does.
fn strip(request: &mut FetchRequest, by_id: bool) {
    let strip = |topic: &mut TopicName, id: &mut TopicId| match by_id {
        true => *topic = TopicName::default(),
        false => *id = TopicId::default(),
    };
    request.topics.iter_mut().for_each(|topic| strip(&mut topic.topic, &mut topic.topic_id));
    let forgotten = request.forgotten_topics_data.iter_mut();
    forgotten.for_each(|topic| strip(&mut topic.topic, &mut topic.topic_id));
}

type Reads = BTreeMap<(TopicName, TopicId, PartitionIndex), Offset>;

fn reads(topics: &[FetchTopic]) -> Reads {
    let mut reads = Reads::new();
    for topic in topics {
        for partition in &topic.partitions {
            let key = (topic.topic.clone(), topic.topic_id, partition.partition);
            reads.insert(key, partition.fetch_offset);
        }
    }
    reads
}

fn expected_reads(list: &[(TopicPartition, FetchParams)], by_id: bool) -> Reads {
    let expected_reads = list.iter().map(|(at, params)| {
        let key = match by_id {
            true => (TopicName::default(), params.topic_id.unwrap(), at.partition),
            false => (at.topic.clone(), TopicId::default(), at.partition),
        };
        (key, params.offset)
    });
    expected_reads.collect()
}

fn full_response(topics: &[FetchTopic], session_id: i32) -> FetchResponse {
    let fetch_response = |topic: &FetchTopic| FetchableTopicResponse {
        topic: topic.topic.clone(),
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .map(|partition| PartitionData {
                partition_index: partition.partition,
                high_watermark: partition.fetch_offset,
                ..Default::default()
            })
            .collect(),
    };
    let responses = topics.iter().map(fetch_response).collect();
    FetchResponse { session_id, responses, ..Default::default() }
}
