//! The transaction coordinator's state machine (KIP-98, KIP-360, KIP-890). The entry point is
//! [`Transactions`].

mod config;
mod decide;
mod describe;
mod effects;
mod entry;
mod hold;
mod metadata;
mod record;
mod request;
mod restored;
mod stored;
#[cfg(test)]
mod tests;
mod timeout;
mod transactions;

pub use config::TransactionConfig;
pub use describe::TransactionFilter;
pub use effects::{Effects, Markers, Outcome, Write};
pub use hold::{HoldRefusal, HoldSchedule};
pub use metadata::{ProducerIdAndEpoch, TransactionMetadata, TransactionState};
pub use record::TransactionRecord;
pub use request::{ConnectionId, Request, Response};
pub use restored::{Ending, RunningTransaction};
pub use stored::StoredTransactions;
pub use transactions::{OpenCounts, Transactions};
