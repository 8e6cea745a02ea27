//! The rules of disaster recovery, which continues a cluster from metadata that may be stale.
//!
//! Nothing in a recovered image is trusted to describe the logs. `advance` moves every counter past
//! the lost history, and leaves every partition without a leader and an ISR. The brokers then
//! report their logs, `reports` elects the replicas that `log_choice` selects, and `actions` has the
//! operator's decisions about the rest. `remote_logs` tiers the topics again that the bucket has.
//! `takeover` decides when nodes leave the former generation, and `drill` detaches an image from its cluster.

pub(crate) mod actions;
pub(crate) mod advance;
mod drill;
pub(crate) mod log_choice;
mod remote_logs;
pub(crate) mod reports;
mod takeover;

use protocol::{ErrorCode, TopicName};

pub use self::{
    actions::{KeptTopic, RecoveryAction, WaitingPartition},
    advance::{AdvanceError, BROKER_EPOCH_MARGIN, EPOCH_MARGIN, NewGeneration, PRODUCER_ID_MARGIN},
    log_choice::{LogPosition, LogRank},
    remote_logs::FoundRemoteLog,
    reports::{LogReports, ReportedLog},
    takeover::{ControllerState, JoinedBroker, OfferVerdict, Rivals, judge_offer},
};
use crate::{ClusterImage, Partition, Refusal, record::QuorumGeneration};

impl ClusterImage {
    /// The history that this image belongs to.
    #[must_use]
    pub fn generation(&self) -> QuorumGeneration {
        self.recovery().generation
    }

    /// Whether a partition has had no leader since a recovery. Only the brokers' log reports elect
    /// one. Any other partition without a leader has an ELR or a last known leader.
    #[must_use]
    pub fn awaits_log_reports(&self, partition: &Partition) -> bool {
        let Partition { leader, isr, elr, last_known_elr, .. } = partition;
        self.generation().is_recovered()
            && leader.is_none()
            && [isr, elr, last_known_elr].iter().all(|members| members.is_empty())
    }

    /// Refuses new partitions under a name that may belong to logs which this image does not know.
    pub(crate) fn check_no_kept_logs(&self, name: &TopicName) -> Result<(), Refusal> {
        let recovery = self.recovery();
        let message = if recovery.is_collecting {
            "The quorum was recovered, and not all brokers have reported their logs yet. See \
             `ottla cluster recovery`."
                .to_owned()
        } else if recovery.reserved_names.contains(name) {
            format!(
                "Brokers have kept logs of a topic '{name}' that the recovered metadata lacks. \
                 Adopt or discard them with `ottla cluster recovery`."
            )
        } else {
            return Ok(());
        };
        Err(Refusal::new(ErrorCode::PolicyViolation, message))
    }
}

#[cfg(test)]
mod tests;
