//! Chooses and creates the ACLs of a restore.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode,
    acl::{Acl, AclFilter, PatternType, Permission, ResourceType},
    api::create_acls::AclCreation,
    limit,
    variation::Limit,
};

use super::{TopicChoice, target::Target};
use crate::Error;

/// The most ACLs in one request.
const ACLS_MAX: Limit = limit!(5_000, 1..=20);

/// The backup's ACLs that the cluster lacks: all, or those of the `chosen` topics.
pub(super) async fn missing(
    target: &Target,
    stored: &[AclCreation],
    chosen: Option<&[TopicChoice]>,
) -> Result<Vec<Acl>, Error> {
    let stored = parse(stored)?;
    if select(&stored, chosen, &BTreeSet::new()).is_empty() {
        return Ok(Vec::new());
    }

    match target.admin.describe_acls(&AclFilter::default()).await {
        Ok(existing) => Ok(select(&stored, chosen, &BTreeSet::from_iter(existing))),
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Err(Error::refused(
            "the backup has ACLs, but the cluster has no authorizer, so every client could read the records",
            "set authorizer.class.name on all nodes, or restore with --no-acls",
        )),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn create(target: &Target, acls: &[Acl]) -> Result<(), Error> {
    // An interrupted run must not leave an Allow without the Deny that limits it.
    let mut ordered = acls.to_vec();
    ordered.sort_by_key(|acl| acl.permission != Permission::Deny);

    for part in ordered.chunks(ACLS_MAX.get()) {
        let results = target.admin.create_acls(part).await?;
        if let Some(error) = results.into_iter().find_map(Result::err) {
            return Err(error.into());
        }
    }
    Ok(())
}

/// An ACL that is not understood may be a Deny, so none returns without it.
fn parse(stored: &[AclCreation]) -> Result<Vec<Acl>, Error> {
    let acls: Result<Vec<_>, _> = stored.iter().cloned().map(Acl::try_from).collect();
    acls.map_err(|error| {
        Error::refused(
            format!("the backup has an ACL that this release does not know: {error}"),
            "restore with --no-acls, after creating the ACLs by hand",
        )
    })
}

fn select(stored: &[Acl], chosen: Option<&[TopicChoice]>, existing: &BTreeSet<Acl>) -> Vec<Acl> {
    let wanted: BTreeSet<Acl> = match chosen {
        None => stored.iter().cloned().collect(),
        Some(choices) => {
            choices.iter().flat_map(|choice| of_topic(stored, choice, existing)).collect()
        }
    };
    wanted.difference(existing).cloned().collect()
}

/// The ACLs that cover a topic, as literal ones for its new name. A pattern would also open other topics.
fn of_topic(stored: &[Acl], choice: &TopicChoice, existing: &BTreeSet<Acl>) -> Vec<Acl> {
    let mut literal = Vec::new();
    for acl in stored {
        let covers = |name: &str| acl.covers_resource(ResourceType::Topic, name);
        let is_in_force = existing.contains(acl) && covers(choice.target.as_str());
        if covers(choice.source.as_str()) && !is_in_force {
            let mut copy = acl.clone();
            copy.resource_name = choice.target.to_string();
            copy.pattern_type = PatternType::Literal;
            literal.push(copy);
        }
    }
    literal
}

#[cfg(test)]
mod tests {
    use protocol::acl::Operation;

    use super::*;

    fn read(principal: &str, topic: &str) -> Acl {
        Acl::allow(principal, Operation::Read, ResourceType::Topic, topic)
    }

    #[test]
    fn whole_restore_adds_the_acls_that_the_cluster_lacks() {
        let stored = [read("User:a", "ord").prefixed(), read("User:b", "*")];
        let existing = BTreeSet::from([read("User:b", "*"), read("User:c", "other")]);
        assert_eq!(select(&stored, None, &existing), [read("User:a", "ord").prefixed()]);
    }

    #[test]
    fn chosen_topic_gets_literal_acls_for_its_new_name() {
        let deny = |topic| Acl::deny("User:d", Operation::All, ResourceType::Topic, topic);
        let stored = [
            read("User:a", "ord").prefixed(),
            read("User:b", "*"),
            read("User:c", "other"),
            deny("orders"),
            Acl::allow("User:e", Operation::Read, ResourceType::Group, "orders"),
        ];
        let chosen = [TopicChoice { source: "orders".into(), target: "copy".into() }];

        let into_empty = select(&stored, Some(chosen.as_slice()), &BTreeSet::new());
        assert_eq!(into_empty, [read("User:a", "copy"), read("User:b", "copy"), deny("copy")]);

        // The wildcard already covers the new name.
        let into_source = select(&stored, Some(chosen.as_slice()), &BTreeSet::from(stored.clone()));
        assert_eq!(into_source, [read("User:a", "copy"), deny("copy")]);
    }

    #[test]
    fn unknown_acl_refuses_all() {
        let known = AclCreation::from(read("User:a", "t"));
        let unknown = AclCreation { operation: 99, ..known.clone() };
        assert!(matches!(parse(&[known, unknown]), Err(Error::Refused { .. })));
    }
}
