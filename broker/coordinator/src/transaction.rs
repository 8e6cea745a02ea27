//! The transaction coordinator's state machine (KIP-98, KIP-360, KIP-890).

mod config;

pub use config::TransactionConfig;
