#![doc = include_str!("../README.md")]

// The layers, lowest first. Each imports only those before it; `cargo xtask test layers` checks that.
// The layers below these are the crates `base` and `replica_manager`.
mod coordinators;

mod mirroring;
mod share_partitions;

mod admin;
mod api;

mod node;

#[cfg(feature = "cli")]
pub mod cli;

/// A node's configuration, read from Kafka's `server.properties` with Kafka's keys.
pub mod config {
    pub use base::config::{
        Address, AuthorizerSettings, BrokerConfig, ClusterId, ConfigError, ConsoleSettings,
        DelegationTokenSettings, InitialUser, Listener, Loaded, OffsetsTopic, Origin, PeerSettings,
        Quorum, QuotaSettings, QuotaWindow, RecordsAccess, ReplicaSelector, Roles, SaslSettings,
        ScrubConfig, SecurityProtocol, ShareSettings, Sources, TlsSettings, TransactionSettings,
        TransactionsTopic, Voter, broker_key, describe_broker, describe_cluster_default,
    };
}

pub use base::error::Error;
pub use base::remote_storage::object_store;
pub use base::runtime::{Env, build_info, descriptors, observer};
pub use node::recover;
pub use node::{
    DirectoryFormatted, FormatMode, InitialController, InitialControllers, Node, format_node,
};
