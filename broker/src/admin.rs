//! The admin HTTP port, which serves the node's metrics in Prometheus' formats, and the checks
//! that feed them.

mod catalog;
mod client_metrics;
mod collectors;
#[cfg(feature = "cli")]
mod console;
mod exposition;
pub(crate) mod hanging_transactions;
mod health;
mod http;
mod login;
mod mirror_progress;
mod own_cluster;
mod registry_port;
mod routes;
mod server;
mod share_age;
mod viewer;

#[cfg(test)]
mod docs;
#[cfg(test)]
mod monitoring_files;

pub(crate) use health::{NodePhase, Phase};
pub(crate) use login::LOGIN_FEATURE;
pub(crate) use registry_port::serve_registry;
pub(crate) use server::AdminPort;
