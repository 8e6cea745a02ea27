//! The repairer: runs the checks that failed reads have scheduled, and fills the holes that they find
//! with other replicas' batches, or with those in a tiered partition's bucket.
//!
//! Any replica can supply batches, also one outside the ISR or with holes elsewhere. Leader epochs show
//! that it has the same history. A compacted range comes from one replica, and is spliced from several
//! only if none has it whole, and that can revive no deleted key.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use base::{
    cluster::{BrokerChannel, ClusterView},
    metrics::Metrics,
    runtime::log::{debug, error, info, warn},
};
use client::{backoff::Backoff, env::Clock};
use controller::join::join_all;
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use protocol::{
    BrokerId, ErrorCode, Offset,
    api::read_replica::{ReadReplicaRequest, ReadReplicaResponse},
    rarely, sometimes,
};
use storage::{Hole, Repair, RepairStep, StartReason};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

use super::{
    Key, Partitions, ReplicaSignals,
    partition::{Compaction, Partition},
};

/// The pause before a repair is tried again.
const BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(100), max: Duration::from_secs(10) };

/// The pause after a check that failed for an I/O error.
const CHECK_BACKOFF: Duration = Duration::from_secs(5);

/// How long the repair of a torn write may fail while all replicas respond, or the partition has a leader.
const UNDECIDED_TIME_MAX: Duration = Duration::from_secs(3);

/// The longest pause between those attempts, which an election waits for.
const UNDECIDED_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// How long another replica has for one read. The repair then tries the next.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Repairer {
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) signals: Arc<ReplicaSignals>,
    pub(crate) channel: BrokerChannel,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) metrics: Arc<Metrics>,
}

/// A partition has one task of each kind, so that a long repair does not delay the search for damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Check,
    Repair,
    RestoreSnapshot,
    ProbeWrites,
    Verify,
}

impl Work {
    const ALL: [Self; 5] =
        [Self::Check, Self::Repair, Self::RestoreSnapshot, Self::ProbeWrites, Self::Verify];
}

/// The holder of another copy of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Peer {
    Replica(BrokerId),
    Bucket,
}

impl Peer {
    fn broker(self) -> Option<BrokerId> {
        match self {
            Self::Replica(broker) => Some(broker),
            Self::Bucket => None,
        }
    }
}

/// A peer that has responded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Source {
    peer: Peer,
    compaction: Compaction,
    is_leader: bool,
    /// Whether it can read the start of the hole.
    has_start: bool,
    /// Whether it can read any part of the hole.
    has_part: bool,
    /// Whether it has lost the start of the hole too, which therefore had records.
    is_damaged: bool,
    /// Whether the metadata lists holes in its log, at any offsets.
    has_holes: bool,
}

impl Source {
    /// Whether a log that cannot be spliced with this one waits for its discard, and then copies it. If both
    /// discarded their own holes they would differ, and the one with the older records could revive a deleted key.
    /// The order is strict, so that no replicas wait for each other.
    fn discards_before(&self, own: Compaction) -> bool {
        self.has_holes && self.compaction.tombstones_removed_before > own.tombstones_removed_before
    }
}

/// Why a repair has failed.
#[derive(Debug)]
enum Failure {
    /// All sources have responded, and none has the start of this range.
    NoCopy(Range<Offset>),
    /// It may succeed later.
    Transient,
    /// Likewise, but an online replica has not responded. It may have the records, so none may be discarded yet.
    NoResponse(BrokerId),
    /// A discard waits, because this replica's cleaned part may replace the log's later.
    AwaitsCopy(BrokerId),
}

impl Failure {
    fn is_no_copy(&self) -> bool {
        matches!(self, Self::NoCopy(_))
    }

    /// Takes in a further failure, unless this one is a stronger reason to try again.
    fn merge(&mut self, other: Self) {
        match (&self, &other) {
            (Self::NoResponse(_), _) | (Self::Transient, Self::NoCopy(_)) => {}
            _ => *self = other,
        }
    }
}

/// The responses of the peers to a question about a hole.
#[derive(Debug)]
struct Survey {
    /// From the leader over the ISR to the bucket.
    sources: Vec<Source>,
    /// The outcome of the repair if they cannot fill the hole. It is `NoCopy` if all peers have responded.
    failure: Failure,
}

/// The ranges that a repair may leave out.
#[derive(Clone, Copy, Debug)]
enum Discard<'a> {
    Nothing,
    /// Those that the operator has given up, and a hole that may be no damage. As this is the last attempt, it also
    /// uses [`Repair::correct_epoch`].
    Allowed(Option<&'a Hole>),
}

impl Repairer {
    /// Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut tasks, mut running) =
            (FuturesUnordered::new(), BTreeMap::<(Key, Work), Arc<Notify>>::new());
        loop {
            let due: Vec<_> = tokio::select! {
                biased;
                Some(id) = tasks.next() => {
                    // The task may have missed a request in its last step.
                    let was_woken = running.remove(&id).is_some_and(|wake| wake.notified().now_or_never().is_some());
                    was_woken.then_some(id).into_iter().collect()
                }
                keys = self.signals.next_work() => {
                    keys.into_iter().flat_map(|key| Work::ALL.map(|work| (key, work))).collect()
                }
            };
            for id @ (key, work) in due {
                if let Some(wake) = running.get(&id) {
                    wake.notify_one();
                } else if let Some(partition) = self.partitions.hosted.load().get(&key).cloned() {
                    let wake = Arc::clone(running.entry(id).or_default());
                    tasks.push(self.work(partition, work, wake).map(move |()| id).boxed());
                }
            }
        }
    }

    async fn work(&self, partition: Arc<Partition>, work: Work, wake: Arc<Notify>) {
        match work {
            Work::Check => {
                while !partition.run_due_checks(&*self.clock).await {
                    sleep(CHECK_BACKOFF).await;
                }
            }
            Work::Verify => {
                while !partition.verify_for_reassignment(&*self.clock).await {
                    sleep(CHECK_BACKOFF).await;
                }
            }
            Work::Repair => self.repair_until_whole(&partition, &wake).await,
            Work::RestoreSnapshot => {
                Box::pin(partition.restore_start_snapshot(&self.cluster)).await
            }
            Work::ProbeWrites => partition.wait_until_writable().await,
        }
    }

    async fn repair_until_whole(&self, partition: &Arc<Partition>, wake: &Notify) {
        let (mut failures, mut failing_since) = (0, None);
        loop {
            let is_whole = self.repair_holes(partition, &mut failing_since).await;
            partition.reindex_around_holes().await;
            let pause = match (is_whole, partition.finish_recovery(&*self.clock).await) {
                (true, true) => return,
                (false, true) => BACKOFF.next(&mut failures),
                (_, false) => BACKOFF.next(&mut failures).min(UNDECIDED_BACKOFF_MAX),
            };
            let _woken = timeout(pause, wake.notified()).await;
        }
    }

    /// Tries to repair each hole once. Returns whether none is left.
    async fn repair_holes(
        &self,
        partition: &Arc<Partition>,
        failing_since: &mut Option<Instant>,
    ) -> bool {
        let mut after = Offset(-1);
        while let Some(hole) = partition.hole_after(after) {
            let log_dir = Arc::clone(partition.log_dir());
            let (_rewrite, _permit) =
                (partition.lock_rewrite().await, log_dir.repair_permit().await);

            let survey = self.survey(partition, &hole).await;
            let have_all_responded = survey.failure.is_no_copy();
            match self.repair(partition, &hole, survey).await {
                Ok(()) => *failing_since = None,
                Err(failure) if partition.is_undecided(&hole) => {
                    let is_final = have_all_responded || partition.has_pending_role();
                    *failing_since = is_final.then(|| failing_since.unwrap_or_else(Instant::now));
                    let from = match failure {
                        Failure::NoCopy(offsets) => offsets.start,
                        _ if failing_since.is_some_and(|it| it.elapsed() >= UNDECIDED_TIME_MAX) => {
                            Offset(-1)
                        }
                        _ => return false,
                    };
                    partition.give_up_tail(from, self.cluster.clock.stamp_time()).await;
                    break;
                }
                Err(Failure::NoCopy(offsets)) => partition.set_no_copy(&offsets),
                Err(Failure::NoResponse(broker)) if partition.is_discarded(&hole.offsets) => {
                    warn!(partition = %partition.name(), %broker, "not discarding the damage yet: a broker that may have the records does not respond; stop it to go on without them")
                }
                Err(Failure::AwaitsCopy(broker)) => {
                    warn!(partition = %partition.name(), %broker, "not discarding the damage yet: the log must be copied from a broker that has compacted it differently; discard any damage there too, or stop that broker to go on without it")
                }
                Err(Failure::Transient | Failure::NoResponse(_)) => {
                    debug!(partition = %partition.name(), "repair failed; retrying")
                }
            }
            after = hole.offsets.end;
        }

        let is_whole = partition.hole_after(Offset(-1)).is_none();
        if is_whole {
            partition.reload_producers().await;
        }
        is_whole
    }

    async fn repair(
        &self,
        partition: &Arc<Partition>,
        hole: &Hole,
        Survey { sources, mut failure }: Survey,
    ) -> Result<(), Failure> {
        let (own, start) = (partition.compaction(), hole.segment_start());
        let cleaned_end = |source: &Source| own.cleaned_end.max(source.compaction.cleaned_end);
        let uncleaned: Vec<_> =
            sources.iter().copied().filter(|it| start >= cleaned_end(it)).collect();
        let spliced = spliceable(hole, own, &sources);

        let mut attempts = vec![(uncleaned.clone(), Offset(0))];
        let cleaned = sources.iter().filter(|source| start < cleaned_end(source));
        attempts.extend(cleaned.map(|source| (vec![*source], cleaned_end(source))));
        if spliced.len() > uncleaned.len() {
            attempts.push((spliced.clone(), Offset(0)));
        }

        // A discard cannot read from these sources, so it waits while one of them may still repair the log.
        let is_separate = |source: &&Source| !spliced.contains(source);
        let mut awaited =
            sources.iter().filter(is_separate).find(|source| source.discards_before(own)).copied();

        for (sources, cleaned_end) in attempts {
            if !hole.offsets.is_empty()
                && !hole.has_marker_size()
                && !sources.iter().any(|source| source.has_start)
            {
                continue;
            }

            match self.attempt(partition, hole, &sources, cleaned_end, Discard::Nothing).await {
                Ok(()) => {
                    let brokers = sources.iter().filter_map(|source| source.peer.broker());
                    let from = Vec::from_iter(brokers.map(|broker| broker.0));
                    info!(partition = %partition.name(), from = %hole.offsets.start, to = %hole.offsets.end, replicas = ?from, "repaired the log");
                    self.metrics.repairs.increment();
                    return Ok(());
                }
                Err(Failure::NoCopy(_)) if cleaned_end != Offset(0) => {}
                Err(other) => {
                    if !other.is_no_copy() {
                        awaited = awaited.or_else(|| sources.iter().find(is_separate).copied());
                    }
                    failure.merge(other);
                }
            }
        }

        if hole.has_flipped_epoch() && failure.is_no_copy() {
            self.attempt(partition, hole, &spliced, Offset(0), Discard::Allowed(None)).await?;
            info!(partition = %partition.name(), from = %hole.offsets.start, to = %hole.offsets.end, "corrected the leader epoch of a batch that no other replica has");
            self.metrics.repairs.increment();
            return Ok(());
        }

        let is_no_damage = !hole.is_certain
            && !partition.is_undecided(hole)
            && failure.is_no_copy()
            && !sources.iter().any(|source| source.is_damaged);
        if !is_no_damage && !may_discard(partition, &hole.offsets, &failure) {
            return Err(failure);
        }
        if !is_no_damage && let Some(broker) = awaited.and_then(|source| source.peer.broker()) {
            return Err(Failure::AwaitsCopy(broker));
        }

        let is_start =
            hole.is_before_first_segment() && spliced.iter().all(|source| !source.has_part);
        let reason = if is_no_damage { StartReason::Missing } else { StartReason::DeleteRecords };
        if !(is_start && partition.discard_start(hole.offsets.end, reason)) {
            let discard = Discard::Allowed(is_no_damage.then_some(hole));
            self.attempt(partition, hole, &spliced, Offset(0), discard).await?;
        }

        warn!(
            partition = %partition.name(),
            from = %hole.offsets.start,
            to = %hole.offsets.end,
            "continuing without the offsets that no replica has"
        );
        Ok(())
    }

    /// Asks all peers which part of a hole they can read.
    async fn survey(&self, partition: &Partition, hole: &Hole) -> Survey {
        let (image, (topic_id, index)) = (self.cluster.metadata.owned_image(), partition.key());
        let Some(state) = image.topics().partition(topic_id, index) else {
            return Survey { sources: Vec::new(), failure: Failure::Transient };
        };

        let mut peers: Vec<_> =
            state.replicas.iter().copied().filter(|id| *id != self.cluster.node_id).collect();
        peers.sort_by_key(|id| (state.leader != Some(*id), !state.isr.contains(id)));
        let bucket = partition.is_tiered().then_some(Peer::Bucket);
        let peers: Vec<_> = peers.into_iter().map(Peer::Replica).chain(bucket).collect();

        let start = hole.offsets.start;
        let responses =
            join_all(peers.iter().map(|peer| self.read(partition, *peer, start..start))).await;

        let (mut sources, mut failure) = (Vec::new(), Failure::NoCopy(hole.offsets.clone()));
        for (peer, response) in peers.into_iter().zip(responses) {
            let response = match response {
                Ok(response) => response,
                Err(other) => {
                    failure.merge(other);
                    continue;
                }
            };
            sources.push(Source {
                peer,
                compaction: compaction_of(&response),
                is_leader: state.leader.map(Peer::Replica) == Some(peer),
                has_start: response.readable_from == start,
                has_part: hole.offsets.contains(&response.readable_from),
                is_damaged: is_damaged(&response),
                has_holes: state
                    .damage
                    .iter()
                    .any(|damage| peer == Peer::Replica(damage.broker) && damage.kind.is_hole()),
            });
        }
        Survey { sources, failure }
    }

    /// Rewrites the hole's segment, or the log up to `cleaned_end`, with batches from `sources`.
    async fn attempt(
        &self,
        partition: &Arc<Partition>,
        hole: &Hole,
        sources: &[Source],
        cleaned_end: Offset,
        discard: Discard<'_>,
    ) -> Result<(), Failure> {
        if !partition.has_space_to_repair(0).await {
            return Err(Failure::Transient);
        }
        let begun =
            partition.begin_repair(hole, cleaned_end, self.cluster.clock.stamp_time()).await;
        sometimes!("a repair starts");
        sometimes!("a repair rewrites a compacted range", cleaned_end > Offset(0));
        let mut repair = begun.ok_or(Failure::Transient)?;

        // The source may have discarded records that only the replaced segments have.
        if cleaned_end > Offset(0) && partition.is_discarded(&hole.offsets) {
            repair.keep_originals(self.cluster.clock.stamp_time());
        }

        let compactions = sources.iter().map(|it| it.compaction).chain([partition.compaction()]);
        let may_lack_markers = cleaned_end == Offset(0)
            && compactions
                .into_iter()
                .any(|it| it.tombstones_removed_before > hole.segment_start());
        loop {
            let (stepped, step) =
                partition.repair_step(repair, Repair::step).await.ok_or(Failure::Transient)?;
            repair = match step {
                RepairStep::Copied | RepairStep::Needs(_)
                    if !partition.has_space_to_repair(stepped.written_bytes()).await =>
                {
                    return abort(partition, stepped, Failure::Transient).await;
                }
                // One log may have removed a marker together with the records that the other still has.
                RepairStep::Done if may_lack_markers && stepped.leaves_transaction_open() => {
                    return abort(partition, stepped, Failure::NoCopy(hole.offsets.clone())).await;
                }

                RepairStep::Copied => stepped,
                RepairStep::Needs(offsets) => {
                    self.fill(partition, stepped, offsets, sources, discard).await?
                }
                RepairStep::Done => {
                    sometimes!("a repair is about to swap its segments");
                    let removed =
                        sources.iter().map(|it| it.compaction.tombstones_removed_before).max();
                    let is_committed =
                        partition.commit_repair(stepped, removed.unwrap_or_default()).await;
                    return is_committed.then_some(()).ok_or(Failure::Transient);
                }
            };
        }
    }

    /// Supplies the first batches of `offsets` from the first source that has them.
    async fn fill(
        &self,
        partition: &Arc<Partition>,
        mut repair: Box<Repair>,
        offsets: Range<Offset>,
        sources: &[Source],
        discard: Discard<'_>,
    ) -> Result<Box<Repair>, Failure> {
        let (mut failure, mut readable_from) = (Failure::NoCopy(offsets.clone()), offsets.end);
        let mut had_records = false;
        for source in sources {
            let response = self.read(partition, source.peer, offsets.clone()).await;
            // Once a source has removed further tombstones, its batches no longer fit those before.
            let removed = source.compaction.tombstones_removed_before;
            let response = match response {
                Ok(response) if response.tombstones_removed_before == removed => response,
                Ok(_) => {
                    failure.merge(self.failure_without(partition, source.peer));
                    continue;
                }
                Err(other) => {
                    failure.merge(other);
                    continue;
                }
            };
            had_records |= is_damaged(&response) || !response.records.is_empty();
            if response.readable_from > offsets.start {
                readable_from = readable_from.min(response.readable_from);
            }
            sometimes!("a repair fetches batches");
            sometimes!("a repair reads from the bucket", source.peer == Peer::Bucket);
            let is_leader = source.is_leader;
            let supply = move |it: &mut Repair| {
                it.supply(&response.records, response.next_offset, response.next_epoch, is_leader)
            };
            let (supplied, is_accepted) =
                partition.repair_step(repair, supply).await.ok_or(Failure::Transient)?;
            repair = supplied;
            if is_accepted {
                return Ok(repair);
            }
        }
        if matches!(discard, Discard::Allowed(_)) && failure.is_no_copy() {
            let (corrected, is_corrected) = partition
                .repair_step(repair, Repair::correct_epoch)
                .await
                .ok_or(Failure::Transient)?;
            repair = corrected;
            if is_corrected {
                return Ok(repair);
            }
        }
        let is_allowed = match discard {
            Discard::Nothing => false,
            Discard::Allowed(hole) => {
                may_discard(partition, &offsets, &failure)
                    || hole.is_some_and(|hole| {
                        hole.offsets.end == offsets.end && failure.is_no_copy() && !had_records
                    })
            }
        };
        if !is_allowed {
            return abort(partition, repair, failure).await;
        }

        let discarded_at =
            partition.is_discarded(&offsets).then(|| self.cluster.clock.stamp_time());
        let skip = move |repair: &mut Repair| repair.skip_to(readable_from, discarded_at);
        let (repair, aborted) =
            partition.repair_step(repair, skip).await.ok_or(Failure::Transient)?;
        let (name, from, to) = (partition.name(), offsets.start, offsets.end);
        let Some(producers) = aborted else {
            error!(partition = %name, %from, %to, "cannot give up the offsets: they may hold the marker of any of several transactions; use `ottla topic delete-records`");
            return abort(partition, repair, failure).await;
        };
        if !producers.is_empty() {
            warn!(partition = %name, %from, %to, ?producers, "giving up the transactions whose markers may be among the offsets");
        }
        Ok(repair)
    }

    /// Fails if the peer may respond later.
    async fn read(
        &self,
        partition: &Partition,
        peer: Peer,
        offsets: Range<Offset>,
    ) -> Result<ReadReplicaResponse, Failure> {
        let no_response = || self.failure_without(partition, peer);
        if rarely!("a read for a repair times out") {
            return Err(no_response());
        }
        let Peer::Replica(broker) = peer else {
            let read = Box::pin(partition.read_bucket_for_repair(&self.cluster, offsets));
            return timeout(READ_TIMEOUT, read).await.ok().flatten().ok_or_else(no_response);
        };

        let (topic_id, partition_index) = partition.key();
        let request = ReadReplicaRequest {
            topic_id,
            partition_index,
            start_offset: offsets.start,
            end_offset: offsets.end,
        };
        match timeout(READ_TIMEOUT, self.channel.call(broker, &request)).await {
            Ok(Ok(response)) if response.error_code.is_none() || is_damaged(&response) => {
                Ok(response)
            }
            // The replica is offline, although the metadata may not show that.
            Ok(Ok(response)) if response.error_code == ErrorCode::ReplicaNotAvailable => {
                Err(Failure::Transient)
            }
            _ => Err(no_response()),
        }
    }

    /// The failure of a repair that has no response from a peer. A discard need not wait for the bucket, whose
    /// records it leaves in place, and one of whose objects may be unreadable for ever.
    fn failure_without(&self, partition: &Partition, peer: Peer) -> Failure {
        let Peer::Replica(id) = peer else { return Failure::Transient };
        let (image, (topic_id, index)) = (self.cluster.metadata.owned_image(), partition.key());
        let directory =
            image.topics().partition(topic_id, index).and_then(|state| state.directory(id));

        let is_online = image.brokers().get(id).is_some_and(|broker| {
            !broker.fenced && broker.has_online(directory.unwrap_or_default())
        });
        if is_online { Failure::NoResponse(id) } else { Failure::Transient }
    }
}

/// Whether the operator has given up a range that the repair has failed to fill. That covers only the records that no
/// running replica has.
fn may_discard(partition: &Partition, offsets: &Range<Offset>, failure: &Failure) -> bool {
    partition.is_discarded(offsets) && !matches!(failure, Failure::NoResponse(_))
}

/// Removes the files of a repair that has failed.
async fn abort<T>(
    partition: &Arc<Partition>,
    repair: Box<Repair>,
    failure: Failure,
) -> Result<T, Failure> {
    partition
        .repair_step(repair, |repair| {
            repair.abort();
            Ok(())
        })
        .await;
    Err(failure)
}

/// The sources whose batches fit this log's, and each other's.
fn spliceable(hole: &Hole, own: Compaction, sources: &[Source]) -> Vec<Source> {
    // A segment without certain damage may be an older version, which is less compacted than its log.
    let own = if hole.is_certain || hole.is_before_first_segment() {
        own
    } else {
        Compaction { cleaned_end: Offset(0), ..own }
    };
    let (mut chosen, start) = (Vec::<Source>::new(), hole.segment_start());
    let (with_start, others): (Vec<_>, Vec<_>) = sources.iter().partition(|it| it.has_start);
    for source in with_start.into_iter().chain(others).filter(|_| own.can_splice(own, start)) {
        let Source { compaction, .. } = source;
        if chosen
            .iter()
            .map(|it| it.compaction)
            .chain([own])
            .all(|it| it.can_splice(compaction, start))
        {
            chosen.push(source);
        }
    }
    chosen
}

fn is_damaged(response: &ReadReplicaResponse) -> bool {
    response.error_code == ErrorCode::CorruptMessage
}

fn compaction_of(response: &ReadReplicaResponse) -> Compaction {
    Compaction {
        cleaned_end: response.cleaned_end,
        tombstones_removed_before: response.tombstones_removed_before,
    }
}
