//! The access that principals gain when records return under another topic name.
//!
//! ACLs go by name, so records that only a few could read may become readable by many.

use std::{collections::BTreeSet, net::IpAddr};

use client::Admin;
use protocol::{
    ErrorCode, TopicName,
    acl::{
        Access, Acl, AclFilter, Explanation, Operation, PatternFilter, ResourceType, WILDCARD,
        WILDCARD_PRINCIPAL,
    },
};
use serde::Serialize;

use crate::{Error, output::Table, printable::printable};

/// The operations that a principal may perform under the new name, but not under an old one.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct AccessGain {
    /// `User:*` stands for every user whom no ACL names.
    principal: String,
    host: String,
    operations: Vec<&'static str>,
}

/// The ACLs of the old names and of the new one.
struct Rules {
    acls: Vec<Acl>,
    /// `allow.everyone.if.no.acl.found`.
    allows_without_acls: bool,
}

/// Reads the ACLs, and compares the names. Nobody gains anything without an authorizer.
pub(crate) async fn fetch(
    admin: &Admin,
    old_names: &[TopicName],
    new_name: &TopicName,
) -> Result<Vec<AccessGain>, Error> {
    if old_names.iter().all(|old_name| old_name == new_name) {
        return Ok(Vec::new());
    }

    let mut rules = Rules { acls: Vec::new(), allows_without_acls: false };
    for name in BTreeSet::from_iter(old_names.iter().chain([new_name])) {
        let filter = AclFilter::resource(ResourceType::Topic, name.as_str(), PatternFilter::Match);
        let acls = match admin.describe_acls(&filter).await {
            Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
                return Ok(Vec::new());
            }
            acls => acls?,
        };

        // The broker's decision for a name without ACLs reveals its setting.
        if acls.is_empty() {
            let anyone = topic_access(WILDCARD_PRINCIPAL, WILDCARD, Operation::Read, name);
            rules.allows_without_acls = admin.explain_authorization(&anyone).await?.is_allowed;
        }
        rules.acls.extend(acls);
    }
    Ok(rules.gains(old_names, new_name))
}

impl Rules {
    fn gains(&self, old_names: &[TopicName], new_name: &TopicName) -> Vec<AccessGain> {
        let gained = |principal: &str, host: &str| -> Vec<&'static str> {
            let allows = |operation: Operation, name: &TopicName| {
                let access = topic_access(principal, host, operation, name);
                Explanation::from_acls(access, &self.acls, self.allows_without_acls).is_allowed
            };
            let is_gained = |operation: &Operation| {
                allows(*operation, new_name) && !old_names.iter().all(|old| allows(*operation, old))
            };
            let operations = ResourceType::Topic.operations().iter().copied();
            operations.filter(is_gained).map(Operation::name).collect()
        };

        let named = self.acls.iter().map(|acl| acl.principal.as_str());
        let mut gains = Vec::new();
        for principal in BTreeSet::from_iter(named.chain([WILDCARD_PRINCIPAL])) {
            let from_any_host = gained(principal, WILDCARD);
            let own_acls = self.acls.iter().filter(|acl| acl.covers_principal(principal));
            let hosts = own_acls.map(|acl| acl.host.as_str()).chain([WILDCARD]);

            for host in BTreeSet::from_iter(hosts) {
                let mut operations = gained(principal, host);
                operations.retain(|name| host == WILDCARD || !from_any_host.contains(name));
                if !operations.is_empty() {
                    let (principal, host) = (principal.to_owned(), host.to_owned());
                    gains.push(AccessGain { principal, host, operations });
                }
            }
        }
        gains
    }
}

/// An access from an ACL's host: its address, its network's, or for `*` one that no ACL names.
fn topic_access(principal: &str, host: &str, operation: Operation, name: &TopicName) -> Access {
    let address: Option<IpAddr> = host.split('/').next().and_then(|text| text.parse().ok());
    Access::new(principal, operation, ResourceType::Topic, name.as_str()).with_host(address)
}

/// A paragraph for a command's report. It is empty if nobody gains access.
pub(crate) fn text(gains: &[AccessGain], new_name: &str) -> String {
    if gains.is_empty() {
        return String::new();
    }

    let mut table = Table::new(["PRINCIPAL", "HOST", "GAINS"]);
    for AccessGain { principal, host, operations } in gains {
        table.row([printable(principal), printable(host), operations.join(", ")]);
    }
    format!("\nThe ACLs of {} give more access to these records:\n{table}", printable(new_name))
}

#[cfg(test)]
mod tests {
    use protocol::acl::Operation::{Describe, Read};

    use super::*;

    fn allow(user: &str, operation: Operation, topic: &str) -> Acl {
        Acl::allow(format!("User:{user}"), operation, ResourceType::Topic, topic)
    }

    /// The principals and hosts that gain Read when `secret` becomes `public`.
    fn new_readers(acls: Vec<Acl>, allows_without_acls: bool) -> Vec<String> {
        let gains = Rules { acls, allows_without_acls }.gains(&["secret".into()], &"public".into());
        let readers = gains.iter().filter(|gain| gain.operations.contains(&Read.name()));
        readers.map(|gain| format!("{} {}", gain.principal, gain.host)).collect()
    }

    #[test]
    fn only_access_that_the_old_name_lacks_is_gained() {
        let acls = vec![
            allow("alice", Read, "*"),
            allow("bob", Describe, "secret"),
            allow("bob", Read, "pub").prefixed(),
            allow("carol", Read, "secret"),
            allow("dave", Read, "public").with_host("10.0.0.0/8"),
        ];

        assert_eq!(new_readers(acls, false), ["User:bob *", "User:dave 10.0.0.0/8"]);
    }

    #[test]
    fn escaping_a_deny_is_a_gain() {
        let deny = Acl::deny("User:eve", Read, ResourceType::Topic, "secret");

        assert_eq!(new_readers(vec![allow("*", Read, "*"), deny], false), ["User:eve *"]);
    }

    #[test]
    fn name_without_acls_may_be_open_to_everyone() {
        let acls = vec![allow("alice", Read, "secret")];

        assert_eq!(new_readers(acls.clone(), true), ["User:* *"]);
        assert!(new_readers(acls, false).is_empty());
    }
}
