//! A replica fetcher: fetches the partitions of one [`Lane`] from one leader, in one fetch
//! session with one request in flight (KIP-227). Kafka's `ReplicaFetcherThread`.
//!
//! A fetch offset is an acknowledgement, so a partition is fetched again only after its records were
//! appended, and synced if the topic requires it. The leader holds a fetch until it has records or
//! a higher high watermark. When a partition is added meanwhile, the fetcher cancels the fetch by
//! replacing its connection. If no new one opens, the partition waits for the next fetch. The fetcher
//! never cancels two in a row, or the existing partitions would starve while many topics are created.
//! The fetch after a cancelled one therefore does not wait.
//!
//! Before each request, the fetcher checks only the partitions that were in the last response, that
//! have reported a change, or that wait for a retry.
//!
//! A partition that cannot append or sync its fetched records is reported as stalled in the next
//! request, and again after each retry.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use base::runtime::{
    Timer, YieldBudget,
    log::{debug, trace, warn},
};
use client::{backoff::Backoff, warnings::Warnings};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp,
    api::fetch::{FetchRequest, PartitionData, ReplicaState, StalledPartition},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    FetcherContext, Key,
    fetcher_partitions::{FetcherPartitions, ResponseSummary},
    lane::Lane,
    leader_connection::LeaderConnection,
    pending_writes::{DEVICE_WAIT_MAX, PendingWrites},
    session::{FetchSessionHandler, PartitionResponse},
};
use crate::{
    partition::{FetchBlocked, FetchOutcome, FollowerFetch, Partition, Stall},
    throttle::{Side, ThrottleKind},
};

/// The backoff after a first failure. It doubles up to `replica.fetch.backoff.ms`.
const BACKOFF_MIN: Duration = Duration::from_millis(20);

/// The first backoff after an error from the leader. It is short, because a leader often learns of
/// its election just after its followers do.
const LEADER_ERROR_BACKOFF_MIN: Duration = Duration::from_millis(2);

/// The interval of probes: fetches without records, sent while the reassignment throttle admits no
/// fetch. Their responses report the bytes produced meanwhile, which the throttle allows on top of
/// its rate.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// A fetch that is this late has the leader checked. If packets are dropped, the fetch fails only after
/// `replica.socket.timeout.ms`, when the leader may already have removed this follower from the ISR.
const OVERDUE_AFTER: Duration = Duration::from_secs(5);

/// Fetches from one leader.
pub(super) struct ReplicaFetcher {
    context: FetcherContext,
    leader: BrokerId,
    partitions: Arc<FetcherPartitions>,
    connection: LeaderConnection,
    /// Fires when the fetch in flight is overdue.
    overdue: Timer,
    session: FetchSessionHandler,
    /// The partitions in the session.
    fetchable: BTreeMap<Key, Arc<Partition>>,
    /// The partitions to check before the next request, besides those that report a change.
    to_check: BTreeSet<Key>,
    /// Whether the last fetch was cancelled because a partition was added.
    was_cancelled: bool,
    /// When the last throttled fetch ended.
    throttled_fetch_at: Option<Instant>,
    /// The number of consecutive connection or request failures.
    failures: u32,
    warnings: Warnings,
    /// The partitions that are backing off after an error.
    delayed: BTreeMap<Key, PartitionBackoff>,
    /// The stalls to report in the next request.
    stalls: BTreeMap<Key, Stall>,
    /// The responses that are still being written. Their partitions are left out of fetches.
    pending: PendingWrites<PendingFetch>,
}

/// The fetch that a partition's response belongs to.
struct PendingFetch {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    offset: Offset,
    /// `None` if the leader responded with an error.
    response: Option<ResponseSummary>,
}

/// The backoff of a partition whose last fetch failed.
#[derive(Clone, Copy, Debug)]
struct PartitionBackoff {
    until: Instant,
    /// The failures at `offset`. The count restarts at a new fetch offset, because a replica that
    /// has restarted at the tiered offset must fetch before the leader's local retention passes it.
    failures: u32,
    offset: Offset,
    /// The backoff applies only within this leader epoch.
    leader_epoch: LeaderEpoch,
}

impl PartitionBackoff {
    fn is_active(&self, leader_epoch: LeaderEpoch, now: Instant) -> bool {
        self.leader_epoch == leader_epoch && self.until > now
    }
}

/// The result of checking a partition before a request.
enum Readiness {
    Fetchable(FollowerFetch),
    RetryAt(Instant),
    /// No retry is needed: the partition reports a change of its role.
    NotFollowing,
}

impl ReplicaFetcher {
    pub(super) fn new(
        context: FetcherContext,
        leader: BrokerId,
        partitions: Arc<FetcherPartitions>,
    ) -> Self {
        Self {
            connection: LeaderConnection::new(context.clone(), leader),
            overdue: Timer::default(),
            context,
            leader,
            fetchable: BTreeMap::new(),
            // Check all partitions: after a panic, the previous fetcher has consumed their changes.
            to_check: partitions.keys(),
            partitions,
            session: FetchSessionHandler::default(),
            was_cancelled: false,
            throttled_fetch_at: None,
            failures: 0,
            warnings: Warnings::default(),
            delayed: BTreeMap::new(),
            stalls: BTreeMap::new(),
            pending: PendingWrites::new(),
        }
    }

    /// The fetch loop. Never returns.
    pub(super) async fn run(mut self) {
        loop {
            for write in self.pending.finished().await {
                self.handle_outcome(write.key, write.context, write.outcome);
            }

            let next_retry = self.update_session();
            let is_idle = self.fetchable.is_empty() && self.stalls.is_empty();

            if is_idle && next_retry.is_none() {
                // The session's id is kept, so that the next fetch frees its slot on the leader.
                self.disconnect();
                self.warnings.end();
                self.partitions.wait_for_added().await;
            } else if is_idle {
                // No partition can be fetched before the next retry.
                let pause = next_retry.map(|at| at.saturating_duration_since(Instant::now()));
                let _added =
                    timeout(pause.unwrap_or_default(), self.partitions.wait_for_added()).await;
            } else if let Lane::Throttled(kind) = self.partitions.lane() {
                self.fetch_throttled(kind, next_retry).await;
            } else {
                self.fetch(next_retry, usize::MAX).await;
            }
        }
    }

    /// Sends a fetch if the throttle admits one, and otherwise pauses. The leader's session rotates
    /// the partitions, so that they share the small responses.
    async fn fetch_throttled(&mut self, kind: ThrottleKind, next_retry: Option<Instant>) {
        let throttles = Arc::clone(&self.context.throttles);
        let is_probe_due = kind == ThrottleKind::Reassignment
            && self.throttled_fetch_at.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL);

        // The permit is held until the fetch has ended.
        let admitted = throttles.get(Side::Follower, kind).admit(self.leader);
        let bytes_max = match &admitted {
            Ok(permit) => permit.bytes_max(),
            Err(_) if is_probe_due => 0,
            Err(pause) => return sleep(*pause).await,
        };

        self.fetch(next_retry, bytes_max).await;
        self.throttled_fetch_at = Some(Instant::now());
    }

    /// Checks the partitions that may have changed, and adds them to the session or removes them.
    /// Returns the earliest time at which a delayed partition is retried.
    fn update_session(&mut self) -> Option<Instant> {
        let now = Instant::now();
        let changed = self.partitions.take_changed(&mut self.to_check);
        trace!(leader = %self.leader, count = changed.len(), "checking partitions before a fetch");

        let mut next_retry: Option<Instant> = None;
        for (key, partition) in changed {
            let Some(partition) = partition else {
                // The partition was removed, or belongs to another fetcher now.
                self.delayed.remove(&key);
                self.remove_from_session(key);
                continue;
            };

            match self.check(key, &partition, now) {
                Readiness::Fetchable(fetch) => {
                    self.session.set(key, fetch);
                    self.fetchable.insert(key, partition);
                }
                Readiness::RetryAt(at) => {
                    self.to_check.insert(key);
                    next_retry = Some(next_retry.map_or(at, |other| other.min(at)));
                    self.remove_from_session(key);
                }
                Readiness::NotFollowing => {
                    self.delayed.remove(&key);
                    self.remove_from_session(key);
                }
            }
        }
        next_retry
    }

    fn remove_from_session(&mut self, key: Key) {
        self.session.remove(key);
        self.fetchable.remove(&key);
    }

    fn check(&mut self, key: Key, partition: &Arc<Partition>, now: Instant) -> Readiness {
        // The next fetch offset is unknown until the previous response is written.
        if self.pending.contains(&key) {
            return Readiness::RetryAt(now + BACKOFF_MIN);
        }

        match partition.follower_fetch(self.leader, self.partitions.changed()) {
            Ok(fetch) => match self.delayed.get(&key) {
                Some(backoff) if backoff.is_active(fetch.position.leader_epoch, now) => {
                    Readiness::RetryAt(backoff.until)
                }
                _ => Readiness::Fetchable(fetch),
            },
            Err(FetchBlocked::WaitingForDisk) => {
                partition.maybe_request_sync();
                if let Some(stall) = partition.sync_stall() {
                    self.report_sync_stall(key, stall, now);
                }
                Readiness::RetryAt(now + BACKOFF_MIN)
            }
            Err(FetchBlocked::NotFollowing) => Readiness::NotFollowing,
        }
    }

    /// Reports a sync that found the disk full, at the pace of the partition's backoff.
    fn report_sync_stall(&mut self, key: Key, stall: Stall, now: Instant) {
        let is_backing_off = self
            .delayed
            .get(&key)
            .is_some_and(|backoff| backoff.is_active(stall.leader_epoch, now));
        if !is_backing_off {
            self.delay_partition(key, stall.leader_epoch, stall.offset, BACKOFF_MIN);
            self.stalls.insert(key, stall);
        }
    }

    /// Sends one fetch for at most `bytes_max`, and processes its response.
    async fn fetch(&mut self, next_retry: Option<Instant>, bytes_max: usize) {
        let request = self.build_request(next_retry, bytes_max);

        // Never cancel two fetches in a row, or the existing partitions could starve.
        let may_cancel = !std::mem::take(&mut self.was_cancelled);
        let partitions = &self.partitions;
        let is_outdated = async move {
            if may_cancel { partitions.wait_for_added().await } else { pending().await }
        };

        // The other lanes may fail to connect while the ISR members still fetch.
        let (cluster, leader) = (&self.context.cluster, self.leader);
        let suspect_leader = || {
            if partitions.lane() == Lane::InSync {
                cluster.reachability.suspect(leader);
            }
        };

        let overdue_at =
            Instant::now() + self.context.config.replica_fetch_wait_max + OVERDUE_AFTER;
        let result = {
            let mut call = pin!(self.connection.call(&request, is_outdated));
            tokio::select! {
                biased;
                result = &mut call => result,
                () = self.overdue.sleep_until(overdue_at) => {
                    suspect_leader();
                    call.await
                }
            }
        };
        let Some(result) = result else {
            // The fetch was cancelled, so that the added partition need not wait for its response.
            self.session.reset();
            self.was_cancelled = true;
            return;
        };

        let responses = match result {
            Ok(response) => {
                self.session.handle_response(response).map_err(|error| error.to_string())
            }
            Err(error) => {
                suspect_leader();
                self.disconnect();
                Err(error)
            }
        };

        match responses {
            Ok(responses) => {
                self.failures = 0;
                self.warnings.end();
                self.process_response(responses).await;
            }
            Err(reason) => {
                if self.warnings.are_due() {
                    warn!(leader = %self.leader, reason, "replica fetch failed; retrying");
                } else {
                    debug!(leader = %self.leader, reason, "replica fetch failed; retrying");
                }

                let pause = self.backoff(BACKOFF_MIN, self.failures);
                self.failures = self.failures.saturating_add(1);
                let _added = timeout(pause, self.partitions.wait_for_added()).await;
            }
        }
    }

    fn build_request(&mut self, next_retry: Option<Instant>, bytes_max: usize) -> FetchRequest {
        let config = &self.context.config;
        let bytes = |bytes: usize| i32::try_from(bytes).unwrap_or(i32::MAX);

        // Shorten the long poll, so that idle partitions do not postpone the retry of a delayed
        // one.
        let until_next_retry = next_retry.map(|at| at.saturating_duration_since(Instant::now()));
        let max_wait = config.replica_fetch_wait_max.min(until_next_retry.unwrap_or(Duration::MAX));
        // The fetch after a cancelled one cannot be cancelled, so it must not wait.
        let max_wait = if self.was_cancelled { Duration::ZERO } else { max_wait };

        let stalled = |((topic_id, partition), Stall { leader_epoch, offset })| StalledPartition {
            topic_id,
            partition,
            leader_epoch,
            offset,
        };
        let mut request = FetchRequest {
            replica_state: ReplicaState {
                replica_id: self.context.cluster.node_id,
                replica_epoch: self.context.cluster.broker_epoch(),
            },
            max_wait_ms: i32::try_from(max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: bytes(config.replica_fetch_bytes_min),
            // Only a probe may ask for 0 bytes, which returns not even one batch.
            max_bytes: bytes(config.replica_fetch_response_bytes_max.max(1).min(bytes_max)),
            stalled_partitions: std::mem::take(&mut self.stalls).into_iter().map(stalled).collect(),
            ..FetchRequest::default()
        };

        self.session.build_request(bytes(config.replica_fetch_bytes_max), &mut request);
        request
    }

    /// Closes the connection and resets the session, after a failed fetch or the last partition.
    fn disconnect(&mut self) {
        self.connection.close();
        self.session.reset();
    }

    /// Appends or truncates for each partition in a response, then waits briefly for the syncs that the
    /// next fetch depends on.
    async fn process_response(&mut self, responses: Vec<PartitionResponse>) {
        let mut unsynced = Vec::new();
        let mut budget = YieldBudget::start();
        let now = self.context.cluster.clock.stamp_time();
        for PartitionResponse { key, requested, data } in responses {
            let Some(partition) = self.fetchable.get(&key).cloned() else { continue };
            let is_repeated = !self.to_check.insert(key);
            if is_repeated {
                continue;
            }
            budget.maybe_yield().await;

            let fetched = PendingFetch {
                partition: Arc::clone(&partition),
                leader_epoch: requested.position.leader_epoch,
                offset: requested.position.offset,
                response: ResponseSummary::of(&data),
            };
            let write = Self::process_partition(partition, requested, data, now);

            // A write that has to wait for the device continues on its own task, so that it holds
            // up no other partition.
            let finished = self.pending.run(key, fetched, Box::pin(write)).await;
            if let Some((fetched, outcome)) = finished {
                unsynced.extend(self.handle_outcome(key, fetched, outcome));
            }
        }

        for write in self.pending.finished().await {
            unsynced.extend(self.handle_outcome(write.key, write.context, write.outcome));
        }

        if unsynced.is_empty() {
            return;
        }

        // All syncs are requested by now, so these waits overlap. A partition whose sync takes longer
        // leaves the fetches until it has ended.
        let synced = async {
            for partition in unsynced {
                partition.wait_for_sync().await;
            }
        };
        let _left_out = timeout(DEVICE_WAIT_MAX, synced).await;
    }

    /// Handles the result of a partition's response. Returns the partition if its next fetch waits
    /// for a sync.
    fn handle_outcome(
        &mut self,
        key: Key,
        fetched: PendingFetch,
        outcome: FetchOutcome,
    ) -> Option<Arc<Partition>> {
        let PendingFetch { partition, leader_epoch, offset, response } = fetched;
        self.to_check.insert(key);
        if let Some(response) = response {
            self.partitions.record_response(key, leader_epoch, response, &self.context.throttles);
        }

        match outcome {
            FetchOutcome::Processed => {
                self.delayed.remove(&key);
            }
            // An error from the leader is not a stall of this replica.
            FetchOutcome::Failed if response.is_none() => {
                self.delay_partition(key, leader_epoch, offset, LEADER_ERROR_BACKOFF_MIN);
            }
            FetchOutcome::Failed => {
                self.delay_partition(key, leader_epoch, offset, BACKOFF_MIN);
                self.stalls.insert(key, partition.append_stall(leader_epoch));
            }
        }

        let needs_sync = partition.maybe_request_sync();
        if needs_sync && self.partitions.may_wait_for_sync(key) { Some(partition) } else { None }
    }

    async fn process_partition(
        partition: Arc<Partition>,
        requested: FollowerFetch,
        data: PartitionData,
        now: Timestamp,
    ) -> FetchOutcome {
        match data.error_code {
            ErrorCode::None => {
                partition.process_partition_data(&requested.position, data, now).await
            }
            ErrorCode::OffsetOutOfRange => {
                partition.handle_out_of_range(requested.position, data, now).await
            }
            ErrorCode::OffsetMovedToTieredStorage => {
                // The restart runs on its own task, and the partition backs off meanwhile.
                partition.restart_as_follower(requested.position, data.tiered_start, now);
                FetchOutcome::Failed
            }
            // One of the two brokers has stale metadata, or the leader has a failure.
            error => {
                debug!(
                    partition = %partition.name(),
                    leader = %requested.position.leader,
                    %error,
                    "leader returned an error for the partition; backing off"
                );
                FetchOutcome::Failed
            }
        }
    }

    /// Starts a partition's backoff. It is `first` after one failure, and grows with each further
    /// failure in the same leader epoch and at the same offset.
    fn delay_partition(
        &mut self,
        key: Key,
        leader_epoch: LeaderEpoch,
        offset: Offset,
        first: Duration,
    ) {
        let before = self
            .delayed
            .get(&key)
            .filter(|backoff| backoff.leader_epoch == leader_epoch && backoff.offset == offset);
        let failures = before.map_or(0, |backoff| backoff.failures.saturating_add(1));

        let until = Instant::now() + self.backoff(first, failures);
        self.delayed.insert(key, PartitionBackoff { until, failures, offset, leader_epoch });
    }

    fn backoff(&self, first: Duration, failures: u32) -> Duration {
        let max = self.context.config.replica_fetch_backoff;
        Backoff { first, max }.without_jitter(failures.saturating_add(1))
    }
}
