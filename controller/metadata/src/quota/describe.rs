//! DescribeClientQuotas: selects entities by a filter, as Kafka's `ClientQuotasImage` does.

use std::collections::BTreeMap;

use protocol::{
    ErrorCode,
    api::describe_client_quotas::{
        ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntryData,
        MATCH_DEFAULT, MATCH_EXACT, MATCH_SPECIFIED, ValueData,
    },
    quota::{CLIENT_ID, EntityName, IP, QuotaEntity, QuotaKey, USER},
};

use super::{ClientQuotas, alter::parse_address};
use crate::Refusal;

/// For each entity type of a filter, the name that it must have; `None` accepts any.
type Filter<'a> = BTreeMap<&'a str, Option<EntityName>>;

impl ClientQuotas {
    /// Responds to a DescribeClientQuotas request.
    #[must_use]
    pub fn describe(&self, request: &DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
        match parse_filter(&request.components) {
            Ok(filter) => {
                let all = self.by_entity.iter();
                let selected = all.filter(|(entity, _)| selects(&filter, request.strict, entity));
                let entries = selected.map(|(entity, values)| entry(entity, values)).collect();
                DescribeClientQuotasResponse { entries: Some(entries), ..Default::default() }
            }
            Err(Refusal { error, message }) => DescribeClientQuotasResponse {
                error_code: error,
                error_message: Some(message),
                ..Default::default()
            },
        }
    }
}

fn selects(filter: &Filter<'_>, is_strict: bool, entity: &QuotaEntity) -> bool {
    let has = |kind: &str, wanted: Option<&EntityName>| {
        entity.parts().any(|part| part.0 == kind && wanted.is_none_or(|name| name == part.1))
    };
    filter.iter().all(|(kind, wanted)| has(kind, wanted.as_ref()))
        && (!is_strict || entity.parts().count() == filter.len())
}

fn entry(entity: &QuotaEntity, values: &BTreeMap<QuotaKey, f64>) -> EntryData {
    let values =
        values.iter().map(|(key, value)| ValueData { key: key.to_string(), value: *value });
    EntryData { entity: entity.to_wire(), values: values.collect() }
}

fn parse_filter(components: &[ComponentData]) -> Result<Filter<'_>, Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    let mut filter = Filter::new();
    for ComponentData { entity_type, match_type, _match: name } in components {
        let kind = entity_type.as_str();
        if kind.is_empty() {
            return invalid("Invalid empty entity type.");
        }
        if filter.contains_key(kind) {
            return invalid(&format!(
                "Entity type {kind} cannot appear more than once in the filter."
            ));
        }
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            let message = format!("Unsupported entity type {kind}");
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
        }
        let wanted = match (*match_type, name.as_deref()) {
            (MATCH_EXACT, Some(name)) => {
                let address = parse_address(name).filter(|_| kind == IP);
                Some(address.map_or_else(|| EntityName::from(name), EntityName::from))
            }
            (MATCH_DEFAULT, None) => Some(EntityName::Default),
            (MATCH_SPECIFIED, None) => None,
            (MATCH_EXACT, None) => return invalid("An exact match needs a match string."),
            (MATCH_DEFAULT | MATCH_SPECIFIED, Some(_)) => {
                return invalid("Only an exact match may have a match string.");
            }
            (other, _) => return invalid(&format!("Unknown match type {other}")),
        };
        filter.insert(kind, wanted);
    }
    if filter.contains_key(IP) && filter.len() > 1 {
        return invalid("An ip filter component cannot be combined with a user or client-id.");
    }
    Ok(filter)
}
