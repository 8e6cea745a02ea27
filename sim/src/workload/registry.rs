//! Requests to the schema registry of a broker.

use std::time::Duration;

use client::cluster::Pool;
use protocol::{BrokerId, api::call_registry::CallRegistryRequest};
use serde_json::{Value, json};
use tokio::time::timeout;

/// The setting that turns the registry on.
pub(crate) const LISTENER: &str = "ottla.registry.listener=0.0.0.0:8081";

pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// The status and the body of the response, if there is one.
pub(crate) async fn call(
    pool: &Pool,
    broker: BrokerId,
    method: &str,
    target: &str,
    body: &str,
) -> Option<(u16, Value)> {
    let request = CallRegistryRequest {
        method: method.to_owned(),
        target: target.to_owned(),
        body: body.to_owned().into(),
        principal: None,
        client_host: String::new(),
    };
    let calling = Box::pin(async { pool.connection(broker).await?.call(&request).await });

    let response = timeout(REQUEST_TIMEOUT, calling).await.ok()?.ok()?;
    Some((response.status, serde_json::from_slice(&response.body).ok()?))
}

/// Registers an enum with these symbols. Returns its version, if that is acknowledged.
pub(crate) async fn register(
    pool: &Pool,
    broker: BrokerId,
    subject: &str,
    symbols: Value,
) -> Option<Value> {
    let schema = json!({ "type": "enum", "name": "E", "symbols": symbols });
    let body = json!({ "schema": schema.to_string() }).to_string();

    let target = format!("/subjects/{subject}/versions");
    let (status, version) = call(pool, broker, "POST", &target, &body).await?;
    (status == 200).then_some(version)
}
