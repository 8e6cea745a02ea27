//! The brokers' reports of an earlier quorum, which prevent a bootstrap.
//!
//! If every voter has lost its disk, only the brokers know that the cluster exists. Each reports
//! the voters that it knows in its metadata polls. A voter does not bootstrap while a broker reports
//! a quorum without it, nor before every broker of `ottla.quorum.bootstrap.brokers` has reported.

use std::collections::BTreeSet;

use protocol::BrokerId;

use super::{Step, join_ids};
use crate::VoterKey;

/// The most brokers that are remembered as members of an earlier quorum. One is enough to prevent
/// the bootstrap.
const REMEMBERED_MAX: usize = 64;

/// The latest report of each broker.
#[derive(Debug)]
pub(crate) struct BrokerReports {
    own: VoterKey,
    /// The configured brokers that have not reported yet.
    awaited: BTreeSet<BrokerId>,
    /// The brokers that know a quorum without this voter.
    of_earlier_quorum: BTreeSet<BrokerId>,
}

impl BrokerReports {
    pub(crate) fn new(own: VoterKey, awaited: BTreeSet<BrokerId>) -> Self {
        Self { own, awaited, of_earlier_quorum: BTreeSet::new() }
    }

    /// Records the voters that a broker knows. A broker that was emptied since reports none.
    pub(crate) fn record(&mut self, broker: BrokerId, voters: &[VoterKey]) {
        if voters.is_empty() || voters.contains(&self.own) {
            self.of_earlier_quorum.remove(&broker);
        } else if self.of_earlier_quorum.len() < REMEMBERED_MAX {
            self.of_earlier_quorum.insert(broker);
        } else {
            // A report that is not remembered does not count as received.
            return;
        }
        self.awaited.remove(&broker);
    }

    /// Replaces a step towards a new quorum, if the reports do not allow one.
    pub(super) fn restrict(&self, step: Step) -> Step {
        match step {
            Step::Wait(_) | Step::Refuse(_) => step,
            _ if !self.of_earlier_quorum.is_empty() => Step::Refuse(format!(
                "broker {} has the data of an earlier quorum of this cluster id, whose \
                 controllers have lost their disks. Restore those disks, or run `ottla recover` on \
                 one controller, which keeps the brokers' data",
                join_ids(self.of_earlier_quorum.iter().copied())
            )),
            _ if !self.awaited.is_empty() => Step::Wait(format!(
                "broker {} to report that it has no data (ottla.quorum.bootstrap.brokers)",
                join_ids(self.awaited.iter().copied())
            )),
            _ => step,
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;

    fn key(directory: u8) -> VoterKey {
        VoterKey { node_id: BrokerId(1), directory_id: Uuid([directory; 16]) }
    }

    fn pin() -> Step {
        Step::PinVoters([key(1)].into())
    }

    #[test]
    fn bootstrap_waits_for_every_configured_broker() {
        let mut reports = BrokerReports::new(key(1), [BrokerId(4), BrokerId(5)].into());
        reports.record(BrokerId(4), &[]);
        assert!(matches!(reports.restrict(pin()), Step::Wait(text) if text.contains("broker 5 ")));
        reports.record(BrokerId(5), &[key(1)]);
        assert_eq!(reports.restrict(pin()), pin());
    }

    #[test]
    fn broker_of_an_earlier_quorum_prevents_the_bootstrap_until_it_is_emptied() {
        let mut reports = BrokerReports::new(key(1), BTreeSet::new());
        reports.record(BrokerId(4), &[key(9)]);
        for step in [pin(), Step::Initialize([key(1)].into())] {
            assert!(matches!(reports.restrict(step), Step::Refuse(_)));
        }
        reports.record(BrokerId(4), &[]);
        assert_eq!(reports.restrict(pin()), pin());
    }
}
