//! The admin HTTP port, which serves the node's metrics in Prometheus' formats.

mod catalog;
mod collectors;
mod exposition;
mod server;

#[cfg(test)]
mod docs;

pub(crate) use server::AdminListener;
