//! The repairer: runs the checks that failed reads have scheduled, and fills the holes that they find
//! with other replicas' batches, or with those in a tiered partition's bucket.
//!
//! Any replica can supply batches, also one outside the ISR or with holes elsewhere. Leader epochs show
//! that it has the same history. A compacted range comes from one replica, and is spliced from several
//! only if none has it whole, and no replica has removed a tombstone from there on.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use base::{
    cluster::{BrokerChannel, BrokerChannelError, ClusterView},
    metrics::Metrics,
    runtime::log::{debug, info, warn},
};
use client::{backoff::Backoff, env::Clock};
use controller::join::join_all;
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use protocol::{
    BrokerId, ErrorCode, Offset,
    api::read_replica::{ReadReplicaRequest, ReadReplicaResponse},
    rarely, sometimes,
};
use storage::{Hole, Repair, RepairStep};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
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
}

/// The holder of another copy of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Peer {
    Replica(BrokerId),
    Bucket,
}

/// A peer that has responded.
#[derive(Clone, Copy, Debug)]
struct Source {
    peer: Peer,
    compaction: Compaction,
    /// Whether it can read the start of the hole.
    has_start: bool,
    /// Whether it can read any part of the hole.
    has_part: bool,
    /// Whether it has lost the start of the hole too, which therefore had records.
    is_damaged: bool,
}

/// Why a repair has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Failure {
    /// All sources have responded, and none has the start of this range.
    NoCopy(Range<Offset>),
    /// It may succeed later.
    Transient,
}

/// The ranges that a repair may leave out.
#[derive(Clone, Copy, Debug)]
enum Discard<'a> {
    Nothing,
    /// Those that the operator has given up, and a hole that may be no damage.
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
                    keys.into_iter().flat_map(|key| [(key, Work::Check), (key, Work::Repair)]).collect()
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
        if work == Work::Check {
            while !partition.run_due_checks(&*self.clock).await {
                sleep(CHECK_BACKOFF).await;
            }
            return;
        }
        let mut failures = 0;
        while !self.repair_holes(&partition).await {
            let _woken = timeout(BACKOFF.next(&mut failures), wake.notified()).await;
        }
    }

    /// Tries to repair each hole once. Returns whether none is left.
    async fn repair_holes(&self, partition: &Arc<Partition>) -> bool {
        let mut after = Offset(-1);
        while let Some(hole) = partition.hole_after(after) {
            let log_dir = Arc::clone(partition.log_dir());
            let (_rewrite, _permit) =
                (partition.lock_rewrite().await, log_dir.repair_permit().await);
            match self.repair(partition, &hole).await {
                Ok(()) => {}
                Err(Failure::NoCopy(offsets)) => partition.set_no_copy(&offsets),
                Err(Failure::Transient) => {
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

    async fn repair(&self, partition: &Arc<Partition>, hole: &Hole) -> Result<(), Failure> {
        let (sources, have_all_responded) = self.survey(partition, hole).await;
        let (own, start) = (partition.compaction(), hole.segment_start());
        let cleaned_end = |source: &Source| own.cleaned_end.max(source.compaction.cleaned_end);
        let select = |is_selected: &dyn Fn(&Source) -> bool| -> Vec<Source> {
            sources.iter().copied().filter(|source| is_selected(source)).collect()
        };
        let uncleaned = select(&|source| start >= cleaned_end(source));
        let with_tombstones = select(&|source| {
            start >= own.tombstones_removed_before.max(source.compaction.tombstones_removed_before)
        });
        let mut attempts = vec![(uncleaned.clone(), Offset(0))];
        let cleaned = sources.iter().filter(|source| start < cleaned_end(source));
        attempts.extend(cleaned.map(|source| (vec![*source], cleaned_end(source))));
        if with_tombstones.len() > uncleaned.len() {
            attempts.push((with_tombstones.clone(), Offset(0)));
        }
        let mut failure = if have_all_responded {
            Failure::NoCopy(hole.offsets.clone())
        } else {
            Failure::Transient
        };
        for (sources, cleaned_end) in attempts {
            if !hole.offsets.is_empty() && !sources.iter().any(|source| source.has_start) {
                continue;
            }
            match self.attempt(partition, hole, &sources, cleaned_end, Discard::Nothing).await {
                Ok(()) => {
                    let from: Vec<_> = sources
                        .iter()
                        .filter_map(|source| match source.peer {
                            Peer::Replica(broker) => Some(broker.0),
                            Peer::Bucket => None,
                        })
                        .collect();
                    info!(partition = %partition.name(), from = %hole.offsets.start, to = %hole.offsets.end, replicas = ?from, "repaired the log");
                    self.metrics.repairs.increment();
                    return Ok(());
                }
                Err(Failure::Transient) => failure = Failure::Transient,
                Err(no_copy) if failure != Failure::Transient && cleaned_end == Offset(0) => {
                    failure = no_copy
                }
                Err(Failure::NoCopy(_)) => {}
            }
        }
        let is_no_damage = !hole.is_certain
            && failure != Failure::Transient
            && !sources.iter().any(|source| source.is_damaged);
        if !is_no_damage && !partition.is_discarded(&hole.offsets) {
            return Err(failure);
        }
        let is_start =
            hole.is_before_first_segment() && with_tombstones.iter().all(|source| !source.has_part);
        if !(is_start && partition.discard_start(hole.offsets.end)) {
            let discard = Discard::Allowed(is_no_damage.then_some(hole));
            self.attempt(partition, hole, &with_tombstones, Offset(0), discard).await?;
        }
        warn!(
            partition = %partition.name(),
            from = %hole.offsets.start,
            to = %hole.offsets.end,
            "continuing without the offsets that no replica has"
        );
        Ok(())
    }

    /// The peers that respond, from the leader over the ISR to the bucket, and whether all of them do.
    async fn survey(&self, partition: &Partition, hole: &Hole) -> (Vec<Source>, bool) {
        let (image, (topic_id, index)) = (self.cluster.metadata.owned_image(), partition.key());
        let Some(state) = image.topics().partition(topic_id, index) else {
            return (Vec::new(), false);
        };
        let mut peers: Vec<_> =
            state.replicas.iter().copied().filter(|id| *id != self.cluster.node_id).collect();
        peers.sort_by_key(|id| (state.leader != Some(*id), !state.isr.contains(id)));
        let bucket = partition.is_tiered().then_some(Peer::Bucket);
        let peers: Vec<_> = peers.into_iter().map(Peer::Replica).chain(bucket).collect();
        let start = hole.offsets.start;
        let responses =
            join_all(peers.iter().map(|peer| self.read(partition, *peer, start..start))).await;
        let have_all_responded = responses.iter().all(Option::is_some);
        let sources = peers.into_iter().zip(responses).filter_map(|(peer, response)| {
            let response = response?;
            Some(Source {
                peer,
                compaction: compaction_of(&response),
                has_start: response.readable_from == start,
                has_part: hole.offsets.contains(&response.readable_from),
                is_damaged: is_damaged(&response),
            })
        });
        (sources.collect(), have_all_responded)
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
        let begun = partition.begin_repair(hole, cleaned_end, self.clock.now()).await;
        sometimes!("a repair starts");
        sometimes!("a repair rewrites a compacted range", cleaned_end > Offset(0));
        let mut repair = begun.ok_or(Failure::Transient)?;
        loop {
            let (stepped, step) =
                partition.repair_step(repair, Repair::step).await.ok_or(Failure::Transient)?;
            repair = match step {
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
            let Some(response) = response.filter(|it| it.tombstones_removed_before == removed)
            else {
                failure = Failure::Transient;
                continue;
            };
            had_records |= is_damaged(&response);
            if response.readable_from > offsets.start {
                readable_from = readable_from.min(response.readable_from);
            }
            sometimes!("a repair fetches batches");
            sometimes!("a repair reads from the bucket", source.peer == Peer::Bucket);
            let supply = move |it: &mut Repair| {
                it.supply(&response.records, response.next_offset, response.next_epoch)
            };
            let (supplied, is_accepted) =
                partition.repair_step(repair, supply).await.ok_or(Failure::Transient)?;
            repair = supplied;
            if is_accepted {
                return Ok(repair);
            }
        }
        let is_allowed = match discard {
            Discard::Nothing => false,
            Discard::Allowed(hole) => {
                partition.is_discarded(&offsets)
                    || hole.is_some_and(|hole| {
                        hole.offsets.end == offsets.end
                            && failure != Failure::Transient
                            && !had_records
                    })
            }
        };
        if is_allowed {
            repair.skip_to(readable_from);
            return Ok(repair);
        }
        let abort = |repair: &mut Repair| {
            repair.abort();
            Ok(())
        };
        partition.repair_step(repair, abort).await;
        Err(failure)
    }

    /// `None` if the replica may respond later. One whose build lacks the API has nothing to supply.
    async fn read(
        &self,
        partition: &Partition,
        peer: Peer,
        offsets: Range<Offset>,
    ) -> Option<ReadReplicaResponse> {
        if rarely!("a read for a repair times out") {
            return None;
        }
        let Peer::Replica(broker) = peer else {
            let read = partition.read_bucket_for_repair(&self.cluster.cluster_id, offsets);
            return timeout(READ_TIMEOUT, Box::pin(read)).await.ok()?;
        };
        let (topic_id, partition_index) = partition.key();
        let request = ReadReplicaRequest {
            topic_id,
            partition_index,
            start_offset: offsets.start,
            end_offset: offsets.end,
        };
        match timeout(READ_TIMEOUT, self.channel.call(broker, &request)).await.ok()? {
            Ok(response) => {
                (response.error_code.is_none() || is_damaged(&response)).then_some(response)
            }
            Err(BrokerChannelError::Connection(client::Error::UnsupportedVersion { .. })) => {
                Some(ReadReplicaResponse::default())
            }
            Err(_) => None,
        }
    }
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
