//! IncrementalAlterConfigs: changes single keys (KIP-339). Forwarded to the active controller,
//! except for log levels.

use std::sync::Arc;

use ::metadata::{ClusterImage, ConfigResource, config::Overrides};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::{
        describe_configs::RESOURCE_BROKER_LOGGER,
        incremental_alter_configs::{
            APPEND, AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, DELETE,
            IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, SET, SUBTRACT,
        },
    },
};

use super::shared::{
    broker_loggers,
    config_alteration::{Alteration, alter},
};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    mut request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let is_logger = |it: &mut AlterConfigsResource| it.resource_type == RESOURCE_BROKER_LOGGER;
    let loggers: Vec<_> = request.resources.extract_if(.., is_logger).collect();
    let mut local = broker_loggers::alter(&broker, &context, &loggers, request.validate_only);
    local.extend(super::shared::cordon_check::refuse_unknown_paths(
        &broker,
        &context,
        &mut request.resources,
    ));
    if request.resources.is_empty() && !local.is_empty() {
        return IncrementalAlterConfigsRequest::response(local);
    }
    let mut response = alter(&broker, &context, request).await;
    response.responses.extend(local);
    response
}

impl Alteration for IncrementalAlterConfigsRequest {
    type Resource = AlterConfigsResource;

    fn resources(&mut self) -> &mut Vec<AlterConfigsResource> {
        &mut self.resources
    }

    fn validate_only(&self) -> bool {
        self.validate_only
    }

    fn dry_run(&self) -> Self {
        Self { validate_only: true, ..self.clone() }
    }

    fn id(resource: &AlterConfigsResource) -> (i8, &str) {
        (resource.resource_type, &resource.resource_name)
    }

    fn is_applied(image: &ClusterImage, id: &ConfigResource, resource: &Self::Resource) -> bool {
        resource
            .configs
            .iter()
            .all(|config| reflects_operation(image.configs().get(id, &config.name), config))
    }

    fn apply(resource: &Self::Resource, config: &mut Overrides) -> Vec<String> {
        for change in &resource.configs {
            match (change.config_operation, &change.value) {
                (SET, Some(value)) => drop(config.insert(change.name.clone(), value.clone())),
                (DELETE, _) => drop(config.remove(&change.name)),
                _ => {}
            }
        }
        resource.configs.iter().map(|change| change.name.clone()).collect()
    }

    fn results(response: &Self::Response) -> &[AlterConfigsResourceResponse] {
        &response.responses
    }

    fn response(responses: Vec<AlterConfigsResourceResponse>) -> Self::Response {
        IncrementalAlterConfigsResponse { responses, ..Default::default() }
    }

    async fn decide(self, controller: &Controller) -> Result<Self::Response, ErrorCode> {
        controller.incremental_alter_configs(self).await
    }
}

fn reflects_operation(value: Option<&str>, config: &AlterableConfig) -> bool {
    let operand = config.value.as_deref().unwrap_or_default();
    let contains = |element: &str| {
        value.is_some_and(|value| value.split(',').any(|own| own.trim() == element.trim()))
    };
    match config.config_operation {
        SET => value == Some(operand),
        DELETE => value.is_none(),
        APPEND => operand.split(',').all(contains),
        SUBTRACT => !operand.split(',').any(contains),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_is_detected_in_the_resulting_value() {
        let config = |config_operation, value: &str| AlterableConfig {
            config_operation,
            value: Some(value.to_owned()),
            ..AlterableConfig::default()
        };
        assert!(reflects_operation(Some("5"), &config(SET, "5")));
        assert!(!reflects_operation(Some("4"), &config(SET, "5")));
        assert!(!reflects_operation(None, &config(SET, "5")));
        assert!(reflects_operation(None, &config(DELETE, "")));
        assert!(reflects_operation(Some("compact, delete"), &config(APPEND, "delete")));
        assert!(!reflects_operation(Some("compact"), &config(APPEND, "delete")));
        assert!(reflects_operation(Some("compact"), &config(SUBTRACT, "delete")));
        assert!(!reflects_operation(Some("compact,delete"), &config(SUBTRACT, "delete")));
    }
}
