//! The steps that several handlers or the dispatch share. No module here is the handler of an API.

pub(super) mod active_controller;
pub(super) mod authorization;
pub(super) mod auto_creation;
pub(super) mod broker_loggers;
pub(super) mod config_access;
pub(super) mod config_alteration;
pub(super) mod cordon_check;
pub(super) mod current_leaders;
pub(super) mod exceeded_limits;
pub(super) mod group_access;
pub(super) mod listing;
pub(super) mod login;
pub(super) mod share_access;
pub(super) mod stored_logins;
pub(super) mod streams_access;
pub(super) mod throttling;
pub(super) mod tls_alteration;
pub(super) mod token_access;
pub(super) mod topic_access;
pub(super) mod transaction_access;
pub(super) mod unsupported_version;
