//! The BROKER_LOGGER config resource (KIP-412): the log levels of the node that gets the request.
//!
//! The levels are not metadata, so a request is never forwarded, needs no controller, and lasts
//! until the node stops. The errors and their messages are Kafka's.

use std::collections::{BTreeMap, BTreeSet};

use base::{
    network::ListenerKind,
    runtime::log_levels::{LEVEL_NAMES, LogLevels, ROOT, level_name},
    security::{Operation, Resource},
};
use protocol::{
    BrokerId, ErrorCode,
    api::{
        describe_configs::{DescribeConfigsResourceResult, SOURCE_DYNAMIC_BROKER_LOGGER},
        incremental_alter_configs::{
            APPEND, AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, DELETE,
            SET, SUBTRACT,
        },
    },
};
use tracing::{Level, enabled, level_filters::LevelFilter, warn};

use super::config_alteration::failure;
use crate::api::{Broker, RequestContext};

type Refusal = (ErrorCode, String);

/// A logger, and its new level or `None` for its initial one.
type Change<'a> = (&'a str, Option<LevelFilter>);

/// Every logger of this node, with its level. The caller has authorized the request.
pub(in crate::api) fn describe(
    broker: &Broker,
    node: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let own = broker.id();
    match node.parse().map(BrokerId) {
        Ok(id) if id == own => {}
        Ok(_) => {
            return invalid(format!("Unexpected broker id, expected {own} but received {node}"));
        }
        Err(_) if node.is_empty() => return invalid("Broker id must not be empty"),
        Err(_) => return invalid(format!("Broker id must be an integer, but it is: {node}")),
    }
    let entry = |(name, level)| DescribeConfigsResourceResult {
        name,
        value: Some(level_name(level).to_owned()),
        config_source: SOURCE_DYNAMIC_BROKER_LOGGER,
        ..DescribeConfigsResourceResult::default()
    };
    Ok(installed_levels()?.loggers().into_iter().map(entry).collect())
}

/// Applies each resource's changes, all or none.
pub(in crate::api) fn alter(
    broker: &Broker,
    context: &RequestContext,
    resources: &[AlterConfigsResource],
    validate_only: bool,
) -> Vec<AlterConfigsResourceResponse> {
    // By number, so that the spellings of one id cannot multiply the work of a request.
    let mut counts: BTreeMap<i32, usize> = BTreeMap::new();
    for id in resources.iter().filter_map(|resource| resource.resource_name.parse().ok()) {
        *counts.entry(id).or_default() += 1;
    }
    // Kafka's controllers require ClusterAction from a client that connects to them.
    let operation = match (context.connection.kind, &context.misdirected) {
        (ListenerKind::Controller, None) => Operation::ClusterAction,
        _ => Operation::AlterConfigs,
    };
    let respond = |resource: &AlterConfigsResource| {
        if !context.allows(broker, operation, Resource::Cluster) {
            let id = (resource.resource_type, resource.resource_name.as_str());
            return failure(id, ErrorCode::ClusterAuthorizationFailed);
        }
        let altered = match resource.resource_name.parse() {
            Ok(id) if counts[&id] > 1 => invalid("Each resource must appear at most once."),
            _ => alter_resource(broker, context, resource, validate_only),
        };
        let (error_code, error_message) =
            altered.map_or_else(|(code, text)| (code, Some(text)), |()| (ErrorCode::None, None));
        AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
        }
    };
    resources.iter().map(respond).collect()
}

fn alter_resource(
    broker: &Broker,
    context: &RequestContext,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Refusal> {
    // Only a forwarded request has this flag.
    if context.misdirected.is_some() {
        return invalid("This broker's build cannot change its log levels at run time");
    }
    let (own, node) = (broker.id(), &resource.resource_name);
    match node.parse().map(BrokerId) {
        Ok(id) if id == own => {}
        Ok(id) => return invalid(format!("Unexpected node id. Expected {own}, but received {id}")),
        Err(_) => return invalid(format!("Node id must be an integer, but it is: {node}")),
    }
    let levels = installed_levels()?;
    let changes = validate(&resource.configs, &levels.loggers())?;
    if validate_only || changes.is_empty() {
        return Ok(());
    }
    // The change is logged under the old levels or the new ones, since either may hide it.
    let was_logged = log_changes(context, &changes);
    levels.change(&changes);
    if !was_logged {
        log_changes(context, &changes);
    }
    Ok(())
}

/// Returns whether the lines were written.
fn log_changes(context: &RequestContext, changes: &[Change<'_>]) -> bool {
    let (peer, client_id) = (context.connection.peer, context.client_id.as_deref());
    let principal = context.principal.as_str();
    for &(logger, level) in changes {
        let level = level.map_or("initial", level_name);
        warn!(logger, level, %peer, client_id, principal, "log level changed");
    }
    enabled!(Level::WARN)
}

fn installed_levels() -> Result<&'static LogLevels, Refusal> {
    let reason = "The node is embedded in a program with its own log subscriber, which sets the \
                  log levels";
    LogLevels::installed().map_or_else(|| invalid(reason), Ok)
}

fn validate<'a>(
    configs: &'a [AlterableConfig],
    loggers: &BTreeMap<String, LevelFilter>,
) -> Result<Vec<Change<'a>>, Refusal> {
    let mut seen = BTreeSet::new();
    if !configs.iter().all(|config| seen.insert(&config.name)) {
        return invalid("Error due to duplicate config keys");
    }
    configs.iter().map(|config| validate_change(config, loggers)).collect()
}

fn validate_change<'a>(
    config: &'a AlterableConfig,
    loggers: &BTreeMap<String, LevelFilter>,
) -> Result<Change<'a>, Refusal> {
    let logger = config.name.as_str();
    let not_allowed =
        |operation| invalid(format!("{operation} is not allowed for the BROKER_LOGGER resource"));
    match (config.config_operation, &config.value) {
        (SET | APPEND | SUBTRACT, None) => {
            invalid(format!("Null value not supported for : {logger}"))
        }
        (SET | DELETE, _) if !loggers.contains_key(logger) => {
            Err((ErrorCode::InvalidConfig, format!("Logger {logger} does not exist!")))
        }
        (SET, Some(value)) => match LEVEL_NAMES.iter().find(|(name, _)| name == value) {
            Some((_, level)) => Ok((logger, Some(*level))),
            None => {
                let message = format!(
                    "Cannot set the log level of {logger} to {value} as it is not a supported log \
                     level. Valid log levels are {}",
                    LEVEL_NAMES.map(|(name, _)| name).join(", ")
                );
                Err((ErrorCode::InvalidConfig, message))
            }
        },
        (DELETE, _) if logger == ROOT => {
            invalid("Removing the log level of the root logger is not allowed")
        }
        (DELETE, _) => Ok((logger, None)),
        (APPEND, _) => not_allowed("APPEND operation".to_owned()),
        (SUBTRACT, _) => not_allowed("SUBTRACT operation".to_owned()),
        (other, _) => not_allowed(format!("Unknown operation type {other}")),
    }
}

fn invalid<T>(message: impl Into<String>) -> Result<T, Refusal> {
    Err((ErrorCode::InvalidRequest, message.into()))
}
