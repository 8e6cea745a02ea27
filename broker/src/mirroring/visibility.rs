//! Checks that the source hides nothing from the mirror's user. Kafka leaves a topic or a group that the user may not
//! describe out of its listings, without an error.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, TopicName,
    acl::{PatternType, ResourceType, WILDCARD},
};

use super::{
    Mirror, Problem,
    acls::SourceAcls,
    comparison::{Comparison, listed},
    problem,
    topics::Scope,
};

/// Stands for the topics that no ACL names.
const ANY_TOPIC: &str = "--ottla-mirror-visibility-check";

/// The most names that one check tries.
const PROBES_MAX: usize = 10_000;

pub(super) async fn check(
    mirror: &Mirror,
    acls: &SourceAcls,
    in_scope: Scope<'_>,
    comparison: &mut Comparison,
) -> Result<(), Problem> {
    let acls = match acls {
        SourceAcls::Disabled => return Ok(()),
        SourceAcls::Unreadable(_) => {
            comparison.warn("visibility", problem(
                "the source may hide groups and topics from the mirror's user, which cannot read its ACLs",
                "grant that user Describe on the source's cluster, or compare the counts with the source's",
            ));
            return Ok(());
        }
        // That takes Describe on the cluster, with which ListGroups has all groups.
        SourceAcls::All(acls) => acls,
    };
    // The rights on any topic follow from those on the names and prefixes that the ACLs have.
    let image = mirror.context.cluster.metadata.owned_image();
    let is_unknown = |name: &&str| {
        *name != WILDCARD
            && image.topics().get(name).is_none()
            && !mirror.config.excludes_topic(name)
    };
    let of_topics = acls.iter().filter(|acl| acl.resource_type == ResourceType::Topic);
    let relevant = of_topics.filter(|acl| {
        acl.pattern_type == PatternType::Prefixed
            || mirror.config.selects_topic(&acl.resource_name) && in_scope(&acl.resource_name)
    });
    let names: BTreeSet<_> =
        relevant.map(|acl| acl.resource_name.as_str()).filter(is_unknown).collect();
    let probes: Vec<TopicName> =
        names.iter().take(PROBES_MAX).chain([&ANY_TOPIC]).map(|it| (*it).into()).collect();
    let topics = mirror.source.metadata(Some(&probes)).await?.topics;
    let denied = topics
        .iter()
        .filter(|it| it.error_code == ErrorCode::TopicAuthorizationFailed)
        .filter_map(|it| it.name.as_ref());
    let denied = denied
        .map(|it| if it.as_str() == ANY_TOPIC { "those that no ACL names" } else { it.as_str() });
    if let Some(names) = listed(denied.chain(names.into_iter().skip(PROBES_MAX))) {
        comparison.warn("visibility", problem(
            format!("the source may hide topics with these names or prefixes from the mirror's user: {names}"),
            "grant that user Read and DescribeConfigs on them, or compare the counts with the source's",
        ));
    }
    Ok(())
}
