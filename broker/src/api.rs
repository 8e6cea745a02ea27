//! The Kafka APIs: one file per API, behind one dispatch point.
//!
//! `table` lists the served APIs with their handlers. `dispatch` decodes each request, calls its
//! handler and encodes the response.

mod active_controller;
mod allocate_producer_ids;
mod alter_configs;
mod alter_partition;
mod api_versions;
mod assign_replicas_to_dirs;
mod auto_creation;
mod broker;
mod broker_heartbeat;
mod broker_registration;
mod cluster_events;
mod config_alteration;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod create_partitions;
mod create_topics;
mod current_leaders;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_quorum;
mod dispatch;
mod elect_leaders;
mod envelope;
mod fetch;
mod find_coordinator;
mod group_access;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_groups;
mod list_offsets;
mod metadata;
mod metadata_poll;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod quorum;
mod refused_batches;
mod request_context;
mod sync_group;
mod table;
mod unregister_broker;
mod update_features;

pub(crate) use broker::Broker;
pub(crate) use dispatch::RequestHandler;
use request_context::RequestContext;
