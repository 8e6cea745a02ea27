//! AlterConfigs: replaces the whole configuration of each resource. Forwarded to the active
//! controller.

use std::sync::Arc;

use ::metadata::{ClusterImage, ConfigResource, config::Overrides};
use controller::Controller;
use protocol::{
    ErrorCode,
    api::{
        alter_configs::{AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse},
        incremental_alter_configs::AlterConfigsResourceResponse,
    },
};

use super::shared::config_alteration::{Alteration, alter};
use crate::api::{Broker, RequestContext};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    alter(&broker, &context, request).await
}

impl Alteration for AlterConfigsRequest {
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
        let current = image.configs().of(id);
        current.len() == resource.configs.len()
            && resource
                .configs
                .iter()
                .all(|config| current.get(&config.name) == config.value.as_ref())
    }

    fn apply(resource: &Self::Resource, config: &mut Overrides) -> Vec<String> {
        let given = resource.configs.iter();
        let given = given.filter_map(|it| Some((it.name.clone(), it.value.clone()?))).collect();
        let replaced = std::mem::replace(config, given);
        replaced.into_keys().chain(config.keys().cloned()).collect()
    }

    fn results(response: &Self::Response) -> &[AlterConfigsResourceResponse] {
        &response.responses
    }

    fn response(responses: Vec<AlterConfigsResourceResponse>) -> Self::Response {
        AlterConfigsResponse { responses, ..Default::default() }
    }

    async fn decide(self, controller: &Controller) -> Result<Self::Response, ErrorCode> {
        controller.alter_configs(self).await
    }
}
