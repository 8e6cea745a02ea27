//! The rights that each API needs, and the things that a principal without them must not learn.
//!
//! `rows` has the table, `runner` calls a cluster by it, and `page` renders it for the manual.
#![allow(clippy::needless_update)] // `new!` always adds the defaults.

/// A message with these fields, and defaults for the others.
macro_rules! new {
    ($($name:ident)::+ { $($field:ident $(: $value:expr)?),* $(,)? }) => {
        $($name)::+ { $($field $(: $value)?,)* ..Default::default() }
    };
}

mod actions;
mod admin_port;
mod advisories;
mod hiding;
mod kafka;
mod page;
mod requests;
mod row;
mod rows;
mod runner;
mod secrets;
mod support;
mod world;

use std::collections::BTreeSet;

use protocol::ApiKey;

use crate::{operators::open_admin_port, security_fixture::secured_host};

#[tokio::test]
async fn every_api_needs_exactly_its_documented_rights() {
    let settings = runner::settings();
    let mut host = secured_host(&settings.iter().map(String::as_str).collect::<Vec<_>>());
    // The telemetry APIs are advertised only with this port.
    open_admin_port(&mut host);
    let node = host.start().await;
    let ports = [node.host().broker_port(), node.host().controller_port()];
    let report = runner::run(runner::Server::Ottla, ports).await;
    assert!(report.mismatches.is_empty(), "{}", report.mismatches.join("\n"));
    assert_eq!(report.called, ApiKey::ALL.iter().copied().collect::<BTreeSet<_>>());
}
