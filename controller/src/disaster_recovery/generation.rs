//! The APIs of quorum generations, all Ottla-specific. A disaster recovery starts a new generation,
//! and nodes of different generations do not work together.

pub(crate) mod guard;

pub use self::{exchange::*, manage::*, report::*};

/// QuorumGeneration: the first request on a broker's connection to a controller. Controllers also
/// send it, to find out whether they were superseded.
mod exchange {
    use metadata::{generation::JoinedBroker, record::QuorumGeneration};
    use protocol::ErrorCode;

    use crate::VoterKey;

    protocol::api! {
        key QuorumGeneration, versions 0..=0, flexible 0..;

        /// Announces the sender's generation. A controller of an older one then checks whether its
        /// brokers have joined it.
        request QuorumGenerationRequest {
            cluster_id: String { 0.. },
            /// Always 0.
            unused: QuorumGeneration { 0.. },
            /// The sender's generation.
            announced: QuorumGeneration { 0.., tag 0 },
            /// The brokers that have joined it: those of a controller, or a broker itself.
            joined: Vec<JoinedBroker> { 0.., tag 1 },
        }

        /// The generation of the controller's log, or the one that the broker has accepted.
        response QuorumGenerationResponse {
            error_code: ErrorCode { 0.. },
            /// Generation 0 also for a controller without a log.
            generation: QuorumGeneration { 0.. },
            /// The responder's cluster id, also with an error; empty if not provided.
            cluster_id: String { 0.., tag 0 },
            /// The initial voters, which identify the controller's quorum; empty if it has no log.
            initial_voters: Vec<VoterKey> { 0.., tag 1 },
            /// As in the request, if the responder's generation is the newer one.
            joined: Vec<JoinedBroker> { 0.., tag 2 },
        }
    }
}

/// ReportLogs: a broker reports its damaged logs, and those that an election or a recovery compares.
mod report {
    use metadata::{
        DamagedLog,
        generation::{FoundRemoteLog, ReportedLog},
    };
    use protocol::{BrokerEpoch, BrokerId, ErrorCode};

    protocol::api! {
        key ReportLogs, versions 0..=0, flexible 0..;

        /// Replaces the broker's previous report.
        request ReportLogsRequest {
            broker_id: BrokerId { 0.. },
            broker_epoch: BrokerEpoch { 0.. },
            /// The replicas of partitions without a leader, and then the kept logs.
            logs: Vec<ReportedLog> { 0.. },
            /// All damaged replicas of the broker.
            damaged_logs: Vec<DamagedLog> { 0.., tag 0 },
            /// After a disaster recovery: the remote logs in the bucket that the metadata lacks.
            remote_logs: Vec<FoundRemoteLog> { 0.., tag 1 },
        }

        response ReportLogsResponse {
            error_code: ErrorCode { 0.. },
        }
    }
}

/// ManageRecovery: describes the last recovery, after an optional action.
mod manage {
    use metadata::{
        generation::{KeptTopic, RecoveryAction, WaitingPartition},
        record::RecoveryRecord,
    };
    use protocol::{BrokerId, ErrorCode, Uuid};

    /// The most waiting partitions that a response names.
    pub const WAITING_PARTITIONS_MAX: usize = 100;

    protocol::api! {
        key ManageRecovery, versions 0..=0, flexible 0..;

        /// At most one action. Without one, nothing changes.
        request ManageRecoveryRequest {
            lost_brokers: Vec<BrokerId> { 0.. },
            /// The name or id of a topic to adopt.
            adopt: Option<String> { 0.. },
            /// Whether `adopt` deletes an existing topic of that name.
            replace: bool { 0.. },
            /// The name or id of a topic whose kept logs are to be deleted.
            discard: Option<String> { 0.. },
            finish: bool { 0.. },
            /// Whether to take the object store over without finishing.
            take_over: bool { 0.., tag 0 },
            /// For `take_over` and `finish`: the lives that have used the store. The forwarding
            /// broker sets them.
            former_lives: Vec<Uuid> { 0.., tag 1 },
        }

        /// The state after the action.
        response ManageRecoveryResponse {
            error_code: ErrorCode { 0.. },
            error_message: Option<String> { 0.. },
            recovery: RecoveryRecord { 0.. },
            /// The brokers whose log reports are missing.
            awaited_brokers: Vec<BrokerId> { 0.. },
            waiting_partition_count: i32 { 0.. },
            /// The first [`WAITING_PARTITIONS_MAX`] of them.
            waiting_partitions: Vec<WaitingPartition> { 0.. },
            kept_topics: Vec<KeptTopic> { 0.. },
        }
    }

    impl ManageRecoveryRequest {
        /// The actions in the request.
        #[must_use]
        pub fn actions(&self) -> Vec<RecoveryAction> {
            let (lost, replace) = (self.lost_brokers.clone(), self.replace);
            let actions = [
                (!lost.is_empty()).then_some(RecoveryAction::GiveUpOn(lost)),
                self.adopt.clone().map(|topic| RecoveryAction::Adopt { topic, replace }),
                self.discard.clone().map(RecoveryAction::Discard),
                self.take_over.then_some(RecoveryAction::TakeOver),
                self.finish.then_some(RecoveryAction::Finish),
            ];
            actions.into_iter().flatten().collect()
        }
    }
}
