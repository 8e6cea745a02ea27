//! The actions that create and delete ACLs.
//!
//! Each needs a confirmation. Even an Allow can lock clients out: with
//! `allow.everyone.if.no.acl.found`, a resource's first ACL closes it to all others.

use std::collections::{BTreeMap, BTreeSet};

use base::security::Resource;
use hyper::StatusCode;
use protocol::{
    acl::{
        Acl, AclFilter, HostPattern, Operation, PatternType, Permission, ResourceType, WILDCARD,
    },
    api::{create_acls::CreateAclsRequest, delete_acls::DeleteAclsRequest},
};
use serde::Deserialize;
use serde_json::Value;

use super::{
    STRING_BYTES_MAX,
    actor::{Actor, no_result},
    check_confirmation, check_limit,
    failure::{Failure, report_parts},
};

/// The ACLs of one principal, host and resource pattern: one for each operation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Change {
    principal: String,
    host: String,
    operations: BTreeSet<String>,
    is_allowed: bool,
    resource_type: String,
    is_prefixed: bool,
    resource_name: String,
    /// The principal.
    confirm: Option<String>,
}

impl Change {
    fn to_acls(&self) -> Result<BTreeSet<Acl>, Failure> {
        for text in [&self.principal, &self.host, &self.resource_name] {
            check_limit("bytes in a field of an ACL", text.len(), STRING_BYTES_MAX)?;
        }
        if self.operations.is_empty() {
            return Err(Failure::invalid("no operation is given"));
        }

        let permission = if self.is_allowed { Permission::Allow } else { Permission::Deny };
        let resource_type = ResourceType::from_name(&self.resource_type).ok_or_else(|| {
            Failure::invalid(format!("{:?} is not a type of resource", self.resource_type))
        })?;

        let mut acls = BTreeSet::new();
        for name in &self.operations {
            let unknown = || Failure::invalid(format!("{name:?} is not an operation"));
            let operation = Operation::from_name(name).ok_or_else(unknown)?;
            let (principal, resource) = (&self.principal, &self.resource_name);
            let acl = Acl::new(permission, principal, operation, resource_type, resource)
                .with_host(&self.host);
            acls.insert(if self.is_prefixed { acl.prefixed() } else { acl });
        }
        Ok(acls)
    }
}

pub(super) async fn create(actor: &Actor<'_>, action: Change) -> Result<Value, Failure> {
    let acls = confirmed_acls(actor, &action)?;
    acls.iter().try_for_each(check_can_apply)?;

    let request = CreateAclsRequest { creations: acls.iter().cloned().map(Into::into).collect() };
    let response = actor.send(actor.forwarder()?, &request).await?;

    let mut results = BTreeMap::new();
    for (index, acl) in acls.iter().enumerate() {
        let created = response.results.get(index).ok_or_else(no_result).and_then(|result| {
            let message = result.error_message.as_deref();
            actor.check_on_cluster(result.error_code, message, Operation::Alter)
        });
        results.insert(acl.operation, created);
    }
    report_parts(&results)
}

/// Each filter names every field, so it matches only its own ACL, also if a field is `*`.
pub(super) async fn delete(actor: &Actor<'_>, action: Change) -> Result<Value, Failure> {
    let acls = confirmed_acls(actor, &action)?;

    let filters = acls.iter().map(|acl| AclFilter::from(acl.clone()).into()).collect();
    let response = actor.send(actor.forwarder()?, &DeleteAclsRequest { filters }).await?;

    let mut results = BTreeMap::new();
    for (index, acl) in acls.iter().enumerate() {
        let deleted = response.filter_results.get(index).ok_or_else(no_result).and_then(|result| {
            let message = result.error_message.as_deref();
            actor.check_on_cluster(result.error_code, message, Operation::Alter)?;
            match result.matching_acls.is_empty() {
                true => Err(Failure::new(StatusCode::NOT_FOUND, "the ACL does not exist")),
                false => Ok(()),
            }
        });
        results.insert(acl.operation, deleted);
    }
    report_parts(&results)
}

/// The action's ACLs, which it adds to the audit line.
fn confirmed_acls(actor: &Actor<'_>, action: &Change) -> Result<BTreeSet<Acl>, Failure> {
    actor.entry.set_resource(Resource::Cluster);
    let acls = action.to_acls()?;
    for acl in &acls {
        actor.entry.add(format!("[{acl}]"));
    }

    let effect = "a change of ACLs may lock clients out or let others in";
    check_confirmation(action.confirm.as_deref(), &action.principal, effect)?;
    Ok(acls)
}

/// Refuses an ACL that the controller would store, as Kafka's does, but that no request can match.
fn check_can_apply(acl: &Acl) -> Result<(), Failure> {
    let Acl { host, operation, resource_type, resource_name, pattern_type, .. } = acl;
    if *operation != Operation::All && !resource_type.operations().contains(operation) {
        let message = format!("no request needs {operation} on a {resource_type} resource");
        return Err(Failure::invalid(message));
    }

    // No topic has a `*` in its name, so a Deny for `orders*` would protect nothing.
    let is_wildcard = *pattern_type == PatternType::Literal && resource_name == WILDCARD;
    if *resource_type == ResourceType::Topic && resource_name.contains('*') && !is_wildcard {
        return Err(Failure::invalid(format!(
            "no topic matches {resource_name:?}; use a prefix without *, or the literal name * for \
             all topics"
        )));
    }

    match HostPattern::parse(host) {
        Some(_) => Ok(()),
        None => Err(Failure::invalid(format!(
            "the host {host:?} is neither *, an IP address nor a range such as 10.0.0.0/8"
        ))),
    }
}
