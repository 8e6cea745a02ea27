//! The environment of every build, and the commands that need nothing else. The crate builds in
//! seconds, so that `cargo xtask run` does not wait for the tests' machinery in `xtask`.

// Developer commands are not simulated: they start processes, read files and print.
#![allow(clippy::disallowed_methods, clippy::print_stderr)]

pub mod cache;
pub mod conda;
pub mod env;
mod libclang;
pub mod progress;
pub mod project;
pub mod python;
mod rocksdb;
pub mod run;
pub mod toolchain;
