//! The rules for a transaction that is open in a log that comes back from the trash.
//!
//! A transaction knows its partitions by name, and a deleted topic takes no marker. So its coordinator
//! has the controller record the outcome, and the leader of the restored log writes the marker.

use protocol::{ProducerEpoch, Timestamp};

/// The part of a marker that ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The producer's epoch from the marker on.
    pub producer_epoch: ProducerEpoch,
    /// False = abort.
    pub committed: bool,
    /// Whether it is the transaction's true outcome.
    pub is_known: bool,
}

impl Ending {
    /// The ending of a transaction that is over, and whose outcome is unknown.
    #[must_use]
    pub fn unknown(open_epoch: ProducerEpoch) -> Self {
        Self { producer_epoch: open_epoch, committed: false, is_known: false }
    }

    /// The effect of this recorded ending on a transaction that is open in `open_epoch`. A
    /// transaction's own marker has its epoch, or the next one.
    #[must_use]
    pub fn for_transaction_in(self, open_epoch: ProducerEpoch) -> Option<Self> {
        match i32::from(self.producer_epoch.0) - i32::from(open_epoch.0) {
            // An earlier transaction's marker says nothing about this one.
            ..0 => None,
            0 | 1 => Some(self),
            // A later one's shows only that this one is over.
            2.. => Some(Self::unknown(open_epoch)),
        }
    }
}

/// Tells from the coordinators' responses when a transaction without a recorded outcome is over. A
/// busy producer always has a running transaction, but only the first one seen can be the one that is
/// open in the log.
#[derive(Clone, Copy, Debug, Default)]
pub struct RunningTransaction {
    started_at: Option<Timestamp>,
}

impl RunningTransaction {
    /// Takes the start time of the producer's running transaction, or `None` if no coordinator has
    /// one. Returns whether the open transaction is over.
    pub fn is_over(&mut self, running_since: Option<Timestamp>) -> bool {
        running_since.is_none_or(|since| *self.started_at.get_or_insert(since) != since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_transactions_own_marker_commits_it() {
        let open = ProducerEpoch(5);
        let commit = |epoch| Ending {
            producer_epoch: ProducerEpoch(epoch),
            committed: true,
            is_known: true,
        };

        assert_eq!(commit(4).for_transaction_in(open), None);
        assert_eq!(commit(5).for_transaction_in(open), Some(commit(5)));
        assert_eq!(commit(6).for_transaction_in(open), Some(commit(6)));
        assert_eq!(commit(7).for_transaction_in(open), Some(Ending::unknown(open)));
    }

    #[test]
    fn transaction_is_over_once_its_producer_runs_none_or_another() {
        assert!(RunningTransaction::default().is_over(None));

        let mut transaction = RunningTransaction::default();
        assert!(!transaction.is_over(Some(Timestamp(10))));
        assert!(!transaction.is_over(Some(Timestamp(10))));
        assert!(transaction.is_over(Some(Timestamp(20))));
    }
}
