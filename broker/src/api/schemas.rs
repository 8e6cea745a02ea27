//! CallRegistry and ReadSchemas, Ottla's extensions for the schema registry.

use std::sync::Arc;

use base::security::{Operation, Principal, Resource};
use metadata::SCHEMAS_TOPIC;
use protocol::{
    ErrorCode,
    api::{
        call_registry::{CallRegistryRequest, CallRegistryResponse},
        read_schemas::{ReadSchemasRequest, ReadSchemasResponse},
    },
};

use super::shared::auto_creation::{create_internal, lack_of_brokers};
use crate::{
    api::{Broker, RequestContext},
    coordinators::schemas::Caller,
};

pub(super) async fn call(
    broker: Arc<Broker>,
    context: RequestContext,
    request: CallRegistryRequest,
) -> CallRegistryResponse {
    let caller = match &request.principal {
        Some(_) if !context.allows(&broker, Operation::ClusterAction, Resource::Cluster) => {
            Err(ErrorCode::ClusterAuthorizationFailed)
        }
        _ if !broker.image().has_registry() => Err(ErrorCode::UnsupportedVersion),
        Some(principal) => Principal::parse(principal)
            .zip(request.client_host.parse().ok())
            .ok_or(ErrorCode::InvalidRequest),
        None => Ok((context.principal, context.client_address)),
    };
    match caller {
        Ok((principal, host)) => broker.call_registry(&Caller { principal, host }, &request).await,
        Err(error_code) => CallRegistryResponse { error_code, ..Default::default() },
    }
}

pub(super) async fn read(
    broker: Arc<Broker>,
    context: RequestContext,
    request: ReadSchemasRequest,
) -> ReadSchemasResponse {
    let read = match context.allows(&broker, Operation::ClusterAction, Resource::Cluster) {
        true => broker.schemas.read_log(&request).await,
        false => Err(ErrorCode::ClusterAuthorizationFailed),
    };
    read.unwrap_or_else(|error_code| ReadSchemasResponse { error_code, ..Default::default() })
}

impl Broker {
    pub(crate) async fn call_registry(
        &self,
        caller: &Caller,
        request: &CallRegistryRequest,
    ) -> CallRegistryResponse {
        self.schemas.serve(caller, request, || Box::pin(self.create_schemas_topic())).await
    }

    /// The first change creates the topic, so a mirror or a restore can still bring one until then.
    pub(crate) async fn create_schemas_topic(&self) -> Result<(), String> {
        if self.image().topics().get(SCHEMAS_TOPIC).is_some() {
            return Ok(());
        }
        if !self.mirrors.reserved(&[SCHEMAS_TOPIC.into()]).await.is_empty() {
            return Err(format!("a mirror is about to copy {SCHEMAS_TOPIC} from its source"));
        }
        lack_of_brokers(self, SCHEMAS_TOPIC, "offsets.topic.replication.factor")
            .map_or(Ok(()), Err)?;
        create_internal(self, SCHEMAS_TOPIC).await;
        Ok(())
    }
}
