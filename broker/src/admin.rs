//! The admin HTTP port, which serves the node's metrics in Prometheus' formats.

mod collectors;
mod exposition;
mod server;

pub(crate) use server::AdminListener;
