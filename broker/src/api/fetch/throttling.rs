//! The leader's side of the replication throttles. A partition that its throttle does not admit
//! returns its offsets without records, and the other partitions of the fetch are served as usual.

use std::{sync::Arc, time::Duration};

use protocol::{BrokerId, ErrorCode};
use replica_manager::{
    fetch_session::FetchPartition,
    partition::{Follower, Partition, ReadSpec},
    throttle::{PartitionPolicy, Policies, Side, ThrottleKind, ThrottlePermit, Throttles},
};

use super::{Fetch, partition_read::PartitionResult};

/// How a throttle treated the read of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Throttling {
    None,
    /// The follower is in sync, so its records were not limited.
    InSync(ThrottleKind),
    Admitted(ThrottleKind),
    /// The records are not available to this fetch yet, because of a throttle or a download.
    HeldBack,
}

/// The throttles of one pass over the partitions of a fetch. Each is asked at most once.
pub(super) struct PassThrottles<'a> {
    throttles: &'a Throttles,
    /// `None` for a consumer.
    policies: Option<Arc<Policies>>,
    /// The bytes left of each kind of throttle that was asked.
    bytes_left: [Option<usize>; 2],
    permits: Vec<ThrottlePermit<'a>>,
    /// When a throttle that refused should be asked again.
    pub(super) retry_after: Option<Duration>,
}

impl<'a> PassThrottles<'a> {
    pub(super) fn new(throttles: &'a Throttles, follower: Option<Follower>) -> Self {
        let policies = follower.map(|_| throttles.policies());
        Self { throttles, policies, bytes_left: [None; 2], permits: Vec::new(), retry_after: None }
    }

    /// Charges the records that the response carries for a partition.
    pub(super) fn charge(&self, throttling: Throttling, bytes: usize) {
        if let Throttling::InSync(kind) | Throttling::Admitted(kind) = throttling {
            let is_in_sync = throttling == Throttling::InSync(kind);
            self.throttles.get(Side::Leader, kind).charge(bytes, is_in_sync);
        }
    }

    fn policy(&self, partition: &Partition) -> Option<&PartitionPolicy> {
        let (topic, index) = partition.key();
        self.policies.as_ref()?.get(&topic)?.get(&index)
    }

    fn bytes_left(&mut self, kind: ThrottleKind, follower: BrokerId) -> &mut usize {
        let throttle = self.throttles.get(Side::Leader, kind);
        let Self { bytes_left, permits, retry_after, .. } = self;
        bytes_left[kind as usize].get_or_insert_with(|| match throttle.admit(follower) {
            Ok(permit) => {
                let bytes_max = permit.bytes_max();
                permits.push(permit);
                bytes_max
            }
            Err(pause) => {
                *retry_after = Some(retry_after.map_or(pause, |other| other.min(pause)));
                0
            }
        })
    }
}

impl<'a> Fetch<'a> {
    /// Reads a partition for a follower, within its throttle if it has one.
    pub(super) async fn read_for_follower(
        &self,
        partition: &Arc<Partition>,
        spec: ReadSpec,
        requested: &FetchPartition,
        Follower { broker: follower, .. }: Follower,
        pass: &mut PassThrottles<'a>,
    ) -> Result<PartitionResult, ErrorCode> {
        let Some(policy) = pass.policy(partition) else {
            return self.read_bytes(partition, &spec, requested).await;
        };
        let kind = pass.throttles.kind_for(policy, Side::Leader, follower);
        let is_adding = policy.is_adding(follower);
        let mut result = match kind {
            // A probe of the follower's own throttle, which needs only `produced_bytes`.
            _ if is_adding && self.limits.bytes_max == 0 => {
                self.read_bytes(partition, &spec.without_records(), requested).await?
            }
            // Boxed, to keep the future of an unthrottled fetch small.
            Some(kind) => {
                Box::pin(self.read_throttled(partition, spec, requested, follower, kind, pass))
                    .await?
            }
            None => self.read_bytes(partition, &spec, requested).await?,
        };
        if is_adding {
            result.data.produced_bytes =
                i64::try_from(partition.traffic().bytes_in.get()).unwrap_or(-1);
        }
        Ok(result)
    }

    async fn read_throttled(
        &self,
        partition: &Arc<Partition>,
        mut spec: ReadSpec,
        requested: &FetchPartition,
        follower: BrokerId,
        kind: ThrottleKind,
        pass: &mut PassThrottles<'a>,
    ) -> Result<PartitionResult, ErrorCode> {
        let mut throttling = Throttling::InSync(kind);
        if partition.is_follower_in_isr(follower) {
            let result = self.read_bytes(partition, &spec, requested).await?;
            return Ok(PartitionResult { throttling, ..result });
        }
        // Record the fetch offset first: it may be the one that brings the follower in sync.
        let offsets = self.read_bytes(partition, &spec.without_records(), requested).await?;
        if offsets.redirects() {
            return Ok(offsets);
        }
        spec.follower = None;
        if !partition.is_follower_in_sync(follower) {
            if kind == ThrottleKind::Reassignment {
                let produced_total = partition.traffic().bytes_in.get();
                pass.throttles.credit_follower(partition.key(), follower, produced_total);
            }
            match *pass.bytes_left(kind, follower) {
                0 => return Ok(PartitionResult { throttling: Throttling::HeldBack, ..offsets }),
                left => spec.bytes_max = spec.bytes_max.min(left),
            }
            throttling = Throttling::Admitted(kind);
        }
        let result = self.read_bytes(partition, &spec, requested).await?;
        if throttling == Throttling::Admitted(kind) {
            let (left, bytes) = (pass.bytes_left(kind, follower), result.batches.size_in_bytes());
            // Once a batch has not fitted, reading the other partitions would rarely return any.
            let is_exhausted = spec.bytes_max == *left && result.has_unread_records(requested);
            *left = if is_exhausted { 0 } else { left.saturating_sub(bytes) };
        }
        Ok(PartitionResult { throttling, ..result })
    }
}
