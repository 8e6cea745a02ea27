//! A downstream program of the released `broker`, `client`, `jepsen`, `protocol` and `sim` crates.
//!
//! A compile error here means that a change breaks the released API. Restore the item, or keep its
//! old name as a `#[deprecated]` alias. `cargo xtask test "released API"` runs the check, and
//! `cargo xtask api-snapshot` adds a new release's uses to `generated/`. The uses of earlier releases
//! stay, because a later one does not imply them: rustdoc shows no fields or methods behind an alias.
//!
//! The generated code
//!
//! - names every item at each of its public paths;
//! - calls every function and method from a wrapper with the released signature;
//! - checks the type of every constant and public field;
//! - builds exhaustive structs from literals and matches exhaustive enums without a wildcard, except
//!   `ApiKey`, `ErrorCode`, `Bug`, `BrokerConfig` and wire messages, which may gain entries;
//! - implements every trait, and asserts every trait implementation, `Send` and `Sync`.
//!
//! It does not check the values of constants, the syntax that a macro accepts, or whether the
//! future of an `async fn` is `Send`.

#![cfg(feature = "check")]
#![allow(warnings, clippy::all, clippy::restriction, reason = "only compile errors matter here")]

#[macro_use]
mod support;

use support::any;

#[cfg(not(madsim))]
include!("generated/broker.rs");
#[cfg(not(madsim))]
include!("generated/client.rs");
#[cfg(not(madsim))]
include!("generated/jepsen.rs");
#[cfg(not(madsim))]
include!("generated/protocol.rs");
#[cfg(madsim)]
include!("generated/sim.rs");
