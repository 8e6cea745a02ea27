//! Integration tests of in-process nodes over real sockets: responses, rejected input and faults.
//!
//! Each test starts its own nodes. Tests of bad input keep a second connection open, which must be
//! unaffected.
#![allow(clippy::unwrap_used)] // A failed unwrap is a failed test.
#![allow(clippy::disallowed_methods)] // Some tests corrupt a node's files directly.

mod client;
mod cluster;
mod gated_disk;
mod links;
mod node;
mod node_log;
mod records;
mod security_fixture;

mod acls;
mod admin_port;
mod api_versions;
mod automatic_format;
mod bad_batches;
mod bad_frames;
mod bad_requests;
mod broken_links;
mod clocks;
mod committed_offsets;
mod configs;
mod connections;
mod consumer_groups;
mod damaged_store;
mod debugging_replica;
mod deleted_records;
mod disk_faults;
mod dynamic_keys;
mod failover;
mod fetch;
mod fetch_sessions;
mod follower_reads;
mod full_disk;
mod group_configs;
mod groups;
mod health;
mod level_3_data;
mod list_offsets;
mod log_dir_moves;
mod log_dirs;
mod log_noise;
mod metadata;
mod open_files;
mod operators;
mod other_versions;
mod pipelining;
mod produce;
mod producers;
mod quorum_start;
mod quotas;
mod reassignment;
mod released_data;
mod replaced_directories;
mod replication_factors;
mod retention;
mod sasl_logins;
mod sasl_tokens;
mod segment_files;
mod stalled_disk;
mod stalled_partition;
mod start_faults;
mod synced_acks;
mod telemetry;
mod throttles;
mod topics;
mod transactional_client;
mod transactions;
mod unresponsive;
mod versions;
mod voter_changes;
mod wiped_disks;
mod workers;
