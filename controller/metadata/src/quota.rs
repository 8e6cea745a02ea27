//! Client quotas in the image, and Kafka's rules for the quota that applies to a client.

mod alter;
mod describe;

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use protocol::quota::{EntityName, QuotaEntity, QuotaKey};

use crate::{ClusterImage, record::ClientQuotaRecord};

/// The quotas of all entities. No entity is listed without a quota.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientQuotas {
    by_entity: BTreeMap<QuotaEntity, BTreeMap<QuotaKey, f64>>,
}

/// No value is NaN.
impl Eq for ClientQuotas {}

/// A client, as quotas identify it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaClient {
    user: Arc<str>,
    client_id: Arc<str>,
}

/// The quota that limits one rate of a client or an address.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct AppliedQuota {
    /// The limit, in the unit of its key.
    pub limit: f64,
    /// The entity on which the quota is set.
    pub entity: QuotaEntity,
    /// `entity`, with the client's names in place of defaults. Clients with equal budgets share the
    /// limit.
    pub budget: QuotaEntity,
}

impl QuotaClient {
    /// `user` is a principal's name. A request without a client id has the empty one.
    #[must_use]
    pub fn new(user: &str, client_id: &str) -> Self {
        Self { user: user.into(), client_id: client_id.into() }
    }

    /// The entities that match this client, highest precedence first.
    pub fn entities(&self) -> impl Iterator<Item = QuotaEntity> + use<> {
        let choices = |name: &Arc<str>| {
            [Some(EntityName::Named(Arc::clone(name))), Some(EntityName::Default), None]
        };
        let client_ids = choices(&self.client_id);
        let with_client_ids = move |user: Option<EntityName>| {
            client_ids.clone().map(|client_id| {
                let mut entity = QuotaEntity::default();
                (entity.user, entity.client_id) = (user.clone(), client_id);
                entity
            })
        };
        let entities = choices(&self.user).into_iter().flat_map(with_client_ids);
        entities.filter(|entity| entity.parts().next().is_some())
    }

    fn budget(&self, entity: &QuotaEntity) -> QuotaEntity {
        let named = |name: &Arc<str>| EntityName::Named(Arc::clone(name));
        let mut budget = QuotaEntity::default();
        budget.user = entity.user.as_ref().map(|_| named(&self.user));
        budget.client_id = entity.client_id.as_ref().map(|_| named(&self.client_id));
        budget
    }
}

impl ClientQuotas {
    /// Whether no quota is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_entity.is_empty()
    }

    /// Every quota, in the order of entities and keys.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaEntity, QuotaKey, f64)> {
        self.by_entity.iter().flat_map(|(entity, values)| {
            values.iter().map(move |(key, value)| (entity, *key, *value))
        })
    }

    /// The quota that is set on exactly this entity.
    #[must_use]
    pub fn get(&self, entity: &QuotaEntity, key: QuotaKey) -> Option<f64> {
        self.by_entity.get(entity)?.get(&key).copied()
    }

    /// Sets a quota, or removes it for `None`.
    pub fn set(&mut self, entity: QuotaEntity, key: QuotaKey, value: Option<f64>) {
        if let Some(value) = value {
            self.by_entity.entry(entity).or_default().insert(key, value);
        } else if let Some(values) = self.by_entity.get_mut(&entity) {
            values.remove(&key);
            if values.is_empty() {
                self.by_entity.remove(&entity);
            }
        }
    }

    /// The quota of the first entity in [`QuotaClient::entities`] that has this key.
    #[must_use]
    pub fn for_client(&self, client: &QuotaClient, key: QuotaKey) -> Option<AppliedQuota> {
        client.entities().find_map(|entity| {
            let limit = self.get(&entity, key)?;
            Some(AppliedQuota { limit, budget: client.budget(&entity), entity })
        })
    }

    /// The `connection_creation_rate` of an address, or else that of the default.
    #[must_use]
    pub fn for_address(&self, address: IpAddr) -> Option<AppliedQuota> {
        let budget = QuotaEntity::ip(address);
        [budget.clone(), QuotaEntity::ip(EntityName::Default)].into_iter().find_map(|entity| {
            let limit = self.get(&entity, QuotaKey::ConnectionCreationRate)?;
            Some(AppliedQuota { limit, entity, budget: budget.clone() })
        })
    }

    pub(crate) fn replay(&mut self, record: &ClientQuotaRecord) {
        let entity = QuotaEntity::from_wire(&record.entity).expect("the entity was validated");
        let key = QuotaKey::from_name(&record.key).expect("the key was validated");
        self.set(entity, key, (!record.remove).then_some(record.value));
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = ClientQuotaRecord> {
        self.iter().map(|(entity, key, value)| record(entity, key, Some(value)))
    }
}

impl ClusterImage {}

fn record(entity: &QuotaEntity, key: QuotaKey, value: Option<f64>) -> ClientQuotaRecord {
    ClientQuotaRecord {
        entity: entity.to_wire(),
        key: key.name().to_owned(),
        value: value.unwrap_or(0.0),
        remove: value.is_none(),
    }
}

#[cfg(test)]
mod tests;
