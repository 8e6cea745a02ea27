//! AlterClientQuotas: validates changes of quotas as Kafka's `ClientQuotaControlManager` does.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use protocol::{
    ErrorCode,
    api::alter_client_quotas::{
        AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, EntryResult, OpData,
    },
    quota::{EntityName, QuotaEntity, QuotaKey},
};

use super::record;
use crate::{ClusterImage, Decision, MetadataRecord, Refusal};

/// The most changes in one request, as in Kafka. They are written as one log entry.
const CHANGES_PER_REQUEST_MAX: usize = 10_000;

/// The largest fraction that a byte rate or a connection rate may have, as in Kafka.
const FRACTION_MAX: f64 = 1e-6;

impl ClusterImage {
    /// Decides an AlterClientQuotas request. All changes of an entity succeed or fail together.
    pub fn alter_client_quotas(
        &self,
        request: &AlterClientQuotasRequest,
    ) -> Decision<AlterClientQuotasResponse> {
        let entities: Vec<_> = request.entries.iter().map(|it| parse_entity(&it.entity)).collect();
        let mut occurrences: BTreeMap<&QuotaEntity, usize> = BTreeMap::new();
        for entity in entities.iter().flatten() {
            *occurrences.entry(entity).or_default() += 1;
        }
        let changes: usize = request.entries.iter().map(|entry| entry.ops.len()).sum();
        let mut decision = Decision::unchanged(AlterClientQuotasResponse::default());
        for (entry, entity) in request.entries.iter().zip(&entities) {
            let records = match entity {
                _ if changes > CHANGES_PER_REQUEST_MAX => Err(Refusal::new(
                    ErrorCode::PolicyViolation,
                    format!(
                        "The request has {changes} changes, and the limit is \
                         {CHANGES_PER_REQUEST_MAX}."
                    ),
                )),
                Err(refusal) => Err(refusal.clone()),
                Ok(entity) if occurrences[entity] > 1 => {
                    Err(invalid(format!("Ignoring duplicate entity {entity}")))
                }
                Ok(entity) => self.alter_entity(entity, &entry.ops),
            };
            let mut result = EntryResult { entity: entry.entity.clone(), ..Default::default() };
            match records {
                Ok(_) if request.validate_only => {}
                Ok(records) => decision.records.extend(records),
                Err(Refusal { error, message }) => {
                    (result.error_code, result.error_message) = (error, Some(message));
                }
            }
            decision.response.entries.push(result);
        }
        decision
    }

    fn alter_entity(
        &self,
        entity: &QuotaEntity,
        ops: &[OpData],
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let (mut named, mut records) = (BTreeSet::new(), Vec::new());
        for OpData { key: name, value, remove } in ops {
            if !named.insert(name) {
                return Err(invalid(format!(
                    "Duplicate quota key {name} not updating quota for this entity {entity}"
                )));
            }
            let is_for_entity =
                |key: &QuotaKey| (*key == QuotaKey::ConnectionCreationRate) == entity.ip.is_some();
            let (key, value) = match QuotaKey::from_name(name).filter(is_for_entity) {
                // As in Kafka, removing a quota that is not set succeeds, whatever its key.
                None if *remove => continue,
                None => return Err(invalid(format!("Invalid configuration key {name}"))),
                Some(key) if *remove => (key, None),
                Some(key) => (key, Some(validate_value(key, *value)?)),
            };
            if self.client_quotas().get(entity, key) != value {
                records.push(record(entity, key, value).into());
            }
        }
        Ok(records)
    }
}

/// Validates an entity, and gives an address its canonical spelling.
fn parse_entity(parts: &[EntityData]) -> Result<QuotaEntity, Refusal> {
    let entity = QuotaEntity::from_wire(parts).map_err(invalid)?;
    if parts.is_empty() {
        return Err(invalid("Invalid empty client quota entity"));
    }
    if let Some((kind, _)) = entity.parts().find(|(_, name)| name.as_str() == Some("")) {
        return Err(invalid(format!("Empty {kind} not supported")));
    }
    if entity.ip.is_some() && parts.len() > 1 {
        return Err(invalid(
            "Invalid quota entity combination, IP entity should not be combined with User or \
             ClientId",
        ));
    }
    match entity.ip.as_ref().and_then(EntityName::as_str) {
        None => Ok(entity),
        Some(text) => parse_address(text).map(QuotaEntity::ip).ok_or_else(|| {
            invalid(format!("{text} is not a valid IP address. Host names are not resolved."))
        }),
    }
}

/// Java also accepts an IPv6 address in brackets.
pub(super) fn parse_address(text: &str) -> Option<IpAddr> {
    let unbracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    unbracketed.unwrap_or(text).parse().ok()
}

fn validate_value(key: QuotaKey, value: f64) -> Result<f64, Refusal> {
    if !value.is_finite() {
        return Err(invalid(format!("Quota {key} must be a finite number")));
    }
    if value <= 0.0 {
        return Err(invalid(format!("Quota {key} must be greater than 0")));
    }
    let (max, kind) = match key {
        QuotaKey::ProducerByteRate | QuotaKey::ConsumerByteRate => (i64::MAX as f64, "a LONG"),
        QuotaKey::ConnectionCreationRate => (f64::from(i32::MAX), "an INT"),
        _ => return Ok(value),
    };
    if value > max {
        return Err(invalid(format!("Proposed value for {key} is too large for {kind}.")));
    }
    if value < 1.0 || value.fract() > FRACTION_MAX {
        return Err(invalid(format!("{key} cannot be a fractional value.")));
    }
    Ok(value)
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
