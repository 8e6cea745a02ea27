//! A downstream program of 0.1.0. `lib.rs` describes the check.

#![allow(warnings, clippy::all, clippy::restriction, reason = "only compile errors matter here")]

#[macro_use]
mod support;

use support::any;

#[cfg(not(madsim))]
include!("generated/1e89685/broker.rs");
#[cfg(not(madsim))]
include!("generated/1e89685/client.rs");
#[cfg(not(madsim))]
include!("generated/1e89685/jepsen.rs");
#[cfg(not(madsim))]
include!("generated/1e89685/protocol.rs");
#[cfg(madsim)]
include!("generated/1e89685/sim.rs");
