//! Tests of consumer groups.

use std::time::Duration;

mod assigning;
mod committing;
mod configuring;
mod joining;
mod large_groups;
mod lost_responses;
mod migrating;
mod reconciling;
mod static_members;
mod subscribing;

const SECOND: Duration = Duration::from_secs(1);
