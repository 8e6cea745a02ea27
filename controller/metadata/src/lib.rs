#![doc = include_str!("../README.md")]

pub mod acl;
pub mod auto_upgrade;
pub mod balance;
pub mod can_stop;
pub mod config;
mod cordon;
mod damage_event;
mod dead_letters;
mod decide;
mod delta;
mod disk_usage;
mod election;
mod event;
mod feature;
pub mod generation;
pub mod health;
mod history;
mod image;
mod isr_rejoin;
mod leader_change;
mod life;
pub mod log_comparison;
mod loss_notice;
mod mirror_event;
pub mod near_miss;
pub mod placement;
pub mod quota;
mod reassignment;
mod reassignment_event;
pub mod record;
mod redaction;
pub mod rehearsal;
pub mod replication;
mod shared_map;
mod summary;
mod topic_name;
mod trash_event;
mod version;

#[cfg(test)]
mod properties;
#[cfg(test)]
mod test_cluster;

pub use cordon::{CORDONED_LOG_DIRS, Cordon};
pub use damage_event::DamageEvent;
pub use dead_letters::{DEAD_LETTER_SOURCE, dead_letter_retention_ms};
pub use decide::{
    ACLS_MAX, ACLS_PER_REQUEST_MAX, DAMAGED_RANGES_MAX, DamagedLog, DecideContext, Decision,
    DeriveScramKeys, ELECTION_KEYS, ELECTIONS_PER_ROUND_MAX, EXPIRED_TOKENS_PER_ROUND_MAX,
    EarlyFencing, ExpiredTrash, FeatureUpdate, FoundController, FullLogDirs, MirrorAclPlan,
    MissedPartition, NewToken, Purge, REGISTRY_FEATURE, Refusal, SCHEMAS_TOPIC, ScramKeys,
    Settings, TokenChange, TokenLifetimes, UpgradeType, scram_credential_record,
};
pub use delta::{Change, Delta, PartitionDelta, TopicDelta};
pub use disk_usage::DiskUsage;
pub use event::Event;
pub use feature::Feature;
pub use history::HistoryPosition;
pub use image::{
    BrokerRegistration, Brokers, ClusterImage, ConfigResource, Configs, DeletedTopic,
    DeletedTopics, Features, Mirrors, Partition, PartitionCounts, RemoteLogs, ResourceType,
    Restorations, ScramLogin, Topic, TopicState, Topics,
};
pub use isr_rejoin::IsrRejoin;
pub use leader_change::{ElectionKind, LeaderChange};
pub use mirror_event::MirrorEvent;
pub use reassignment_event::{ReassignmentEvent, ReassignmentStage};
pub use record::{LeaderRecoveryState, MetadataRecord, RecordBatch};
pub use summary::PartitionSummary;
pub use topic_name::{InvalidTopicName, TOPIC_NAME_LENGTH_MAX, validate_topic_name};
pub use trash_event::TrashEvent;
pub use version::{AUTO_UPGRADE_KEY, MetadataVersion};
