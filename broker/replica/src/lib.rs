#![doc = include_str!("../README.md")]

mod acks;
mod alter_partition;
mod append;
mod leader;
mod marker;
mod producer_state;
mod read_bounds;
mod replica;
mod verification;

pub use acks::Acks;
pub use alter_partition::CommittedIsr;
pub use append::{Append, AppendOrigin, ProduceWait};
pub use leader::{ActiveBrokers, IsrProposal, IsrRejection, Leader};
pub use marker::TransactionMarker;
pub use producer_state::{
    ActiveProducer, BatchSequence, CompletedTransaction, NUM_BATCHES_TO_RETAIN, ProducerStates,
    SequenceCheck,
};
pub use read_bounds::{ReadBounds, ReadUpTo};
pub use replica::{
    Advance, Appended, Assigned, Assignment, FetchPosition, LogOffsets, Replica, ReplicaConfig,
    Role, Transition, Truncation, truncation_offset,
};
pub use verification::VerificationGuard;
