//! One ShareFetch or ShareAcknowledge: sends it, and turns the response into records and results.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use protocol::{
    ErrorCode, PartitionIndex, TopicId, TopicPartition,
    api::{
        share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest},
        share_fetch::{
            ACQUIRE_MODE_BATCH_OPTIMIZED, ACQUIRE_MODE_RECORD_LIMIT, FetchPartition, FetchTopic,
            ForgottenTopic, LeaderIdAndEpoch, SESSION_EPOCH_FINAL, ShareFetchRequest,
        },
    },
};
use tokio::time::Instant;

use super::{
    AcknowledgementOutcome as Outcome, AcknowledgementResult, AcquireMode, Shared,
    acknowledgements::Pending,
    record::Acquired,
    session::{PartitionKey, Request, SessionId},
};
use crate::{cluster::Pool, connection::Connection, error::Error};

/// The records, results and errors of one request.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) session: SessionId,
    pub(super) sent_at: Instant,
    pub(super) acquired: Vec<(PartitionKey, TopicPartition, Acquired)>,
    pub(super) results: Vec<AcknowledgementResult>,
    /// The errors of the request, or of the partitions that it fetched.
    pub(super) errors: Vec<Error>,
    pub(super) has_session_ended: bool,
    pub(super) lock_duration: Option<Duration>,
}

struct Exchange<'a> {
    shared: &'a Shared,
    request: &'a Request,
    reply: &'a mut Reply,
    outcomes: &'a mut BTreeMap<PartitionKey, Outcome>,
}

/// Sends `request` on the connection in `pool`, which belongs to its session alone.
pub(super) async fn send(
    shared: Arc<Shared>,
    pool: Arc<Pool>,
    request: Request,
    records_max: usize,
) -> Reply {
    let (session, mut outcomes) = (request.session, BTreeMap::new());
    let mut reply = Reply {
        session,
        sent_at: Instant::now(),
        acquired: Vec::new(),
        results: Vec::new(),
        errors: Vec::new(),
        has_session_ended: request.epoch == SESSION_EPOCH_FINAL,
        lock_duration: None,
    };
    let (is_fetch, mut was_sent) = (!request.fetch.is_empty(), false);
    let exchange = async {
        let connection = pool.connection(session.leader).await?;
        (was_sent, reply.sent_at) = (true, Instant::now());
        let mut exchange = Exchange {
            shared: &shared,
            request: &request,
            reply: &mut reply,
            outcomes: &mut outcomes,
        };
        match is_fetch {
            true => exchange.fetch(&connection, records_max).await,
            false => exchange.acknowledge(&connection).await,
        }
    };
    let wait = if is_fetch { shared.options.max_wait } else { Duration::ZERO };
    let failure = pool.unless_fenced(session.leader, wait, exchange).await.err();
    let completed_at = Instant::now();
    for (key, pending) in request.acknowledgements {
        let outcome = outcomes.remove(&key).unwrap_or_else(|| match failure.clone() {
            Some(error) if was_sent => Outcome::of_response(Err(error)),
            Some(error) => Outcome::Refused(error),
            None => {
                let (code, message) = (ErrorCode::UnknownServerError, "missing from the response");
                Outcome::Unknown(Error::from_code(code, pending.partition(), Some(message)))
            }
        });
        reply.results.extend(pending.complete(outcome, completed_at));
    }
    if let Some(error) = failure {
        if matches!(error, Error::Disconnected { .. }) {
            shared.cluster.invalidate_broker(session.leader);
        }
        reply.has_session_ended = true;
        reply.errors.push(error);
    }
    reply
}

impl Exchange<'_> {
    async fn fetch(&mut self, connection: &Connection, records_max: usize) -> Result<(), Error> {
        let (Shared { options, group_id, member_id, .. }, request) = (self.shared, self.request);
        let partitions = request.fetch.keys().map(|key| {
            let batches = request.acknowledgements.get(key).map(Pending::batches);
            let acknowledgement_batches = batches.unwrap_or_default();
            (key.0, FetchPartition { partition_index: key.1, acknowledgement_batches })
        });
        let max_records = i32::try_from(records_max).unwrap_or(i32::MAX);
        let message = ShareFetchRequest {
            group_id: Some(group_id.clone()),
            member_id: Some(member_id.clone()),
            share_session_epoch: request.epoch,
            max_wait_ms: i32::try_from(options.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: options.min_bytes,
            max_bytes: options.max_bytes,
            max_records,
            batch_size: max_records,
            share_acquire_mode: match options.acquire_mode {
                AcquireMode::BatchOptimized => ACQUIRE_MODE_BATCH_OPTIMIZED,
                AcquireMode::RecordLimit => ACQUIRE_MODE_RECORD_LIMIT,
            },
            is_renew_ack: false,
            topics: by_topic_id(partitions, |topic_id, partitions| FetchTopic {
                topic_id,
                partitions,
            }),
            forgotten_topics_data: by_topic_id(
                request.forgotten.iter().copied(),
                |topic_id, partitions: Vec<PartitionIndex>| ForgottenTopic { topic_id, partitions },
            ),
        };
        let version = connection.version_of::<ShareFetchRequest>()?;
        let timeout = connection.request_timeout().saturating_add(options.max_wait);
        let response = connection.send_at(&message, version, timeout).await?.response().await?;
        self.shared.check(response.error_code, response.error_message.as_deref())?;
        let lock_ms = u64::try_from(response.acquisition_lock_timeout_ms).ok();
        self.reply.lock_duration = lock_ms.filter(|ms| *ms > 0).map(Duration::from_millis);
        for topic in response.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(name) = request.fetch.get(&key) else { continue };
                let check = |code, message: &Option<String>| {
                    self.check(name, code, message.as_deref(), &data.current_leader)
                };
                let fetched = check(data.error_code, &data.error_message);
                let stored = check(data.acknowledge_error_code, &data.acknowledge_error_message);
                self.outcomes.insert(key, Outcome::of_response(stored));
                self.reply.errors.extend(fetched.err());
                if !data.acquired_records.is_empty() {
                    let (batches, limit) =
                        (data.records.unwrap_or_default(), options.batch_bytes_max);
                    let mut acquired =
                        Acquired::decode(name, &batches, data.acquired_records, limit);
                    self.reply.errors.extend(acquired.error.take());
                    self.reply.acquired.push((key, name.clone(), acquired));
                }
            }
        }
        Ok(())
    }

    async fn acknowledge(&mut self, connection: &Connection) -> Result<(), Error> {
        let acknowledgements = &self.request.acknowledgements;
        let partitions = acknowledgements.iter().map(|(key, pending)| {
            let acknowledgement_batches = pending.batches();
            (key.0, AcknowledgePartition { partition_index: key.1, acknowledgement_batches })
        });
        let message = ShareAcknowledgeRequest {
            group_id: Some(self.shared.group_id.clone()),
            member_id: Some(self.shared.member_id.clone()),
            share_session_epoch: self.request.epoch,
            is_renew_ack: acknowledgements.values().any(Pending::has_renewal),
            topics: by_topic_id(partitions, |topic_id, partitions| AcknowledgeTopic {
                topic_id,
                partitions,
            }),
        };
        let response = connection.call(&message).await?;
        self.shared.check(response.error_code, response.error_message.as_deref())?;
        for topic in response.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(pending) = acknowledgements.get(&key) else { continue };
                let (name, message) = (pending.partition(), data.error_message.as_deref());
                let stored = self.check(name, data.error_code, message, &data.current_leader);
                self.outcomes.insert(key, Outcome::of_response(stored));
            }
        }
        Ok(())
    }

    /// Checks a partition's error code, and corrects the cached leader if the code disputes it.
    fn check(
        &self,
        partition: &TopicPartition,
        code: ErrorCode,
        message: Option<&str>,
        hint: &LeaderIdAndEpoch,
    ) -> Result<(), Error> {
        let cluster = &self.shared.cluster;
        Error::check(code, partition, message).inspect_err(|error| {
            // Kafka leaves the hint at broker 0 and epoch 0 when it has none.
            let has_hint = hint.leader_epoch.0 > 0;
            if error.indicates_stale_metadata()
                && !(has_hint
                    && cluster.update_leader(partition, hint.leader_id, hint.leader_epoch))
            {
                cluster.forget_leader(partition, self.request.session.leader);
            }
        })
    }
}

fn by_topic_id<P, T>(
    partitions: impl Iterator<Item = (TopicId, P)>,
    topic: impl Fn(TopicId, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics = BTreeMap::<_, Vec<P>>::new();
    partitions.for_each(|(id, partition)| topics.entry(id).or_default().push(partition));
    topics.into_iter().map(|(id, partitions)| topic(id, partitions)).collect()
}
