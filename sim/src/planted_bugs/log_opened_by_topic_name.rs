//! A log is opened by topic name instead of topic id.
//!
//! A topic is deleted and recreated while a broker is down. The broker returns, takes its old
//! directory for the new topic's, joins the ISR and is elected. The new topic now serves records of
//! the deleted one, at offsets that held other records. A log directory must be matched by topic id
//! (KIP-516).

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{LOG_MATCHING, TOPIC_IDENTITY};

pub(super) const BUG: Definition = Definition {
    bug: Bug::LogOpenedByTopicName,
    title: "A log is opened by topic name instead of topic id",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[TOPIC_IDENTITY, LOG_MATCHING],
};
