//! Balancing: which replicas and leaderships should move, and when.
//!
//! [`plan`] turns a [`Layout`] into moves, and a [`MoveQueue`] releases them in bounded batches.
//! `ottla cluster rebalance` and `decommission` use the two directly. The active controller uses
//! them through [`Balancer`], which decides when it is safe to act.

mod config;
mod growth;
mod health;
mod layout;
mod moves;
mod planner;
mod policy;
mod queue;
mod start;
mod status;

pub use config::{BALANCER_KEYS, BalancerConfig, BalancerMode};
pub use growth::Growth;
pub use layout::{BrokerLayout, BrokerState, Layout, PartitionLayout};
pub use moves::{Blocked, BrokerLoad, Move, MoveReason, Obstacle, Plan};
pub use planner::{Goals, plan};
pub use policy::{Actions, Balancer};
pub use queue::MoveQueue;
pub use start::{Started, without_lost_targets};
pub use status::{BalancerState, BalancerStatus};
