//! The APIs of disaster recovery: generations, the operator's actions and backups.

use std::net::IpAddr;

use metadata::{MetadataRecord, Refusal, generation::RecoveryAction, record::QuorumGeneration};
use protocol::{ErrorCode, Timestamp};

use super::Controller;
use crate::{
    VoterKey,
    disaster_recovery::{
        backup::Backup,
        generation::{
            ManageRecoveryRequest, ManageRecoveryResponse, QuorumGenerationRequest,
            WAITING_PARTITIONS_MAX,
        },
    },
};

impl Controller {
    /// Handles QuorumGeneration. If the sender's generation is newer, this controller checks whether its
    /// brokers have joined it.
    ///
    /// # Errors
    /// INCONSISTENT_CLUSTER_ID.
    pub fn exchange_generations(
        &self,
        request: &QuorumGenerationRequest,
        sender: IpAddr,
    ) -> Result<QuorumGeneration, ErrorCode> {
        if *request.cluster_id != *self.cluster_id {
            return Err(ErrorCode::InconsistentClusterId);
        }

        self.generation_guard.hear(&sender, request.announced, &request.joined);
        Ok(self.quorum.generation().unwrap_or_default())
    }

    /// Reports the generation that the broker in this process has accepted. If it is newer than this
    /// controller's, the controller stops.
    pub fn own_broker_accepted(&self, generation: QuorumGeneration) {
        self.generation_guard.yield_to(generation);
    }

    /// The initial voters, which identify this controller's quorum. Empty while it has no log.
    #[must_use]
    pub fn quorum_identity(&self) -> Vec<VoterKey> {
        self.quorum.initial_voters().to_vec()
    }

    /// Checks the generation of a Raft request. A request of another cluster is refused later, with
    /// a warning.
    pub(super) fn check_generation(
        &self,
        cluster_id: &str,
        generation: QuorumGeneration,
    ) -> Result<(), ErrorCode> {
        if *cluster_id != *self.cluster_id || self.generation_guard.admits(generation) {
            return Ok(());
        }

        self.generation_guard.hear(&"the sender of a Raft request", generation, &[]);
        Err(ErrorCode::InconsistentVoterSet)
    }

    /// Handles ManageRecovery.
    ///
    /// # Errors
    /// NOT_CONTROLLER; INVALID_REQUEST for several actions.
    pub async fn manage_recovery(
        &self,
        request: &ManageRecoveryRequest,
    ) -> Result<ManageRecoveryResponse, ErrorCode> {
        let (mut actions, reports) = (request.actions(), self.log_reports.lock().clone());
        let result = match actions.pop() {
            Some(_) if !actions.is_empty() => return Err(ErrorCode::InvalidRequest),
            Some(action) => {
                let (reports, former_lives) = (reports.clone(), request.former_lives.clone());
                self.decide(move |image, context| {
                    let mut decision = image.act_on_recovery(&action, &reports, context);
                    let takes_over =
                        matches!(action, RecoveryAction::TakeOver | RecoveryAction::Finish);
                    if takes_over && decision.response.is_ok() {
                        let life = image.life_succeeding(&former_lives);
                        decision.records.splice(0..0, life.map(MetadataRecord::from));
                    }
                    decision
                })
                .await?
            }
            None => {
                self.quorum.confirm_leadership().await.ok_or(ErrorCode::NotController)?;
                Ok(())
            }
        };

        let (image, mut response) = (self.image(), ManageRecoveryResponse::default());
        if let Err(Refusal { error, message }) = result {
            (response.error_code, response.error_message) = (error, Some(message));
        } else if image.generation().is_recovered() {
            let mut waiting = image.waiting_partitions(&reports);
            response.waiting_partition_count = i32::try_from(waiting.len()).unwrap_or(i32::MAX);
            waiting.truncate(WAITING_PARTITIONS_MAX);
            response.waiting_partitions = waiting;
            response.recovery = image.recovery().clone();
            response.awaited_brokers = image.awaited_brokers(&reports);
            response.kept_topics = image.kept_topics(&reports);
        }
        Ok(response)
    }

    /// The metadata that this controller has applied, whether or not it is active.
    #[must_use]
    pub fn backup(&self, now: Timestamp) -> Backup {
        let applied = self.published.current();
        Backup {
            cluster_id: self.cluster_id.to_string(),
            node_id: self.key.node_id,
            taken_at: now,
            index: applied.index(),
            committed_index: applied.index(),
            last_term: applied.last.map(|last| last.term),
            term: self.quorum.info().term,
            latest_generation: applied.image.generation(),
            image: applied.image.clone(),
        }
    }
}
