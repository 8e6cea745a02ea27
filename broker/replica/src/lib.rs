#![doc = include_str!("../README.md")]

mod acks;
mod alter_partition;
mod append;
mod leader;
mod producer_state;
mod read_bounds;
mod replica;

pub use acks::Acks;
pub use alter_partition::CommittedIsr;
pub use append::{Append, ProduceWait};
pub use leader::{ActiveBrokers, IsrProposal, IsrRejection, Leader};
pub use producer_state::{
    BatchSequence, CompletedTransaction, NUM_BATCHES_TO_RETAIN, ProducerStates, SequenceCheck,
};
pub use read_bounds::{ReadBounds, ReadUpTo};
pub use replica::{
    Advance, Appended, Assigned, Assignment, FetchPosition, LogOffsets, Replica, ReplicaConfig,
    Role, Transition, Truncation, truncation_offset,
};
