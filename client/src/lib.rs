#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

pub mod admin;
pub mod assignor;
pub mod backoff;
mod by_topic;
pub mod cluster;
pub mod connection;
pub mod consumer;
mod coordinator;
mod deadline;
pub mod endpoint;
pub mod env;
pub mod error;
pub mod frame;
pub mod group;
pub mod metadata_cache;
pub mod net;
pub mod offsets;
pub mod partitioner;
pub mod producer;
pub mod security;
pub mod serialization;
pub mod share;
pub mod warnings;

#[cfg(test)]
mod fake;

pub use admin::{Admin, ConfigResource, NewTopic};
pub use cluster::{Cluster, ClusterOptions, Env};
pub use connection::{Connection, ConnectionOptions, ResponseFuture};
pub use consumer::{
    Consumer, ConsumerOptions, ConsumerRecord, OffsetReset, PositionReset, ResetCause,
};
pub use endpoint::Endpoint;
pub use error::{Disconnect, Error};
pub use group::{
    GroupConsumer, GroupMetadata, GroupOptions, GroupProtocol, ListenerFuture, OffsetAndMetadata,
    Offsets, Rebalance, RebalanceListener,
};
pub use offsets::{Isolation, OffsetSpec};
pub use producer::{
    Acks, Delivery, Producer, ProducerOptions, ProducerRecord, TransactionError,
    TransactionOptions, TransactionalProducer,
};
pub use protocol;
pub use security::{ClientCredentials, Sasl, Scram, Security, SecurityError, Tls};
pub use serialization::{Deserialize, Json, Nullable, Raw, Serialize, Text};
pub use share::{
    Acknowledgement, AcknowledgementOutcome, AcknowledgementResult, AcquireMode, ShareConsumer,
    ShareConsumerOptions, ShareRecord,
};
