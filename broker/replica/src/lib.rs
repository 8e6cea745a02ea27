#![doc = include_str!("../README.md")]

mod acks;
mod alter_partition;
mod append;
pub mod copied_batches;
mod damage;
mod leader;
mod log_view;
mod marker;
mod mirror;
mod producer_state;
mod read_bounds;
mod refused_batches;
mod replica;
mod tier;
mod verification;
mod write_errors;

pub use acks::Acks;
pub use alter_partition::CommittedIsr;
pub use append::{Append, AppendOrigin, ProduceWait};
pub use damage::Damage;
pub use leader::{ActiveBrokers, IsrProposal, IsrRejection, Leader};
pub use log_view::LogView;
pub use marker::TransactionMarker;
pub use mirror::Mirror;
pub use producer_state::{
    ActiveProducer, BatchSequence, CompletedTransaction, NUM_BATCHES_TO_RETAIN, ProducerStates,
    SequenceCheck, forget_transactional,
};
pub use read_bounds::{FetchIsolation, ReadBounds, ServedBy};
pub use refused_batches::{ProducerPartition, RefusedBatches};
pub use replica::{
    Acknowledgement, Advance, Appended, Assigned, Assignment, DropReason, Dropped, Fetch,
    FetchPosition, FetchSender, Follower, Hold, LogOffsets, MirrorLog, OffsetSpec, Operation,
    Phase, Refusal, RemainingReplicas, Replica, ReplicaConfig, Role, RoleChange, Served,
    TimestampAndOffset, Transition, TrashedTail, Truncation, TruncationPlan, truncation_offset,
};
pub use tier::{Term, Tier, TierStatus, TierUpdate};
pub use verification::VerificationGuard;
pub use write_errors::WriteErrors;
