//! A controller publishes uncommitted metadata.
//!
//! A controller elects a partition leader and publishes the record before a majority has it. The
//! controller dies, the record is lost, and its successor elects another leader with the same
//! leader epoch. Two brokers append in one epoch, and their divergence cannot be detected.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{ACKED_CHANGE_DURABLE, METADATA_LINEARIZABLE, ONE_LEADER_PER_EPOCH, PUBLISHED_PREFIX, REPLICATION_QUORUM_SUPERSET};

pub(super) const BUG: Definition = Definition {
    bug: Bug::PublishUncommittedMetadata,
    title: "A controller publishes uncommitted metadata",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[ACKED_CHANGE_DURABLE, METADATA_LINEARIZABLE, REPLICATION_QUORUM_SUPERSET, ONE_LEADER_PER_EPOCH, PUBLISHED_PREFIX],
};
