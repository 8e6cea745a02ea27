//! Restores the configs, users and quotas of a whole cluster. A value that the cluster has stays.

use std::collections::BTreeMap;

use archive::{ConfigValue, Note, NoteKind, ResourceConfigs};
use client::admin::{ConfigChange, QuotaChanges, Quotas, ResourceId, ResourceKind};
use protocol::{
    ErrorCode,
    api::{
        alter_client_quotas::EntryData,
        describe_configs::{
            DescribeConfigsResourceResult, RESOURCE_BROKER, RESOURCE_CLIENT_METRICS,
            RESOURCE_GROUP, SOURCE_CLIENT_METRICS, SOURCE_DYNAMIC_DEFAULT_BROKER, SOURCE_GROUP,
        },
        restore_users::{RestoreUsersRequest, StoredCredential, StoredCredentialResult},
    },
    limit,
    quota::{QuotaEntity, QuotaKey},
    variation::Limit,
};

use super::{
    RestoreReport,
    target::{Target, check, check_count},
};
use crate::Error;

/// The most users, or entities with quotas, in one request.
const ENTRIES_MAX: Limit = limit!(500, 1..=4);

/// The prefixes of the brokers' defaults that make topics delete records.
const DELETING_KEYS: [&str; 2] = ["log.retention.", "log.cleanup.policy"];

/// The sources of the values that a resource has itself.
const OWN_SOURCES: [i8; 3] = [SOURCE_DYNAMIC_DEFAULT_BROKER, SOURCE_GROUP, SOURCE_CLIENT_METRICS];

const USERS_API: &str = "RestoreUsers";

pub(super) struct ClusterSettings {
    pub(super) configs: Vec<ResourceConfigs>,
    pub(super) quotas: Vec<EntryData>,
    pub(super) credentials: Vec<StoredCredential>,
    /// Whether the cluster has topics of its own, to which the brokers' defaults would apply.
    pub(super) has_other_topics: bool,
}

impl ClusterSettings {
    /// The quotas come last, since they may slow down this client.
    pub(super) async fn restore(
        &self,
        target: &Target,
        validate_only: bool,
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        for stored in &self.configs {
            Box::pin(self.restore_configs(target, stored, validate_only, report)).await?;
        }
        self.restore_users(target, validate_only, report).await?;
        self.restore_quotas(target, validate_only, report).await
    }

    async fn restore_configs(
        &self,
        target: &Target,
        stored: &ResourceConfigs,
        validate_only: bool,
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        let kind = match stored.resource_type {
            RESOURCE_BROKER if stored.name.is_empty() => ResourceKind::Broker,
            RESOURCE_GROUP => ResourceKind::Group,
            RESOURCE_CLIENT_METRICS => ResourceKind::ClientMetrics,
            other => {
                let detail = format!("the configs of resource type {other} are not restored");
                report.notes.push(left_out(&stored.name, detail));
                return Ok(());
            }
        };
        let resource = ResourceId::new(kind, stored.name.as_str());
        let existing = target.admin.describe_resource_configs(&resource).await?;
        let (changes, notes) =
            config_changes(&resource, &stored.configs, &existing, self.has_other_topics);
        report.notes.extend(notes);
        if changes.is_empty() {
            return Ok(());
        }

        // Some keys are valid only together. If the cluster refuses that, each is tried alone.
        let together =
            target.admin.alter_resource_configs(&resource, &changes, validate_only).await;
        let mut is_changed = invalid_value(together)?.is_none();
        if !is_changed {
            for change in changes.chunks(1) {
                let alone =
                    target.admin.alter_resource_configs(&resource, change, validate_only).await;
                match invalid_value(alone)? {
                    None => is_changed = true,
                    Some(error) => {
                        let detail = format!("{} is not restored: {error}", change[0].key);
                        report.notes.push(left_out(&resource, detail));
                    }
                }
            }
        }
        report.config_count += usize::from(is_changed);
        Ok(())
    }

    async fn restore_users(
        &self,
        target: &Target,
        validate_only: bool,
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        // A user's credentials share a request, or the first would count as another one that the user has.
        let mut by_name: BTreeMap<String, Vec<StoredCredential>> = BTreeMap::new();
        for credential in &self.credentials {
            by_name.entry(credential.name.clone()).or_default().push(credential.clone());
        }
        let users: Vec<_> = by_name.into_values().collect();

        for part in users.chunks(ENTRIES_MAX.get()) {
            let request = RestoreUsersRequest { credentials: part.concat(), validate_only };
            let mut retries = target.retries();
            let results = loop {
                match send_users(target, &request).await {
                    Ok(results) => break results,
                    Err(error) => retries.wait_if_retriable(error).await?,
                }
            };

            for (credential, result) in request.credentials.iter().zip(results) {
                let name = &credential.name;
                if result.error_code.is_none() {
                    report.users.push(name.clone());
                } else {
                    let detail = "it keeps the other password that it has in the cluster";
                    report.notes.push(left_out(format!("user {name}"), detail));
                }
            }
        }
        report.users.dedup();
        report.notes.dedup();
        Ok(())
    }

    async fn restore_quotas(
        &self,
        target: &Target,
        validate_only: bool,
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        if self.quotas.is_empty() {
            return Ok(());
        }
        let existing = target.admin.describe_client_quotas(&QuotaEntity::default()).await?;
        let (changes, notes) = quota_changes(&self.quotas, &existing);
        report.notes.extend(notes);

        let changes: Vec<_> = changes.into_iter().collect();
        for part in changes.chunks(ENTRIES_MAX.get()) {
            let part: QuotaChanges = part.iter().cloned().collect();
            for (entity, result) in target.admin.alter_client_quotas(&part, validate_only).await? {
                match invalid_value(result)? {
                    None => report.quota_count += 1,
                    Some(error) => {
                        let detail = format!("its quotas are not restored: {error}");
                        report.notes.push(left_out(entity, detail));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Each result is a success or DUPLICATE_RESOURCE.
async fn send_users(
    target: &Target,
    request: &RestoreUsersRequest,
) -> Result<Vec<StoredCredentialResult>, client::Error> {
    let response = target.call(request).await?;
    check(response.error_code, USERS_API, response.error_message.as_deref())?;
    check_count(USERS_API, request.credentials.len(), response.results.len())?;

    for (credential, result) in request.credentials.iter().zip(&response.results) {
        if result.error_code != ErrorCode::DuplicateResource {
            let subject = format!("user {}", credential.name);
            check(result.error_code, subject, result.error_message.as_deref())?;
        }
    }
    Ok(response.results)
}

/// Separates the refusal of a value, which is only noted, from a failure. A backup of Apache Kafka may have such values.
fn invalid_value(result: Result<(), client::Error>) -> Result<Option<client::Error>, Error> {
    let Err(error) = result else { return Ok(None) };
    match error.code() {
        Some(ErrorCode::InvalidConfig | ErrorCode::InvalidRequest | ErrorCode::PolicyViolation) => {
            Ok(Some(error))
        }
        _ => Err(error.into()),
    }
}

fn config_changes(
    resource: &ResourceId,
    stored: &[ConfigValue],
    existing: &[DescribeConfigsResourceResult],
    has_other_topics: bool,
) -> (Vec<ConfigChange>, Vec<Note>) {
    let (mut changes, mut notes) = (Vec::new(), Vec::new());
    for ConfigValue { name, value, .. } in stored {
        // Kafka and release 0.4.0 store this default by themselves. It would override the cluster's safer one.
        if name == metadata::config::MIN_INSYNC_REPLICAS && value == "1" {
            continue;
        }

        let own = existing
            .iter()
            .find(|entry| entry.name == *name && OWN_SOURCES.contains(&entry.config_source));
        let may_delete = DELETING_KEYS.iter().any(|prefix| name.starts_with(prefix));

        let reason = match own {
            Some(entry) if entry.value.as_ref() == Some(value) => continue,
            Some(_) => "the cluster has another value",
            None if may_delete && has_other_topics => {
                "it could delete records of the cluster's other topics"
            }
            None => {
                changes.push(ConfigChange::set(name.as_str(), value.as_str()));
                continue;
            }
        };
        notes.push(left_out(resource, format!("{name}={value} is not restored: {reason}")));
    }
    (changes, notes)
}

fn quota_changes(stored: &[EntryData], existing: &Quotas) -> (QuotaChanges, Vec<Note>) {
    let (mut changes, mut notes) = (QuotaChanges::new(), Vec::new());
    for entry in stored {
        let entity = match QuotaEntity::from_wire(&entry.entity) {
            Ok(entity) => entity,
            Err(reason) => {
                notes.push(left_out("quotas", reason));
                continue;
            }
        };

        for op in entry.ops.iter().filter(|op| !op.remove) {
            let key = QuotaKey::from_name(&op.key);
            let own = key.and_then(|key| existing.get(&entity)?.get(&key).copied());
            let reason = match (key, own) {
                (None, _) => "the key is unknown",
                (_, Some(kept)) if kept == op.value => continue,
                (_, Some(_)) => "the cluster has another value",
                (Some(key), None) => {
                    changes.entry(entity.clone()).or_default().insert(key, Some(op.value));
                    continue;
                }
            };
            let detail = format!("{}={} is not restored: {reason}", op.key, op.value);
            notes.push(left_out(&entity, detail));
        }
    }
    (changes, notes)
}

fn left_out(subject: impl std::fmt::Display, detail: impl Into<String>) -> Note {
    Note::new(NoteKind::LeftOut, subject.to_string(), detail)
}

#[cfg(test)]
mod tests {
    use protocol::api::{alter_client_quotas::OpData, describe_configs::SOURCE_DEFAULT};

    use super::*;

    #[test]
    fn default_of_the_brokers_stays_and_deletes_no_other_topics_records() {
        let stored = ["same", "other", "unset", "log.retention.ms"].map(|name| ConfigValue {
            name: name.to_owned(),
            value: "1".to_owned(),
            is_inherited: false,
        });
        let existing = [
            ("same", "1", SOURCE_DYNAMIC_DEFAULT_BROKER),
            ("other", "2", SOURCE_DYNAMIC_DEFAULT_BROKER),
            ("unset", "2", SOURCE_DEFAULT),
        ]
        .map(|(name, value, config_source)| DescribeConfigsResourceResult {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            config_source,
            ..Default::default()
        });
        let resource = ResourceId::new(ResourceKind::Broker, "");

        let (changes, notes) = config_changes(&resource, &stored, &existing, false);
        assert_eq!(changes, ["unset", "log.retention.ms"].map(|key| ConfigChange::set(key, "1")));
        assert_eq!(notes.len(), 1);

        let (changes, notes) = config_changes(&resource, &stored, &existing, true);
        assert_eq!((changes, notes.len()), (vec![ConfigChange::set("unset", "1")], 2));
    }

    #[test]
    fn default_minimum_isr_is_restored_only_above_1() {
        let resource = ResourceId::new(ResourceKind::Broker, "");
        for (value, expected) in [("1", 0), ("3", 1)] {
            let name = "min.insync.replicas".to_owned();
            let stored = [ConfigValue { name, value: value.to_owned(), is_inherited: false }];
            assert_eq!(config_changes(&resource, &stored, &[], false).0.len(), expected);
        }
    }

    #[test]
    fn quota_that_exists_stays() {
        let alice = QuotaEntity::user("alice");
        let ops = ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "unknown"]
            .map(|key| OpData { key: key.to_owned(), value: 5.0, remove: false });
        let stored = [EntryData { entity: alice.to_wire(), ops: ops.into() }];
        let own = [(QuotaKey::ProducerByteRate, 5.0), (QuotaKey::ConsumerByteRate, 6.0)];

        let existing = Quotas::from([(alice.clone(), BTreeMap::from(own))]);
        let (changes, notes) = quota_changes(&stored, &existing);
        let missing = BTreeMap::from([(QuotaKey::RequestPercentage, Some(5.0))]);
        assert_eq!((changes, notes.len()), (QuotaChanges::from([(alice, missing)]), 2));
    }
}
