//! Checks the paths in a new value of this broker's `cordoned.log.dirs`. The controller cannot,
//! because it knows log directories only by id.

use ::metadata::{CORDONED_LOG_DIRS, ResourceType};
use base::{
    config::cordon,
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    api::incremental_alter_configs::{
        APPEND, AlterConfigsResource, AlterConfigsResourceResponse, SET,
    },
};

use super::config_alteration::failure;
use crate::api::{Broker, RequestContext};

/// Takes the resources that would cordon an unknown directory of this broker out of a request, and
/// returns their results.
pub(in crate::api) fn refuse_unknown_paths(
    broker: &Broker,
    context: &RequestContext,
    resources: &mut Vec<AlterConfigsResource>,
) -> Vec<AlterConfigsResourceResponse> {
    let (own_name, mut refused) = (broker.id().to_string(), Vec::new());
    resources.retain(|resource| {
        let is_own = resource.resource_type == ResourceType::Broker.code()
            && resource.resource_name == own_name
            && broker.config.roles.broker;
        let Some(reason) = is_own.then(|| invalid_entry(broker, resource)).flatten() else {
            return true;
        };
        // The reason lists the directories.
        if !context.allows(broker, Operation::AlterConfigs, Resource::Cluster) {
            let id = (resource.resource_type, resource.resource_name.as_str());
            refused.push(failure(id, ErrorCode::ClusterAuthorizationFailed));
            return false;
        }
        refused.push(AlterConfigsResourceResponse {
            error_code: ErrorCode::InvalidConfig,
            error_message: Some(format!("Invalid value for {CORDONED_LOG_DIRS}: {reason}.")),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
        });
        false
    });
    refused
}

fn invalid_entry(broker: &Broker, resource: &AlterConfigsResource) -> Option<String> {
    let changes = resource.configs.iter().filter(|change| {
        change.name == CORDONED_LOG_DIRS && [SET, APPEND].contains(&change.config_operation)
    });
    let mut values = changes.filter_map(|change| change.value.as_deref());
    values.find_map(|value| cordon::check(value, &broker.config.log_dirs).err())
}
