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
    answers::Event,
    assigned::Need,
    fetch_session::{FetchSession, Wanted},
    read_ahead::ReadAhead,
    requests::{self, Check, Terms},
};
use crate::{
    cluster::Cluster,
    metadata_cache::{Leader, Topic},
    offsets::{Place, Question},
};

/// The consumer's state for one leader.
#[derive(Debug)]
pub(super) struct Peer {
    /// `None` while a fetch is in flight and owns the session.
    pub(super) session: Option<FetchSession>,
    /// Whether the next fetch must start a new session.
    pub(super) asks_anew: bool,
    /// The request that closes the session, as of the last response.
    pub(super) session_end: Option<FetchRequest>,
    pub(super) memory: ReadAhead,
    /// Set after an empty partial fetch: the earliest time for another partial fetch.
    pub(super) partial_from: Option<Instant>,
    pub(super) is_locating: bool,
    pub(super) is_checking: bool,
}

impl Default for Peer {
    fn default() -> Self {
        Self {
            session: Some(FetchSession::default()),
            asks_anew: false,
            session_end: None,
            memory: ReadAhead::default(),
            partial_from: None,
            is_locating: false,
            is_checking: false,
        }
    }
}

/// The requests that the assigned partitions need.
#[derive(Default)]
struct Plan {
    /// One entry per leader, even if it has nothing to fetch.
    fetches: BTreeMap<BrokerId, PlannedFetch>,
    sought: BTreeMap<BrokerId, BTreeMap<TopicPartition, (Place, LeaderEpoch)>>,
    checks: BTreeMap<BrokerId, BTreeMap<TopicPartition, Check>>,
    unknown: BTreeSet<TopicName>,
    unset: Vec<TopicPartition>,
}

#[derive(Default)]
struct PlannedFetch {
    /// Each partition with its sort key: buffered bytes, then `last_fetch_number`.
    wanted: Vec<((usize, u64), (TopicPartition, Wanted))>,
    /// Whether partitions are omitted because their buffers are full.
    is_partial: bool,
    /// Whether an unpaused partition has buffered records.
    is_handing_out: bool,
}

impl Consumer {
    /// Starts all possible requests, then waits for one event or the deadline.
    pub(super) async fn step(&mut self, deadline: Instant) {
        self.start(Instant::now());
        if !self.errors.is_empty() {
            return;
        }
        let wake_at = self.wake_at.map_or(deadline, |at| at.min(deadline));
        select! {
            biased;
            Some(event) = self.events.next() => self.on(event),
            () = sleep_until(wake_at) => {}
        }
    }

    pub(super) fn take_in_what_is_there(&mut self) {
        while let Some(Some(event)) = self.events.next().now_or_never() {
            self.on(event);
        }
    }

    /// Starts requests if any may be due, so that they proceed while the application processes
    /// records.
    pub(super) fn start_what_is_due(&mut self) {
        if self.has_changed || self.wake_at.is_some_and(|at| at <= Instant::now()) {
            self.start(Instant::now());
            self.take_in_what_is_there();
        }
    }

    /// Starts requests for all partitions that have none in flight.
    fn start(&mut self, now: Instant) {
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
        for (broker, sought) in plan.sought {
            self.start_locating(broker, sought);
        }
        for (broker, checks) in plan.checks {
            self.start_checking(broker, checks);
        }
        if plan.unknown.is_empty() {
            self.metadata_pace.succeeded();
        } else {
            self.ask_metadata(plan.unknown, now);
        }
        let pace = self.metadata_pace.wake_at(now);
        self.wake_at = self.wake_at.into_iter().chain(pace).min();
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
            let fetch = plan.fetches.entry(leader.id).or_default();
            fetch.is_handing_out |= assigned.is_ready();
            if let Some(until) = assigned.rests_until.filter(|until| *until > now) {
                self.wake_at = Some(self.wake_at.map_or(until, |at| at.min(until)));
                continue;
            }
            // If the topic id has changed, the metadata may be stale. Skip validation and fetch
            // first: Fetch checks the topic id, whereas OffsetForLeaderEpoch uses only the name.
            let is_another = assigned.is_of_another(topic_id);
            let epoch_to_check = if is_another { LeaderEpoch::default() } else { leader.epoch };
            match assigned.need(epoch_to_check, bytes_max) {
                Need::Reset => plan.unset.push(at.clone()),
                Need::Place(place) => {
                    let sought = plan.sought.entry(leader.id).or_default();
                    sought.insert(at.clone(), (place, leader.epoch));
                }
                Need::Check(point) => {
                    let check = Check { point, leader_epoch: leader.epoch };
                    plan.checks.entry(leader.id).or_default().insert(at.clone(), check);
                }
                Need::Records(point) => {
                    let wanted = Wanted {
                        offset: point.offset,
                        leader_epoch: leader.epoch,
                        last_epoch: point.epoch,
                        topic_id,
                        bytes_max: self.options.partition_max_bytes,
                    };
                    fetch.wanted.push(((assigned.bytes(), assigned.turn), (at.clone(), wanted)));
                }
                Need::Room => fetch.is_partial = true,
                Need::Nothing => {}
            }
        }
        plan
    }

    fn start_fetches(&mut self, fetches: BTreeMap<BrokerId, PlannedFetch>, now: Instant) {
        // Half of each broker's share is for buffered records, half for the response in flight.
        let half = self.options.read_ahead_bytes / fetches.len().max(1) / 2;
        for (broker, PlannedFetch { mut wanted, is_partial, is_handing_out }) in fetches {
            if wanted.is_empty() {
                continue;
            }
            let peer = self.peers.entry(broker).or_default();
            if peer.memory.bytes() > half && !is_handing_out {
                // Paused partitions hold the memory, so drop their records to make progress.
                for paused in self.assigned.values_mut().filter(|assigned| assigned.is_paused) {
                    paused.drop_read_ahead();
                }
            }
            if peer.memory.bytes() > half {
                continue;
            }
            if is_partial && let Some(from) = peer.partial_from.filter(|from| *from > now) {
                self.wake_at = Some(self.wake_at.map_or(from, |at| at.min(from)));
                continue;
            }
            let Some(mut session) = peer.session.take() else { continue };
            if std::mem::take(&mut peer.asks_anew) {
                session.lost();
            }
            // Order by fewest buffered bytes, then longest wait: only the first partition may
            // return a batch that exceeds the size limit (KIP-74).
            wanted.sort_by_key(|(order, _)| *order);
            let wanted = wanted.into_iter().map(|(_, wanted)| wanted).collect();
            let bytes_max = i32::try_from(half).unwrap_or(i32::MAX).min(self.options.max_bytes);
            // The omitted partitions will soon need a fetch, so this one must not long-poll.
            let max_wait = if is_partial { Duration::ZERO } else { self.options.max_wait };
            let terms = Terms { max_wait, bytes_max: bytes_max.max(1) };
            self.start_fetch(broker, session, wanted, terms, is_partial);
        }
    }

    fn start_fetch(
        &mut self,
        broker: BrokerId,
        mut session: FetchSession,
        wanted: Vec<(TopicPartition, Wanted)>,
        terms: Terms,
        is_partial: bool,
    ) {
        let (pool, options) = (self.fetches.clone(), self.options.clone());
        let fetching = async move {
            let result =
                requests::fetch(&pool, broker, &options, terms, &mut session, &wanted).await;
            let partitions = wanted.into_iter().map(|(at, _)| at).collect();
            Event::Fetched { broker, session, partitions, is_partial, result }
        };
        self.events.push(fetching.boxed());
    }

    fn start_locating(
        &mut self,
        broker: BrokerId,
        sought: BTreeMap<TopicPartition, (Place, LeaderEpoch)>,
    ) {
        let peer = self.peers.entry(broker).or_default();
        if std::mem::replace(&mut peer.is_locating, true) {
            return;
        }
        let question = |(at, (place, epoch)): (&TopicPartition, &(Place, LeaderEpoch))| {
            Some((at.clone(), Question::new(*place, *epoch)?))
        };
        let questions = sought.iter().filter_map(question).collect();
        let (pool, options) = (self.questions.clone(), self.options.clone());
        let locating = async move {
            let result = requests::locate(pool, broker, options, questions).await;
            Event::Located { broker, sought, result }
        };
        self.events.push(locating.boxed());
    }

    fn start_checking(&mut self, broker: BrokerId, checks: BTreeMap<TopicPartition, Check>) {
        let peer = self.peers.entry(broker).or_default();
        if std::mem::replace(&mut peer.is_checking, true) {
            return;
        }
        let pool = self.questions.clone();
        let checking = async move {
            let result = requests::epoch_ends(pool, broker, &checks).await;
            Event::Checked { broker, checks, result }
        };
        self.events.push(checking.boxed());
    }

    fn ask_metadata(&mut self, topics: BTreeSet<TopicName>, now: Instant) {
        if !topics.is_subset(&self.asked) {
            self.metadata_pace.begin_anew(now);
        }
        if self.metadata_pace.may_begin(now) {
            self.asked.clone_from(&topics);
            let (cluster, topics) = (self.cluster.clone(), Vec::from_iter(topics));
            let asking = async move { Event::MetadataAsked(cluster.ask_again(&topics).await) };
            self.events.push(asking.boxed());
        }
    }

    pub(super) fn has_room(&self, at: &TopicPartition) -> bool {
        let bytes_max = self.partition_bytes_max();
        self.assigned.get(at).is_some_and(|assigned| assigned.has_room(bytes_max))
    }

    /// The buffered bytes at which fetching of a partition stops: one response's worth.
    fn partition_bytes_max(&self) -> usize {
        usize::try_from(self.options.partition_max_bytes).unwrap_or(0).max(1)
    }

    /// Closes all fetch sessions. Uses the request pool, so that it does not wait for fetches in
    /// flight.
    pub(super) async fn end_sessions(self) {
        for (broker, peer) in self.peers {
            if let Some(request) = peer.session_end
                && let Err(error) = requests::end_session(&self.questions, broker, request).await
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
}
