//! Plans and starts the consumer's requests: one Fetch per broker, plus offset lookups, position
//! validation and metadata refreshes. The handlers are in [`super::responses`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt, StreamExt};
use protocol::{
    BrokerId, LeaderEpoch, TopicId, TopicName, TopicPartition, api::fetch::FetchRequest,
};
use tokio::{
    select,
    time::{Instant, sleep_until},
};

use super::{
    Consumer,
    fetch_session::{FetchParams, FetchSession},
    partition_state::NextAction,
    read_ahead::ReadAhead,
    requests::{self, FetchSettings, PositionValidation},
    responses::Event,
};
use crate::{
    cluster::Cluster,
    metadata_cache::{Leader, Topic},
    offsets::{OffsetQuery, OffsetSpec},
};

/// The consumer's state for one broker.
#[derive(Debug)]
pub(super) struct BrokerState {
    /// `None` while a fetch is in flight and owns the session.
    pub(super) session: Option<FetchSession>,
    /// Whether the next fetch must start a new session.
    pub(super) needs_new_session: bool,
    /// The request that closes the session, as of the last response.
    pub(super) close_request: Option<FetchRequest>,
    pub(super) memory: ReadAhead,
    /// Set after an empty partial fetch: the earliest time for another partial fetch.
    pub(super) next_partial_fetch_at: Option<Instant>,
    pub(super) is_listing_offsets: bool,
    pub(super) is_validating: bool,
}

impl Default for BrokerState {
    fn default() -> Self {
        Self {
            session: Some(FetchSession::default()),
            needs_new_session: false,
            close_request: None,
            memory: ReadAhead::default(),
            next_partial_fetch_at: None,
            is_listing_offsets: false,
            is_validating: false,
        }
    }
}

/// The requests that the assigned partitions need.
#[derive(Default)]
struct Plan {
    /// One entry per broker that is read from, even if it has nothing to fetch.
    fetches: BTreeMap<BrokerId, PlannedFetch>,
    lookups: BTreeMap<BrokerId, BTreeMap<TopicPartition, (OffsetSpec, LeaderEpoch)>>,
    validations: BTreeMap<BrokerId, BTreeMap<TopicPartition, PositionValidation>>,
    unknown: BTreeSet<TopicName>,
    unset: Vec<TopicPartition>,
}

#[derive(Default)]
struct PlannedFetch {
    /// Each partition with its sort key: buffered bytes, then `last_fetch_number`.
    requested: Vec<((usize, u64), (TopicPartition, FetchParams))>,
    /// Whether partitions are omitted because their buffers are full.
    is_partial: bool,
    /// Whether an unpaused partition has buffered records.
    has_ready_records: bool,
    /// Whether a partition must be served by this broker, because its follower has failed.
    needs_leader: bool,
}

impl Consumer {
    /// Starts all possible requests, then waits for one event or the deadline.
    pub(super) async fn step(&mut self, deadline: Instant) {
        self.start_requests(Instant::now());
        if !self.errors.is_empty() {
            return;
        }
        let wake_at = self.wake_at.map_or(deadline, |at| at.min(deadline));
        select! {
            biased;
            Some(event) = self.events.next() => self.handle_event(event),
            () = sleep_until(wake_at) => {}
        }
    }

    pub(super) fn handle_ready_events(&mut self) {
        while let Some(Some(event)) = self.events.next().now_or_never() {
            self.handle_event(event);
        }
    }

    /// Starts requests if any may be due, so that they proceed while the application processes
    /// records.
    pub(super) fn maybe_start_requests(&mut self) {
        if self.has_changed || self.wake_at.is_some_and(|at| at <= Instant::now()) {
            self.start_requests(Instant::now());
            self.handle_ready_events();
        }
    }

    /// Starts requests for all partitions that have none in flight.
    fn start_requests(&mut self, now: Instant) {
        self.has_changed = false;
        self.wake_at = None;
        let mut plan = self.plan(now);
        let unset = std::mem::take(&mut plan.unset);
        if !unset.is_empty() {
            for partition in unset {
                self.reset_unset(&partition);
            }
            // The reset partitions now need an offset lookup.
            plan = self.plan(now);
        }
        self.start_fetches(plan.fetches, now);
        for (broker, lookups) in plan.lookups {
            self.start_list_offsets(broker, lookups);
        }
        for (broker, validations) in plan.validations {
            self.start_validation(broker, validations);
        }
        if plan.unknown.is_empty() {
            self.metadata_throttle.succeeded();
        } else {
            self.maybe_refresh_metadata(plan.unknown, now);
        }
        let throttle = self.metadata_throttle.wake_at(now);
        self.wake_at = self.wake_at.into_iter().chain(throttle).min();
    }

    fn plan(&mut self, now: Instant) -> Plan {
        let bytes_max = self.partition_bytes_max();
        let mut plan = Plan::default();
        let mut leaders = Leaders::new(&self.cluster);
        for (at, assigned) in &mut self.assigned {
            let Some((leader, topic_id)) = leaders.of(at) else {
                plan.unknown.insert(at.topic.clone());
                continue;
            };
            let mut follower = assigned.read_replica.follower(leader.epoch, now);
            if let Some(id) = follower.take_if(|id| !leaders.is_in_isr(at, *id)) {
                // The follower has left the ISR or the assignment, or the metadata is out of date.
                assigned.read_replica.on_failed(id, now);
                plan.unknown.insert(at.topic.clone());
            }
            let fetch = plan.fetches.entry(follower.unwrap_or(leader.id)).or_default();
            fetch.needs_leader |= assigned.read_replica.is_paused(now);
            fetch.has_ready_records |= assigned.is_ready();
            if let Some(until) = assigned.retry_at.filter(|until| *until > now) {
                self.wake_at = Some(self.wake_at.map_or(until, |at| at.min(until)));
                continue;
            }
            // If the topic id has changed, the metadata may be stale. Skip validation and fetch
            // first: Fetch checks the topic id, whereas OffsetForLeaderEpoch uses only the name.
            let is_other_topic = assigned.is_other_topic(topic_id);
            let epoch_to_check = if is_other_topic { LeaderEpoch::default() } else { leader.epoch };
            match assigned.next_action(epoch_to_check, bytes_max) {
                NextAction::Reset => plan.unset.push(at.clone()),
                NextAction::ListOffset(spec) => {
                    let lookups = plan.lookups.entry(leader.id).or_default();
                    lookups.insert(at.clone(), (spec, leader.epoch));
                }
                NextAction::Validate(position) => {
                    let validation = PositionValidation { position, leader_epoch: leader.epoch };
                    plan.validations.entry(leader.id).or_default().insert(at.clone(), validation);
                }
                NextAction::Fetch(position) => {
                    let requested = FetchParams {
                        offset: position.offset,
                        leader_epoch: leader.epoch,
                        last_epoch: position.epoch,
                        topic_id,
                        bytes_max: self.options.partition_max_bytes,
                        is_follower: follower.is_some(),
                    };
                    fetch.requested.push((
                        (assigned.bytes(), assigned.last_fetch_number),
                        (at.clone(), requested),
                    ));
                }
                NextAction::WaitForCapacity => fetch.is_partial = true,
                NextAction::Paused => {}
            }
        }
        plan
    }

    fn start_fetches(&mut self, fetches: BTreeMap<BrokerId, PlannedFetch>, now: Instant) {
        // Half of each broker's share is for buffered records, half for the response in flight.
        let half = self.options.read_ahead_bytes / fetches.len().max(1) / 2;
        for (broker, planned) in fetches {
            let PlannedFetch { mut requested, is_partial, has_ready_records, needs_leader } =
                planned;
            if requested.is_empty() {
                continue;
            }
            let state = self.brokers.entry(broker).or_default();
            if state.memory.bytes() > half && !has_ready_records {
                // Paused partitions hold the memory, so drop their records to make progress.
                for paused in self.assigned.values_mut().filter(|assigned| assigned.is_paused) {
                    paused.drop_read_ahead();
                }
            }
            if state.memory.bytes() > half {
                continue;
            }
            if is_partial && let Some(from) = state.next_partial_fetch_at.filter(|from| *from > now)
            {
                self.wake_at = Some(self.wake_at.map_or(from, |at| at.min(from)));
                continue;
            }
            let Some(mut session) = state.session.take() else { continue };
            if std::mem::take(&mut state.needs_new_session) {
                session.reset();
            }
            // Order by fewest buffered bytes, then longest wait: only the first partition may
            // return a batch that exceeds the size limit (KIP-74).
            requested.sort_by_key(|(order, _)| *order);
            let requested = requested.into_iter().map(|(_, requested)| requested).collect();
            let bytes_max = i32::try_from(half).unwrap_or(i32::MAX).min(self.options.max_bytes);
            // The omitted partitions will soon need a fetch, so this one must not long-poll.
            let max_wait = if is_partial { Duration::ZERO } else { self.options.max_wait };
            let rack = if needs_leader { String::new() } else { self.rack.clone() };
            let settings = FetchSettings { rack, max_wait, bytes_max: bytes_max.max(1) };
            self.start_fetch(broker, session, requested, settings, is_partial);
        }
    }

    fn start_fetch(
        &mut self,
        broker: BrokerId,
        mut session: FetchSession,
        requested: Vec<(TopicPartition, FetchParams)>,
        settings: FetchSettings,
        is_partial: bool,
    ) {
        let (pool, options) = (self.fetch_pool.clone(), self.options.clone());
        let fetching = async move {
            let result =
                requests::fetch(&pool, broker, &options, settings, &mut session, &requested).await;
            let partitions = requested.into_iter().map(|(at, _)| at).collect();
            Event::Fetched { broker, session, partitions, is_partial, result }
        };
        self.events.push(fetching.boxed());
    }

    fn start_list_offsets(
        &mut self,
        broker: BrokerId,
        lookups: BTreeMap<TopicPartition, (OffsetSpec, LeaderEpoch)>,
    ) {
        let state = self.brokers.entry(broker).or_default();
        if std::mem::replace(&mut state.is_listing_offsets, true) {
            return;
        }
        let query = |(at, (spec, epoch)): (&TopicPartition, &(OffsetSpec, LeaderEpoch))| {
            Some((at.clone(), OffsetQuery::new(*spec, *epoch)?))
        };
        let queries = lookups.iter().filter_map(query).collect();
        let (pool, options) = (self.request_pool.clone(), self.options.clone());
        let lookup = async move {
            let result = requests::list_offsets(pool, broker, options, queries).await;
            Event::OffsetsListed { broker, lookups, result }
        };
        self.events.push(lookup.boxed());
    }

    fn start_validation(
        &mut self,
        broker: BrokerId,
        validations: BTreeMap<TopicPartition, PositionValidation>,
    ) {
        let state = self.brokers.entry(broker).or_default();
        if std::mem::replace(&mut state.is_validating, true) {
            return;
        }
        let pool = self.request_pool.clone();
        let validating = async move {
            let result = requests::offsets_for_leader_epoch(pool, broker, &validations).await;
            Event::PositionsValidated { broker, validations, result }
        };
        self.events.push(validating.boxed());
    }

    fn maybe_refresh_metadata(&mut self, topics: BTreeSet<TopicName>, now: Instant) {
        if !topics.is_subset(&self.refreshed_topics) {
            self.metadata_throttle.expedite(now);
        }
        if self.metadata_throttle.try_start(now) {
            self.refreshed_topics.clone_from(&topics);
            let (cluster, topics) = (self.cluster.clone(), Vec::from_iter(topics));
            let refresh =
                async move { Event::MetadataRefreshed(cluster.force_refresh(&topics).await) };
            self.events.push(refresh.boxed());
        }
    }

    pub(super) fn has_capacity(&self, at: &TopicPartition) -> bool {
        let bytes_max = self.partition_bytes_max();
        self.assigned.get(at).is_some_and(|assigned| assigned.has_capacity(bytes_max))
    }

    /// The buffered bytes at which fetching of a partition stops: one response's worth.
    fn partition_bytes_max(&self) -> usize {
        usize::try_from(self.options.partition_max_bytes).unwrap_or(0).max(1)
    }

    /// Closes all fetch sessions. Uses the request pool, so that it does not wait for fetches in
    /// flight.
    pub(super) async fn close_sessions(self) {
        for (broker, state) in self.brokers {
            if let Some(request) = state.close_request
                && let Err(error) =
                    requests::close_session(&self.request_pool, broker, request).await
            {
                tracing::debug!(%broker, %error, "failed to close fetch session");
            }
        }
    }
}

/// Looks up partition leaders, caching the last topic because partitions come sorted by topic.
struct Leaders<'a> {
    cluster: &'a Cluster,
    last: Option<(TopicName, Option<Arc<Topic>>)>,
}

impl<'a> Leaders<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        Self { cluster, last: None }
    }

    fn of(&mut self, at: &TopicPartition) -> Option<(Leader, Option<TopicId>)> {
        if self.last.as_ref().is_none_or(|(name, _)| *name != at.topic) {
            self.last = Some((at.topic.clone(), self.cluster.topic_in_use(&at.topic)));
        }
        let topic = self.last.as_ref()?.1.as_ref()?;
        Some((topic.leader(at.partition)?, topic.id))
    }

    /// Whether a broker is in the ISR of the partition that was last passed to [`Leaders::of`].
    fn is_in_isr(&self, at: &TopicPartition, broker: BrokerId) -> bool {
        let topic = self.last.as_ref().and_then(|(_, topic)| topic.as_ref());
        let partition = topic.and_then(|topic| topic.partitions.get(&at.partition));
        partition.is_some_and(|partition| partition.isr.contains(&broker))
    }
}
