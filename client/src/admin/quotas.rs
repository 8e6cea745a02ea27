//! Describes, sets and removes client quotas (KIP-546).

use std::collections::BTreeMap;

use protocol::{
    ErrorCode,
    api::{
        alter_client_quotas::{AlterClientQuotasRequest, EntryData, EntryResult, OpData},
        describe_client_quotas::{
            ComponentData, DescribeClientQuotasRequest, MATCH_DEFAULT, MATCH_EXACT,
        },
    },
    quota::{EntityName, QuotaEntity, QuotaKey},
};

use super::{Admin, ResourceResult};
use crate::error::Error;

/// The quotas of each entity.
pub type Quotas = BTreeMap<QuotaEntity, BTreeMap<QuotaKey, f64>>;

/// The new quotas of each entity. `None` removes a quota, and keys that are absent stay as they are.
pub type QuotaChanges = BTreeMap<QuotaEntity, BTreeMap<QuotaKey, Option<f64>>>;

impl Admin {
    /// The quotas of the entities that have all parts of `filter`: a user's include those of its
    /// client ids, and the default filter selects all. Keys and entity types that this build does not
    /// know are left out.
    ///
    /// ```no_run
    /// use client::protocol::quota::QuotaEntity;
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// for (entity, quotas) in admin.describe_client_quotas(&QuotaEntity::user("alice")).await? {
    ///     println!("{entity}: {quotas:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// CLUSTER_AUTHORIZATION_FAILED without DescribeConfigs on the cluster, or if no broker responds.
    pub async fn describe_client_quotas(&self, filter: &QuotaEntity) -> Result<Quotas, Error> {
        let component = |(kind, name): (&str, &EntityName)| ComponentData {
            entity_type: kind.to_owned(),
            match_type: if name.as_str().is_some() { MATCH_EXACT } else { MATCH_DEFAULT },
            _match: name.as_str().map(str::to_owned),
        };
        let components = filter.parts().map(component).collect();
        let request = DescribeClientQuotasRequest { components, strict: false };
        let describe = || async {
            let response = self.call(&request).await?;
            let message = response.error_message.as_deref();
            Error::check(response.error_code, "DescribeClientQuotas", message)?;
            Ok(response.entries.unwrap_or_default())
        };
        let entries = self.cluster.retry(describe).await?.into_iter();
        let known = entries.filter_map(|entry| {
            let values = entry.values.iter();
            let values = values.filter_map(|it| Some((QuotaKey::from_name(&it.key)?, it.value)));
            Some((QuotaEntity::from_wire(&entry.entity).ok()?, values.collect()))
        });
        Ok(known.collect())
    }

    /// Sets and removes quotas. The changes of one entity succeed or fail together. With
    /// `validate_only`, only checks the request.
    ///
    /// ```no_run
    /// use client::protocol::quota::{QuotaEntity, QuotaKey};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let quotas = [(QuotaKey::ProducerByteRate, Some(1e6)), (QuotaKey::ConsumerByteRate, None)];
    /// let changes = [(QuotaEntity::user("alice"), quotas.into())].into();
    /// for (_, result) in admin.alter_client_quotas(&changes, false).await? {
    ///     result?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds. An entity's own result is INVALID_REQUEST for a key or value that does
    /// not fit it, and CLUSTER_AUTHORIZATION_FAILED without AlterConfigs on the cluster.
    pub async fn alter_client_quotas(
        &self,
        changes: &QuotaChanges,
        validate_only: bool,
    ) -> Result<BTreeMap<QuotaEntity, Result<(), Error>>, Error> {
        let send = |remaining: Vec<QuotaEntity>| async move {
            let entries = remaining.iter().map(|entity| entry(entity, &changes[entity])).collect();
            let response = self.call(&AlterClientQuotasRequest { entries, validate_only }).await?;
            Ok(response.entries.into_iter().filter_map(resource_result).collect())
        };
        self.call_per_resource(changes.keys().cloned(), QuotaEntity::to_string, send).await
    }

    /// Whether a retry after `error` would wait for the quota for longer than `time_left`.
    pub(super) async fn is_throttled_beyond(
        &self,
        error: &Error,
        time_left: std::time::Duration,
    ) -> bool {
        error.code() == Some(ErrorCode::ThrottlingQuotaExceeded)
            && self.cluster.any().await.is_ok_and(|it| it.throttle_time() > time_left)
    }
}

fn entry(entity: &QuotaEntity, changes: &BTreeMap<QuotaKey, Option<f64>>) -> EntryData {
    let op = |(key, value): (&QuotaKey, &Option<f64>)| OpData {
        key: key.name().to_owned(),
        value: value.unwrap_or(0.0),
        remove: value.is_none(),
    };
    EntryData { entity: entity.to_wire(), ops: changes.iter().map(op).collect() }
}

fn resource_result(result: EntryResult) -> Option<ResourceResult<QuotaEntity, ()>> {
    let resource = QuotaEntity::from_wire(&result.entity).ok()?;
    Some(ResourceResult {
        resource,
        code: result.error_code,
        message: result.error_message,
        value: (),
    })
}
