//! Copies the source's ACLs for the mirror's topics, and for groups and transactional ids. Those for the cluster stay
//! behind: they would make the source's administrators this cluster's.

use std::collections::BTreeSet;

use protocol::{
    acl::{Acl, AclFilter, PatternType, ResourceType, WILDCARD},
    api::{
        describe_acls::{DescribeAclsRequest, DescribeAclsResource},
        update_mirror::UpdateMirrorRequest,
    },
};

use super::{Mirror, Problem, problem, source};

pub(super) async fn copy(mirror: &Mirror) -> Result<(), Problem> {
    let request = DescribeAclsRequest::from(AclFilter::default());
    let response = mirror.source.any().await?.call(&request).await;
    let response = response.map_err(|error| source::failed(&error))?;
    if !response.error_code.is_none() {
        return Err(source::refused("DescribeAcls", response.error_code));
    }
    let image = mirror.context.cluster.metadata.owned_image();
    // A Deny that fences the source's copy of a promoted topic must not reach this one.
    let topics = image.mirrors().topics_of(mirror.record.id).filter(|it| !it.is_stopped);
    let topics = topics.filter_map(|it| Some(image.topics().by_id(it.topic_id)?.name.as_str()));
    let topics: BTreeSet<_> = topics.collect();
    let is_copied = |acl: &Acl| {
        let name = acl.resource_name.as_str();
        let is_one = acl.pattern_type == PatternType::Literal && name != WILDCARD;
        match acl.resource_type {
            ResourceType::Topic if is_one => topics.contains(name),
            ResourceType::Topic => {
                topics.iter().any(|it| acl.covers_resource(ResourceType::Topic, it))
            }
            ResourceType::Group => !is_one || mirror.config.selects_group(name),
            ResourceType::TransactionalId => true,
            _ => false,
        }
    };
    // An ACL that is not understood may be a Deny, so none is copied.
    let acls = response.resources.into_iter().flat_map(DescribeAclsResource::into_acls);
    let mut acls = acls.collect::<Result<BTreeSet<_>, _>>().map_err(|error| {
        problem(
            format!("the source has an ACL that this cluster does not know: {error}"),
            "copy the ACLs by hand, and run `ottla mirror alter NAME --config mirror.acls.enable=false`",
        )
    })?;
    acls.retain(is_copied);
    let has_removed = image.mirrors().copied_acls(mirror.record.id).any(|it| !acls.contains(it));
    if has_removed || acls.iter().any(|acl| image.mirror_lacks_acl(mirror.record.id, acl)) {
        let acls = Some(acls.into_iter().map(Into::into).collect());
        mirror.update(UpdateMirrorRequest { acls, ..UpdateMirrorRequest::default() }).await?;
    }
    Ok(())
}
