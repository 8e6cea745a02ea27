//! The lookups of ListOffsets and OffsetForLeaderEpoch that read no record, in both tiers.

use std::sync::Arc;

use protocol::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use storage::{EpochEnd, LeaderEpochCache};
use tiering::Manifest;

use super::Replica;
use crate::{FetchIsolation, Tier};

/// The offset that a ListOffsets request looks up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    Latest,
    Earliest,
    MaxTimestamp,
    /// The first record at or after this timestamp.
    Time(Timestamp),
    /// The first offset that the leader has on its disk.
    EarliestLocal,
    /// The last offset in the bucket.
    LatestTiered,
    /// The first offset that is not in the bucket yet.
    EarliestPendingUpload,
}

impl OffsetSpec {
    /// Decodes the timestamp field of a ListOffsets request. Its special values depend on the
    /// version.
    pub fn from_request(timestamp: Timestamp, version: i16) -> Result<Self, ErrorCode> {
        match (timestamp.0, version) {
            (-1, _) => Ok(Self::Latest),
            (-2, _) => Ok(Self::Earliest),
            (-3, 7..) => Ok(Self::MaxTimestamp),
            (-4, 8..) => Ok(Self::EarliestLocal),
            (-5, 9..) => Ok(Self::LatestTiered),
            (-6, 11..) => Ok(Self::EarliestPendingUpload),
            (0.., _) => Ok(Self::Time(timestamp)),
            _ => Err(ErrorCode::UnsupportedVersion),
        }
    }
}

/// The result of a ListOffsets lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampAndOffset {
    pub timestamp: Timestamp,
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
}

impl Replica {
    /// Whether a new leader's high watermark may be below an offset that the previous leader
    /// returned (KIP-207).
    pub fn is_high_watermark_behind(&self) -> bool {
        self.leader().is_ok_and(|leader| self.high_watermark < leader.epoch_start_offset())
    }

    /// An end of the log, or the boundary between its tiers (KIP-405, KIP-1005, KIP-1023). `None`
    /// for a timestamp.
    ///
    /// # Errors
    /// OFFSET_NOT_AVAILABLE while the high watermark is behind, or the manifest is being loaded.
    pub fn boundary(
        &self,
        spec: OffsetSpec,
        isolation: FetchIsolation,
        epochs: &LeaderEpochCache,
    ) -> Result<Option<TimestampAndOffset>, ErrorCode> {
        // Only the leader knows the remote log. A follower reports its local log.
        let tier = self.tier().filter(|_| self.leader().is_ok());
        let manifest = tier.and_then(Tier::manifest);
        let local_start = self.log.log_start_offset.max(self.log_start_offset());

        let offset = match (spec, manifest) {
            (OffsetSpec::Time(_) | OffsetSpec::MaxTimestamp, _) => return Ok(None),

            // A consumer must not see the latest offset go backwards after an election (KIP-207).
            (OffsetSpec::Latest, _)
                if isolation != FetchIsolation::LogEnd && self.is_high_watermark_behind() =>
            {
                return Err(ErrorCode::OffsetNotAvailable);
            }
            (OffsetSpec::Latest, _) => self.read_bounds(isolation).up_to,

            (OffsetSpec::Earliest, _) if tier.is_some() => {
                // The partition's log start offset may be too low until the manifest is loaded.
                self.remote_part(ErrorCode::OffsetNotAvailable)?;
                self.log_start_offset()
            }
            (OffsetSpec::Earliest | OffsetSpec::EarliestLocal, _) => local_start,

            // The remaining lookups refer to the end of the remote log.
            (_, None) if tier.is_some() => return Err(ErrorCode::OffsetNotAvailable),
            (_, None) => return Ok(None),
            (_, Some(manifest)) if manifest.segments.is_empty() => return Ok(None),
            (OffsetSpec::LatestTiered, Some(manifest)) => manifest.end_offset.plus(-1),
            (OffsetSpec::EarliestPendingUpload, Some(manifest)) => manifest.end_offset,
        };

        let epoch = match spec {
            OffsetSpec::Latest => None,
            _ if offset < local_start => {
                manifest.and_then(|manifest| manifest.epoch_for_offset(offset))
            }
            _ => epochs.epoch_for_offset(offset),
        };
        let leader_epoch = epoch.unwrap_or(self.leader_epoch);
        Ok(Some(TimestampAndOffset { timestamp: Timestamp(-1), offset, leader_epoch }))
    }

    /// The manifest, if the partition has records below its local log.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER on a follower; `unloaded` until the leader has loaded the manifest.
    pub fn remote_part(&self, unloaded: ErrorCode) -> Result<Option<&Arc<Manifest>>, ErrorCode> {
        if self.log_start_offset() >= self.log.log_start_offset {
            return Ok(None);
        }

        self.leader()?;
        self.tier().and_then(Tier::manifest).map(Some).ok_or(unloaded)
    }

    /// The end offset of a leader epoch, or [`EpochEnd::UNDEFINED`] if the local log cannot
    /// determine it. The current epoch ends at the log end offset, even if it has no records.
    pub fn epoch_end_offset(&self, epoch: LeaderEpoch, epochs: &LeaderEpochCache) -> EpochEnd {
        let end_offset = self.log.log_end_offset;
        if epoch == self.leader_epoch {
            return EpochEnd { epoch, end_offset };
        }

        let is_past_epoch = (LeaderEpoch(0)..self.leader_epoch).contains(&epoch);
        match epochs.end_offset_for(epoch, end_offset) {
            Some(found) => found,
            // A mirror's cache lacks the current epoch until that has a record. The current epoch
            // then starts at the log end offset.
            None if self.mirror.is_some() && is_past_epoch => {
                let epoch = epochs.latest().map_or(epoch, |latest| latest.epoch);
                EpochEnd { epoch, end_offset }
            }
            None => EpochEnd::UNDEFINED,
        }
    }

    /// Like [`Replica::epoch_end_offset`], with the epochs of the remote log.
    ///
    /// # Errors
    /// REPLICA_NOT_AVAILABLE while the manifest is being loaded.
    pub fn epoch_end_offset_for_client(
        &self,
        epoch: LeaderEpoch,
        epochs: &LeaderEpochCache,
    ) -> Result<EpochEnd, ErrorCode> {
        let local = self.epoch_end_offset(epoch, epochs);

        // The remote log matters only for an epoch that ended before the local log starts.
        let local_start = self.log.log_start_offset;
        let is_older =
            epoch >= LeaderEpoch(0) && epochs.epoch_for_offset(local_start) > Some(epoch);
        let Some(tier) = self.tier().filter(|_| is_older) else { return Ok(local) };

        match self.remote_part(ErrorCode::ReplicaNotAvailable) {
            Ok(Some(manifest)) => Ok(manifest.epoch_end_offset(epoch, local_start)),
            Ok(None) => Ok(local),
            // A consumer at the tail must make progress while the object store is down. The local
            // start is an upper bound of the epoch's end.
            Err(_) if tier.problem().is_some() => Ok(local),
            Err(error) => Err(error),
        }
    }
}
