//! The action that sets and deletes the quotas of one entity. All of its changes succeed or fail together.

use std::collections::BTreeMap;

use base::security::{Operation, Resource};
use protocol::{
    api::alter_client_quotas::{AlterClientQuotasRequest, EntityData, EntryData, OpData},
    quota::{QuotaEntity, QuotaKey},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    STRING_BYTES_MAX,
    actor::{Actor, no_result},
    check_limit,
    failure::Failure,
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Alter {
    /// The name of each part, by entity type, as in `/api/quotas`. Null is the default.
    entity: BTreeMap<String, Option<String>>,
    /// The limits, by key. A byte rate may have a unit. Null deletes a quota, and other keys stay.
    quotas: BTreeMap<String, Option<String>>,
}

pub(super) async fn alter(actor: &Actor<'_>, action: Alter) -> Result<Value, Failure> {
    actor.entry.set_resource(Resource::Cluster);
    let entity = parse_entity(action.entity)?;
    actor.entry.add(format!("[{entity}]"));

    let mut ops = Vec::new();
    for (name, limit) in &action.quotas {
        ops.push(change(actor, &entity, name, limit.as_deref())?);
    }
    if ops.is_empty() {
        return Err(Failure::invalid("no quota is changed"));
    }

    let entries = vec![EntryData { entity: entity.to_wire(), ops }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    let response = actor.send(actor.forwarder()?, &request).await?;
    let result = response.entries.first().ok_or_else(no_result)?;
    let message = result.error_message.as_deref();
    actor.check_on_cluster(result.error_code, message, Operation::AlterConfigs)?;
    Ok(json!({}))
}

/// The controller validates the names, and the combination of the parts.
fn parse_entity(names: BTreeMap<String, Option<String>>) -> Result<QuotaEntity, Failure> {
    let mut parts = Vec::new();
    for (entity_type, entity_name) in names {
        let length = entity_name.as_ref().map_or(0, String::len);
        check_limit("bytes in a name", length, STRING_BYTES_MAX)?;
        parts.push(EntityData { entity_type, entity_name });
    }

    QuotaEntity::from_wire(&parts).map_err(Failure::invalid)
}

/// Parses one change, and adds it to the audit line with the old limit, which can undo it.
fn change(
    actor: &Actor<'_>,
    entity: &QuotaEntity,
    name: &str,
    limit: Option<&str>,
) -> Result<OpData, Failure> {
    let unknown = || Failure::invalid(format!("{name:?} is not a quota"));
    let key = QuotaKey::from_name(name).ok_or_else(unknown)?;
    let new = limit.map(|text| tools::parse_quota_limit(key, text)).transpose();
    let new = new.map_err(|cause| Failure::invalid(format!("{key}: {cause}")))?;

    let old = actor.source.image.client_quotas().get(entity, key);
    let shown =
        |limit: Option<f64>| limit.map_or_else(|| "none".to_owned(), |rate| rate.to_string());
    actor.entry.add(format!("{key}={}->{}", shown(old), shown(new)));

    Ok(OpData { key: name.to_owned(), value: new.unwrap_or_default(), remove: new.is_none() })
}
