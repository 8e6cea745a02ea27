//! The share consumer (KIP-932): members of a share group read the same partitions together, and
//! acknowledge each record on its own.
//!
//! A background task heartbeats and refreshes metadata. Requests to leaders start only in the
//! consumer's methods, and each runs in its own task, so a slow application never delays a response
//! and an idle leader never delays a busy one.

mod acknowledgements;
mod exchange;
mod membership;
mod options;
mod record;
mod session;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, join},
    stream::FuturesUnordered,
};
use protocol::{
    BrokerId, ErrorCode, GroupId, MemberId, PartitionIndex, TopicId, TopicName, sync::Mutex,
};
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, sleep_until},
};

use self::{
    acknowledgements::Pending,
    exchange::Reply,
    session::{Goal, PartitionKey, Session, SessionId},
};
use crate::{
    cluster::{Cluster, Pool, spawn_detached},
    coordinator::Coordinator,
    deadline::after,
    error::Error,
};

pub use acknowledgements::{Acknowledgement, AcknowledgementOutcome, AcknowledgementResult};
pub use options::{AcquireMode, ShareConsumerOptions};
pub use record::ShareRecord;

/// A poll drops the oldest results beyond this many acknowledgements, so that an application need
/// not collect them.
const UNCOLLECTED_ACKNOWLEDGEMENTS_MAX: usize = 100_000;

/// A member of a share group. Delivery is at least once, in no particular order.
///
/// Each polled record is locked for this consumer, for 30 seconds by default. Nothing is accepted
/// implicitly: a record without an acknowledgement is delivered again when its lock expires or the
/// consumer closes. `poll` and `commit` are cancel-safe.
///
/// ```no_run
/// use std::time::Duration;
///
/// use client::{Acknowledgement, Cluster, ShareConsumer, ShareConsumerOptions, ShareRecord};
///
/// async fn work(cluster: Cluster) -> Result<(), client::Error> {
///     let options = ShareConsumerOptions::default();
///     let mut consumer = ShareConsumer::new(cluster, "resizers", ["images"], options);
///     loop {
///         for record in consumer.poll(Duration::from_secs(1)).await? {
///             let verdict = match resize(&record).await {
///                 true => Acknowledgement::Accept,
///                 false => Acknowledgement::Release,
///             };
///             consumer.acknowledge(&record, verdict);
///         }
///         for result in consumer.commit().await {
///             if let Some(error) = result.outcome.error() {
///                 eprintln!("records of {} may come again: {error}", result.partition);
///             }
///         }
///     }
/// }
/// # async fn resize(_: &ShareRecord) -> bool { true }
/// ```
pub struct ShareConsumer {
    shared: Arc<Shared>,
    background: JoinHandle<((), ())>,
    leaders: BTreeMap<BrokerId, Leader>,
    /// At most one request per leader.
    in_flight: FuturesUnordered<BoxFuture<'static, Reply>>,
    /// Acquired records that no poll has returned: at most one response per leader.
    buffer: VecDeque<ShareRecord>,
    /// Acknowledgements whose session ended before they were sent.
    orphaned: BTreeMap<PartitionKey, Pending>,
    results: VecDeque<AcknowledgementResult>,
    /// The number of acknowledgements in `results`.
    uncollected: usize,
    lock_duration: Option<Duration>,
    poll_records_max: usize,
}

struct Leader {
    session: Session,
    /// Holds the session's connection. Closing it makes the leader release the session's records.
    pool: Arc<Pool>,
    /// Whether the request in flight has acknowledgements.
    is_acknowledging: bool,
    failures: u32,
    fetch_not_before: Instant,
}

/// State shared by the consumer and its tasks.
struct Shared {
    cluster: Cluster,
    coordinator: Coordinator,
    group_id: GroupId,
    member_id: MemberId,
    topics: Vec<TopicName>,
    options: ShareConsumerOptions,
    state: Mutex<State>,
    /// Wakes `poll` after a heartbeat or a metadata refresh.
    changed: Notify,
    needs_metadata: Notify,
    /// Wakes a member that left because the application did not poll.
    polled: Notify,
}

struct State {
    assignment: BTreeMap<TopicId, Vec<PartitionIndex>>,
    /// The latest error for the next poll to return.
    error: Option<Error>,
    polled_at: Instant,
}

impl ShareConsumer {
    /// Creates a consumer with its own connections, and starts to join the group.
    ///
    /// # Panics
    /// Outside of a Tokio runtime.
    #[must_use]
    pub fn new(
        cluster: Cluster,
        group_id: impl Into<GroupId>,
        topics: impl IntoIterator<Item = impl Into<TopicName>>,
        options: ShareConsumerOptions,
    ) -> Self {
        let (group_id, pool) = (group_id.into(), Arc::new(Pool::new(cluster.clone())));
        let topics: BTreeSet<TopicName> = topics.into_iter().map(Into::into).collect();
        let state = State { assignment: BTreeMap::new(), error: None, polled_at: Instant::now() };
        let shared = Arc::new(Shared {
            coordinator: Coordinator::new(cluster.clone(), pool, group_id.clone()),
            member_id: MemberId::from(cluster.env().entropy.uuid().to_string()),
            cluster,
            group_id,
            topics: topics.into_iter().collect(),
            options,
            state: Mutex::new(state),
            changed: Notify::new(),
            needs_metadata: Notify::new(),
            polled: Notify::new(),
        });
        let task = shared.clone();
        let background =
            async move { join(task.run_heartbeats(), task.run_metadata_refreshes()).await };
        Self {
            poll_records_max: shared.options.poll_records_max,
            shared,
            background: tokio::spawn(background),
            leaders: BTreeMap::new(),
            in_flight: FuturesUnordered::new(),
            buffer: VecDeque::new(),
            orphaned: BTreeMap::new(),
            results: VecDeque::new(),
            uncollected: 0,
            lock_duration: None,
        }
    }

    /// The member id, which the consumer keeps for its lifetime.
    #[must_use]
    pub fn member_id(&self) -> &MemberId {
        &self.shared.member_id
    }

    /// The group's lock duration, once a leader has reported it.
    #[must_use]
    pub fn lock_duration(&self) -> Option<Duration> {
        self.lock_duration
    }

    /// Changes [`ShareConsumerOptions::poll_records_max`] for later polls and fetches, for example to
    /// the number of idle workers.
    pub fn set_poll_records_max(&mut self, records: usize) {
        self.poll_records_max = records;
    }

    /// Sends the pending acknowledgements, and returns acquired records as soon as there are any, or
    /// none after `timeout`. Fetches that are still running then continue, and a later poll returns
    /// their records.
    ///
    /// # Errors
    /// An error that a retry does not fix, such as a denied access, a group of another type or a
    /// corrupt batch. The consumer stays usable, and has lost no record.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ShareRecord>, Error> {
        let records_max = self.poll_records_max;
        if records_max == 0 {
            let reason = "must be at least 1".to_owned();
            return Err(Error::InvalidOption { name: "poll_records_max", reason });
        }
        while self.uncollected > UNCOLLECTED_ACKNOWLEDGEMENTS_MAX
            && let Some(oldest) = self.results.pop_front()
        {
            self.uncollected -= oldest.acknowledgements.len();
        }
        let (deadline, mut has_expired) = (after(Instant::now(), timeout), false);
        loop {
            self.handle_finished();
            let now = Instant::now();
            self.shared.state().polled_at = now;
            self.shared.polled.notify_one();
            if !has_expired {
                self.start_fetches(now);
            }
            if let Some(error) = self.shared.state().error.take() {
                return Err(error);
            }
            if has_expired || !self.buffer.is_empty() {
                return Ok(self.buffer.drain(..records_max.min(self.buffer.len())).collect());
            }
            let backoffs = self.leaders.values().map(|leader| leader.fetch_not_before);
            let wake_at = backoffs.filter(|at| *at > now).fold(deadline, Instant::min);
            tokio::select! {
                biased;
                Some(reply) = self.in_flight.next() => self.handle(reply),
                () = self.shared.changed.notified() => {}
                () = sleep_until(wake_at) => {}
            }
            has_expired = Instant::now() >= deadline;
        }
    }

    /// Queues an acknowledgement for the next `poll`, `commit` or `close`. It replaces an earlier one
    /// for the same record that is still queued.
    pub fn acknowledge(&mut self, record: &ShareRecord, acknowledgement: Acknowledgement) {
        let (key, name) = ((record.topic_id, record.partition.partition), &record.partition);
        let pending = match self.leaders.get_mut(&record.session.leader) {
            Some(Leader { session, .. }) if session.id == record.session => {
                session.pending(key, name)
            }
            _ => self.orphaned.entry(key).or_insert_with(|| Pending::new(name)),
        };
        pending.records.insert(record.offset, acknowledgement);
    }

    /// Sends the pending acknowledgements, waits for all that are under way, and returns
    /// [the results](Self::take_results). A failed acknowledgement is not retried, because its lock
    /// is gone: the record is delivered again unless the acknowledgement took effect.
    pub async fn commit(&mut self) -> Vec<AcknowledgementResult> {
        let is_waiting = |leader: &Leader| leader.is_acknowledging || leader.session.has_pending();
        loop {
            self.start_requests(|_| Goal::Acknowledge);
            if self.leaders.values().any(is_waiting)
                && let Some(reply) = self.in_flight.next().await
            {
                self.handle(reply);
            } else {
                return self.take_results();
            }
        }
    }

    /// The results that have arrived and were not returned before, including those of
    /// acknowledgements that a poll sent. A partition has one result per request. Polls keep the
    /// results of the last 100,000 acknowledgements.
    pub fn take_results(&mut self) -> Vec<AcknowledgementResult> {
        self.handle_finished();
        self.uncollected = 0;
        std::mem::take(&mut self.results).into()
    }

    /// Sends the pending acknowledgements, releases all other records, and leaves the group. Returns
    /// the remaining results. Dropping the consumer only releases the records.
    pub async fn close(mut self) -> Vec<AcknowledgementResult> {
        self.background.abort();
        loop {
            self.start_requests(|_| Goal::Close);
            let Some(reply) = self.in_flight.next().await else { break };
            self.handle(reply);
        }
        self.shared.leave().await;
        self.take_results()
    }

    /// Fetches from each leader whose records have all been returned. Fetching further ahead would
    /// let locks expire in the buffer.
    fn start_fetches(&mut self, now: Instant) {
        let mut routes = self.shared.route();
        for &id in routes.keys() {
            self.leaders.entry(id).or_insert_with(|| Leader {
                session: Session::new(SessionId { leader: id, generation: 0 }),
                pool: Arc::new(Pool::new(self.shared.cluster.clone())),
                is_acknowledging: false,
                failures: 0,
                fetch_not_before: now,
            });
        }
        self.buffer.iter().for_each(|record| drop(routes.remove(&record.session.leader)));
        self.start_requests(|leader| match routes.remove(&leader.session.id.leader) {
            Some(partitions) if leader.fetch_not_before <= now => Goal::Fetch(partitions),
            _ => Goal::Acknowledge,
        });
    }

    fn start_requests(&mut self, mut goal_of: impl FnMut(&Leader) -> Goal) {
        for leader in self.leaders.values_mut() {
            let goal = goal_of(leader);
            if let Some(request) = leader.session.next(goal) {
                leader.is_acknowledging = !request.acknowledgements.is_empty();
                let (shared, pool) = (self.shared.clone(), leader.pool.clone());
                let sending = exchange::send(shared, pool, request, self.poll_records_max);
                self.in_flight.push(spawn_detached(sending).boxed());
            }
        }
    }

    /// Handles the replies that have arrived, and refuses the orphaned acknowledgements.
    fn handle_finished(&mut self) {
        while let Some(Some(reply)) = self.in_flight.next().now_or_never() {
            self.handle(reply);
        }
        let orphaned = std::mem::take(&mut self.orphaned);
        self.refuse(orphaned);
    }

    fn handle(&mut self, reply: Reply) {
        let Reply { session, sent_at: fetch_sent_at, .. } = reply;
        self.add_results(reply.results);
        self.lock_duration = reply.lock_duration.or(self.lock_duration);
        let leader = self.leaders.get_mut(&session.leader).expect("leaders are never removed");
        leader.is_acknowledging = false;
        let has_records = reply.acquired.iter().any(|(.., it)| !it.records.is_empty());
        if reply.errors.is_empty() || has_records {
            leader.failures = 0;
        } else {
            leader.failures = leader.failures.saturating_add(1);
            leader.fetch_not_before = Instant::now() + self.shared.backoff(leader.failures);
        }
        for error in reply.errors {
            tracing::debug!(group = %self.shared.group_id, broker = %session.leader, %error, "share request failed");
            self.shared.report(error);
        }
        if reply.has_session_ended {
            leader.pool = Arc::new(Pool::new(self.shared.cluster.clone()));
            let unsent = leader.session.reset();
            self.buffer.retain(|record| record.session != session);
            return self.refuse(unsent);
        }
        leader.session.on_response();
        for (key, name, acquired) in reply.acquired {
            if !acquired.unused.is_empty() {
                leader.session.pending(key, &name).unused.extend(acquired.unused);
            }
            self.buffer.extend(acquired.records.into_iter().map(|(record, delivery_count)| {
                ShareRecord { record, delivery_count, fetch_sent_at, topic_id: key.0, session }
            }));
        }
    }

    /// Fails acknowledgements whose session has ended. In a new session, they could apply to a later
    /// delivery of their records.
    fn refuse(&mut self, unsent: BTreeMap<PartitionKey, Pending>) {
        let results = unsent.into_values().filter_map(|pending| {
            let message = Some("the session that acquired the records has ended");
            let error =
                Error::from_code(ErrorCode::ShareSessionNotFound, pending.partition(), message);
            pending.complete(AcknowledgementOutcome::Refused(error), Instant::now())
        });
        self.add_results(results.collect());
    }

    fn add_results(&mut self, results: Vec<AcknowledgementResult>) {
        self.uncollected += results.iter().map(|it| it.acknowledgements.len()).sum::<usize>();
        self.results.extend(results);
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn backoff(&self, failures: u32) -> Duration {
        self.cluster.options().backoff.after(failures, &*self.cluster.env().entropy)
    }

    fn check(&self, code: ErrorCode, message: Option<&str>) -> Result<(), Error> {
        Error::check(code, format_args!("group {}", self.group_id), message)
    }

    /// Keeps `error` for the next poll, unless a retry may fix it. A leader returns the last two codes
    /// for a share-partition whose state is being initialized or replaced.
    fn report(&self, error: Error) {
        let is_transient = error.is_retriable()
            || error.indicates_stale_metadata()
            || matches!(
                error.code(),
                Some(ErrorCode::UnknownServerError | ErrorCode::FencedStateEpoch)
            );
        if !is_transient {
            self.state().error = Some(error);
        }
    }
}

impl Drop for ShareConsumer {
    fn drop(&mut self) {
        self.background.abort();
    }
}

impl fmt::Debug for ShareConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShareConsumer")
            .field("group_id", &self.shared.group_id)
            .field("member_id", &self.shared.member_id)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
