#![doc = include_str!("../README.md")]

mod assignment_interval;
mod classic_group;
mod committed_offsets;
mod config;
mod consumer_group;
mod counts;
mod effects;
mod events;
mod group;
mod groups;
mod member_table;
mod membership;
mod now;
mod offset_expiry;
mod offset_record;
mod pattern;
mod pending_offsets;
#[cfg(test)]
mod scenario;
pub mod share;
mod share_group;
mod streams_group;
mod subscriptions;
mod topics;
pub mod transaction;

pub use classic_group::ClientContext;
pub use committed_offsets::{CommittedOffsets, OffsetsPage};
pub use config::{GroupConfig, GroupConfigs, ShareGroupConfig, StreamsGroupConfig};
pub use consumer_group::{Assignor, MigrationPolicy};
pub use effects::{AddressedResponse, Effects, RequestId, Response, Write};
pub use events::{Cause, GroupEvent};
pub use groups::{
    CopyConflict, Groups, ShareStateChanges, ShareStateStep, SourceOffset, coordinator_error,
};
pub use now::Now;
pub use offset_expiry::TopicRetention;
pub use offset_record::{OffsetRecord, parked_topic_id};
pub use pending_offsets::{PendingOffsets, ResolvedOffset};
pub use share_group::StateChange;
pub use streams_group::{StreamsHeartbeat, TOPIC_CREATION_TIME_MAX, topology_topics};
pub use topics::{Topic, TopicAccess, Topics};
