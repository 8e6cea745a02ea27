//! The rule by which an upload of offsets or schemas replaces another: only a state that descends from it may.
//!
//! An internal topic can lose records while the metadata survives, and disks can be rolled back. The keys then still
//! ascend, so each upload says which part of its topic's log it has.

use protocol::{LeaderEpoch, Offset, Stored, Uuid};
use storage::EpochEnd;

use crate::ObjectId;

protocol::wire_struct! {
    /// The writer of an upload, and the state that it has. The uploads of release 0.3.0 have the default.
    #[derive(Eq)]
    Descent {
        /// Zero below `metadata.version` 7.
        life: Uuid { 0.. },
        /// The leader epoch of the last record that the upload reflects; -1 if it is unknown.
        last_epoch: LeaderEpoch { 0.., default LeaderEpoch(-1) },
        /// The offset after that record.
        end_offset: Offset { 0.. },
        /// The uploads of the same directory that stay, because this one contradicts them.
        kept: Vec<ObjectId> { 0.. },
    }
}

/// An object of an [`UploadDirectory`](crate::UploadDirectory).
pub trait Upload: Stored {
    /// Its writer and its state.
    fn descent(&self) -> &Descent;
}

/// The relation of a leader's log to the upload of another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ancestry {
    /// The log has every record that the upload reflects.
    Included,
    /// It lacks some of them.
    Lost,
    /// The upload does not say, so only its content can show a loss.
    Unknown,
}

impl Descent {
    /// Compares the upload with the log of the leader in `leader_epoch`. `found` is that log's end of `last_epoch`.
    #[must_use]
    pub fn ancestry(&self, leader_epoch: LeaderEpoch, found: EpochEnd) -> Ancestry {
        if self.last_epoch.0 < 0 {
            return Ancestry::Unknown;
        }

        // Only a history that was rolled back has records of this leader's epoch from another writer.
        let is_earlier = self.last_epoch < leader_epoch;
        if is_earlier && found.epoch == self.last_epoch && found.end_offset >= self.end_offset {
            Ancestry::Included
        } else {
            Ancestry::Lost
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ancestry of an upload up to offset 10 of epoch 3.
    fn ancestry(leader_epoch: i32, found_epoch: i32, found_end: i64) -> Ancestry {
        let descent =
            Descent { last_epoch: LeaderEpoch(3), end_offset: Offset(10), ..Descent::default() };
        let found = EpochEnd { epoch: LeaderEpoch(found_epoch), end_offset: Offset(found_end) };
        descent.ancestry(LeaderEpoch(leader_epoch), found)
    }

    #[test]
    fn log_includes_an_upload_only_with_all_records_of_its_epoch() {
        assert_eq!(ancestry(4, 3, 10), Ancestry::Included);
        assert_eq!(ancestry(9, 3, 25), Ancestry::Included);
        assert_eq!(ancestry(4, 3, 9), Ancestry::Lost);
        assert_eq!(ancestry(4, 2, 25), Ancestry::Lost);
        assert_eq!(ancestry(4, -1, -1), Ancestry::Lost);
    }

    #[test]
    fn repeated_epoch_does_not_include_an_upload() {
        assert_eq!(ancestry(3, 3, 25), Ancestry::Lost);
    }

    #[test]
    fn released_upload_has_no_known_ancestry() {
        let found = EpochEnd { epoch: LeaderEpoch(-1), end_offset: Offset(-1) };
        assert_eq!(Descent::default().ancestry(LeaderEpoch(4), found), Ancestry::Unknown);
    }
}
