//! A downstream program of the released `broker`, `client`, `jepsen`, `protocol` and `sim` crates.
//!
//! A compile error here means that a change breaks the released API. Restore the item, or keep its
//! old name as a `#[deprecated]` alias. `cargo xtask test "released API"` runs the check, and
//! `cargo xtask api-snapshot` adds a directory to `generated/` after a release.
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

/// Stands for a value of any type.
fn any<T>() -> T {
    unreachable!("this crate is never run")
}

/// Requires that the struct or variant has these fields, of exactly these types.
macro_rules! fields {
    ($value:ident, $path:path { $($field:tt: $type:ty),* }) => {$(
        if let $path { $field: field, .. } = &*$value {
            // Unlike a reference, a pointer is not coerced through `Deref`.
            let pointer = &raw const *field;
            let _: *const $type = pointer;
        }
    )*};
}

/// Includes the generated code of one release.
macro_rules! release {
    ($name:ident, $commit:literal) => {
        mod $name {
            use super::any;

            #[cfg(not(madsim))]
            include!(concat!("generated/", $commit, "/broker.rs"));
            #[cfg(not(madsim))]
            include!(concat!("generated/", $commit, "/client.rs"));
            #[cfg(not(madsim))]
            include!(concat!("generated/", $commit, "/jepsen.rs"));
            #[cfg(not(madsim))]
            include!(concat!("generated/", $commit, "/protocol.rs"));
            #[cfg(madsim)]
            include!(concat!("generated/", $commit, "/sim.rs"));
        }
    };
}

release!(commit_69bfdfb, "69bfdfb");
release!(version_0_1_0, "1e89685");
