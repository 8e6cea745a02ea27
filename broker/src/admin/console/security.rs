//! `/api/acls`, `/api/users` and `/api/quotas`, from the local metadata image.
//!
//! Each list may have 100,000 entries, so it is filtered and sorted on the blocking pool.

use std::{cmp::Ordering, collections::BTreeMap, sync::Arc};

use base::{
    runtime::blocking,
    security::{Operation, Resource},
};
use metadata::ClusterImage;
use protocol::{
    ScramMechanism,
    acl::{Acl, PatternType, Permission, ResourceType},
    quota::{EntityName, QuotaEntity, QuotaKey},
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{error::ApiError, listing::Listing, query::Query, source::Source};

#[derive(Serialize)]
struct AclRow<'a> {
    principal: &'a str,
    host: &'a str,
    operation: &'static str,
    is_allowed: bool,
    resource_type: &'static str,
    is_prefixed: bool,
    resource_name: &'a str,
}

impl<'a> AclRow<'a> {
    fn new(acl: &'a Acl) -> Self {
        Self {
            principal: &acl.principal,
            host: &acl.host,
            operation: acl.operation.name(),
            is_allowed: acl.permission == Permission::Allow,
            resource_type: acl.resource_type.name(),
            is_prefixed: acl.pattern_type == PatternType::Prefixed,
            resource_name: &acl.resource_name,
        }
    }

    fn texts(&self) -> [&str; 5] {
        [self.principal, self.resource_name, self.host, self.operation, self.resource_type]
    }

    fn compare(&self, other: &Self, column: &str) -> Ordering {
        match column {
            "permission" => self.is_allowed.cmp(&other.is_allowed),
            "operation" => self.operation.cmp(other.operation),
            "type" => self.resource_type.cmp(other.resource_type),
            "name" => self.resource_name.cmp(other.resource_name),
            "host" => self.host.cmp(other.host),
            _ => self.principal.cmp(other.principal),
        }
    }
}

/// Like DescribeAcls, it lists nothing without an authorizer, and hides no resource's name.
pub(super) async fn acls(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    source.require(Operation::Describe, Resource::Cluster)?;
    let columns = ["principal", "permission", "operation", "type", "name", "host"];
    let listing = Listing::parse(query, &columns)?;
    let permission = Permission::from_name(query.choice("show", &["all", "allow", "deny"])?);
    let principal = query.text("principal").map(str::to_owned);
    let settings = source.broker.config.authorizer.as_ref();
    let has_authorizer = settings.is_some();
    let mut body = off_the_worker(source, move |image| {
        let selected = image.acls().iter().filter(|acl| {
            has_authorizer
                && permission.is_none_or(|it| it == acl.permission)
                && principal.as_ref().is_none_or(|it| acl.covers_principal(it))
        });
        let rows = selected.map(AclRow::new);
        let rows = rows.filter(|row| row.texts().iter().any(|text| listing.matches(text)));
        json!(listing.page(rows.collect(), |a, b| a.compare(b, listing.sort)))
    })
    .await?;
    body["has_authorizer"] = json!(has_authorizer);
    body["authorizer"] = json!(settings.filter(|_| source.viewer.sees_configs()).map(|it| {
        json!({ "super_users": it.super_users, "allows_without_acls": it.allows_without_acls })
    }));
    body["operations"] = json!(operations_by_resource_type());
    Ok(body)
}

/// The operations that the dialog for a new ACL offers.
fn operations_by_resource_type() -> Vec<(&'static str, Vec<&'static str>)> {
    let names = |kind: &ResourceType| {
        let operations = kind.operations().iter().chain([&Operation::All]);
        (kind.name(), operations.map(|operation| operation.name()).collect::<Vec<_>>())
    };
    ResourceType::VALUES.iter().map(names).collect()
}

#[derive(Serialize)]
struct UserRow<'a> {
    name: &'a str,
    /// The iteration count of each mechanism that the user has.
    iterations: BTreeMap<&'static str, i32>,
}

pub(super) async fn users(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    source.require(Operation::Describe, Resource::Cluster)?;
    let listing = Listing::parse(query, &["name"])?;
    off_the_worker(source, move |image| {
        let names = image.scram_users().filter(|name| listing.matches(name));
        let rows = names.map(|name| UserRow { name, iterations: BTreeMap::new() });
        let mut page = listing.page(rows.collect(), |a, b| a.name.cmp(b.name));
        for row in &mut page.rows {
            for mechanism in ScramMechanism::ALL {
                let credential = image.scram_credential(row.name, *mechanism);
                row.iterations.extend(credential.map(|it| (mechanism.name(), it.iterations)));
            }
        }
        json!(page)
    })
    .await
}

#[derive(Serialize)]
struct QuotaRow<'a> {
    #[serde(skip)]
    order: &'a QuotaEntity,
    /// The name of each part, by entity type. As on the wire, the default is null, which no name is.
    entity: BTreeMap<&'static str, Option<&'a str>>,
    values: BTreeMap<&'static str, f64>,
}

pub(super) async fn quotas(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    source.require(Operation::DescribeConfigs, Resource::Cluster)?;
    let keys = QuotaKey::ALL.iter().map(|key| key.name());
    let listing = Listing::parse(query, &["entity"].into_iter().chain(keys).collect::<Vec<_>>())?;
    let user = query.text("user").map(str::to_owned);
    off_the_worker(source, move |image| {
        let is_selected = |entity: &QuotaEntity| {
            user.as_ref().is_none_or(|user| can_apply(entity, user))
                && entity
                    .parts()
                    .any(|(_, name)| listing.matches(name.as_str().unwrap_or("default")))
        };
        let mut rows: Vec<QuotaRow<'_>> = Vec::new();
        for (entity, key, value) in image.client_quotas().iter().filter(|it| is_selected(it.0)) {
            match rows.last_mut().filter(|row| row.order == entity) {
                Some(row) => _ = row.values.insert(key.name(), value),
                None => rows.push(QuotaRow {
                    order: entity,
                    entity: entity.parts().map(|(kind, name)| (kind, name.as_str())).collect(),
                    values: [(key.name(), value)].into(),
                }),
            }
        }
        let value = |row: &QuotaRow<'_>| row.values.get(listing.sort).copied().unwrap_or(f64::MIN);
        json!(listing.page(rows, |a, b| match listing.sort {
            "entity" => a.order.cmp(b.order),
            _ => value(a).total_cmp(&value(b)),
        }))
    })
    .await
}

/// Whether an entity matches a user with some client id.
fn can_apply(entity: &QuotaEntity, user: &str) -> bool {
    let named = entity.user.as_ref().and_then(EntityName::as_str);
    entity.ip.is_none() && named.is_none_or(|named| named == user)
}

async fn off_the_worker(
    source: &Source<'_>,
    list: impl FnOnce(&ClusterImage) -> Value + Send + 'static,
) -> Result<Value, ApiError> {
    let image = Arc::clone(&source.image);
    let listed = blocking::spawn(move || list(&image)).await;
    listed.map_err(|error| ApiError::unavailable(format!("the list failed: {error}")))
}
