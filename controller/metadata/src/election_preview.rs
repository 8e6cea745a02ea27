//! Predicts the winner of an unclean election in which the controller compares no logs.

use protocol::BrokerId;

use crate::{Partition, election::Election};

impl Partition {
    /// The replica that an unclean ElectLeaders request would elect, among those that `may_lead`.
    #[must_use]
    pub fn unclean_election_winner(&self, may_lead: &dyn Fn(BrokerId) -> bool) -> Option<BrokerId> {
        // The minimum ISR size affects only the resulting ELR, not the leader.
        let election = Election {
            partition: self,
            min_insync_replicas: 1,
            unclean: true,
            compares_logs: false,
            may_lead,
        };
        election.elect_leader(self.isr.clone(), None).leader
    }
}
