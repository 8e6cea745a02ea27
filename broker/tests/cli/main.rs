//! End-to-end tests of the `ottla` command: the real binary runs against a real node, and its
//! output is compared with golden files.
//!
//! A test runs a few commands, and compares the transcript (command lines, output, exit codes) with
//! the file of its name in `snapshots`. A missing or different file fails the test. After an
//! intended change, `INSTA_UPDATE=always cargo xtask cargo test -p ottla-broker --test cli` rewrites the
//! files; review their diff like any other.
#![allow(clippy::unwrap_used)] // A panic fails the test.
#![allow(clippy::disallowed_methods)] // These tests use real threads and files.

mod node;
mod schemas;
mod session;

mod acls;
mod advertised;
mod backup;
mod cluster;
mod command_config;
mod completions;
mod configs;
mod console;
mod consume;
mod damage;
mod dev;
mod doctor;
mod exit_codes;
mod explain;
mod file_modes;
mod groups;
mod help;
mod import;
mod kafka_commands;
mod kept_copies;
mod lives;
mod log_dirs;
mod logging;
mod loss_notice;
mod losses;
mod man_pages;
mod metadata_tree;
mod metrics;
mod mirror;
mod perf;
mod probe;
mod process;
mod produce;
mod profiles;
mod quotas;
mod reassign;
mod recover;
mod registry;
mod rehearse;
mod released_data;
mod restore;
mod share_groups;
mod topics;
mod transactions;
mod trash;
mod unidentified_store;
mod users;
mod verify;
mod versions;
mod wiped_controller;
