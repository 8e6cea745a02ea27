//! A downstream program of 0.2.0. `lib.rs` describes the check.

#![allow(warnings, clippy::all, clippy::restriction, reason = "only compile errors matter here")]

#[macro_use]
mod support;

use support::any;

#[cfg(not(madsim))]
include!("generated/fdfaef1/broker.rs");
#[cfg(not(madsim))]
include!("generated/fdfaef1/client.rs");
#[cfg(not(madsim))]
include!("generated/fdfaef1/jepsen.rs");
#[cfg(not(madsim))]
include!("generated/fdfaef1/protocol.rs");
#[cfg(madsim)]
include!("generated/fdfaef1/sim.rs");
