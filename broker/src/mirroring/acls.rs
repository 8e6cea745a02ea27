//! Copies the source's ACLs for the mirror's topics, and for groups and transactional ids, and compares the access that
//! both clusters give. The ACLs for the cluster stay behind: they would make the source's administrators this cluster's.

use std::collections::BTreeSet;

use metadata::{ClusterImage, MirrorAclPlan};
use protocol::{
    ErrorCode,
    acl::{Acl, AclFilter},
    api::{
        describe_acls::{DescribeAclsRequest, DescribeAclsResource},
        describe_configs::RESOURCE_BROKER,
        describe_mirrors::{BLOCKING, WARNING},
        update_mirror::UpdateMirrorRequest,
    },
};

use super::{
    Mirror, Problem,
    comparison::{Comparison, Kind, listed},
    problem, source,
};

const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

pub(super) enum SourceAcls {
    All(BTreeSet<Acl>),
    /// The source has no authorizer.
    Disabled,
    Unreadable(Problem),
}

pub(super) async fn read(mirror: &Mirror) -> Result<SourceAcls, Problem> {
    let request = DescribeAclsRequest::from(AclFilter::default());
    let response = match mirror.source.any().await?.call(&request).await {
        Ok(response) => response,
        Err(error) => return Ok(SourceAcls::Unreadable(source::failed(&error))),
    };
    let acls = response.resources.into_iter().flat_map(DescribeAclsResource::into_acls).collect();
    Ok(match (response.error_code, acls) {
        (ErrorCode::None, Ok(acls)) => SourceAcls::All(acls),
        // An ACL that is not understood may be a Deny, so none is copied.
        (ErrorCode::None, Err(error)) => SourceAcls::Unreadable(problem(
            format!("the source has an ACL that this cluster does not know: {error}"),
            "copy the ACLs by hand, and run `ottla mirror alter NAME --config mirror.acls.enable=false`",
        )),
        (ErrorCode::SecurityDisabled, _) => SourceAcls::Disabled,
        (error, _) => SourceAcls::Unreadable(source::refused("DescribeAcls", error)),
    })
}

pub(super) async fn copy(
    mirror: &Mirror,
    source: SourceAcls,
    comparison: &mut Comparison,
) -> Result<(), Problem> {
    let (id, is_enabled) = (mirror.record.id, mirror.config.copies_acls);
    let acls = match source {
        SourceAcls::All(acls) => acls,
        SourceAcls::Disabled if is_enabled => {
            return Err(problem(
                "the source has no authorizer, and so no ACLs to copy",
                "run `ottla mirror alter NAME --config mirror.acls.enable=false`",
            ));
        }
        SourceAcls::Disabled => BTreeSet::new(),
        SourceAcls::Unreadable(problem) => return if is_enabled { Err(problem) } else { Ok(()) },
    };

    let mut image = mirror.context.cluster.metadata.owned_image();
    if is_enabled {
        let mut plan = image.plan_mirror_acls(&mirror.record, &acls);
        let has_removed = image.mirrors().copied_acls(id).any(|it| !plan.wanted.contains(it));
        if has_removed || plan.wanted.iter().any(|acl| image.mirror_lacks_acl(id, acl)) {
            let wanted = Some(plan.wanted.into_iter().map(Into::into).collect());
            mirror
                .update(UpdateMirrorRequest { acls: wanted, ..UpdateMirrorRequest::default() })
                .await?;
            image = mirror.context.cluster.metadata.owned_image();
            plan = image.plan_mirror_acls(&mirror.record, &acls);
        }
        compare(&image, &acls, &plan, comparison);
        compare_local(&plan, BLOCKING, comparison);
        compare_default_access(mirror, comparison).await?;
    } else if image.acls().iter().next().is_some() {
        // The operator manages this cluster's ACLs, so they may differ on purpose.
        compare_local(&image.plan_mirror_acls(&mirror.record, &acls), WARNING, comparison);
    }

    let copied = acls.iter().filter(|acl| image.acls().contains(acl)).count();
    comparison.count(Kind::Acls, copied, acls.len() - copied);
    comparison.exclude(Kind::Acls, (!is_enabled && copied < acls.len()).then_some("the ACLs"));
    Ok(())
}

fn compare(
    image: &ClusterImage,
    source: &BTreeSet<Acl>,
    plan: &MirrorAclPlan,
    comparison: &mut Comparison,
) {
    const ADD: &str =
        "unless they only fence the source, create those that are needed here with `ottla acl add`";
    if let Some(acls) = listed(&plan.missing_denies) {
        let cause = format!(
            "these Denies are in force only for the read-only topics, since they would lock out moved applications: {acls}"
        );
        let remedy = "if they only fence the source, remove them there, and deny Write to User:* instead; otherwise create those that are needed here with `ottla acl add`";
        comparison.block("missing-denies", problem(cause, remedy));
    }

    if let Some(acls) = listed(&plan.withheld) {
        let cause = format!(
            "these ACLs are newer than a promotion, and apply only to the read-only topics: {acls}"
        );
        comparison.warn("later-acls", problem(cause, ADD));
    }

    if let Some(acls) = listed(&plan.fences) {
        let cause = format!(
            "these Denies are newer than a promotion, so they count as the source's fence, and are not copied: {acls}"
        );
        comparison.warn("source-fence", problem(cause, ADD));
    }

    let withheld: BTreeSet<_> = plan.withheld.iter().chain(&plan.fences).collect();
    if let Some(acls) =
        listed(source.iter().filter(|acl| !image.acls().contains(acl) && !withheld.contains(acl)))
    {
        comparison.warn(
            "other-acls",
            problem(format!("these ACLs are for resources that are not copied: {acls}"), ADD),
        );
    }
}

/// Compares in the other direction. After the way back, these are the ACLs of this cluster's earlier time as the
/// primary: rights that were revoked since, and the Deny that fenced it.
fn compare_local(plan: &MirrorAclPlan, severity: i8, comparison: &mut Comparison) {
    const REMOVE: &str = "delete them here with `ottla acl remove`, unless they are intended";

    if let Some(acls) = listed(&plan.extra_allows) {
        let cause = format!(
            "only this cluster has these Allows, so it may grant more than the source: {acls}"
        );
        comparison.insert(severity, "local-acls".to_owned(), problem(cause, REMOVE));
    }
    if let Some(acls) = listed(&plan.extra_denies) {
        let cause = format!(
            "only this cluster has these Denies, so it may refuse the applications that move here: {acls}"
        );
        comparison.insert(severity, "local-denies".to_owned(), problem(cause, REMOVE));
    }
    if let Some(acls) = listed(&plan.kept) {
        let cause =
            format!("the source lacks these ACLs, which stay for moved applications: {acls}");
        comparison.warn("moved-acls", problem(cause, REMOVE));
    }
}

/// The same ACLs give other rights if the clusters differ on resources that have none.
async fn compare_default_access(
    mirror: &Mirror,
    comparison: &mut Comparison,
) -> Result<(), Problem> {
    let ours = mirror.context.config.authorizer.as_ref().is_none_or(|it| it.allows_without_acls);
    let mut theirs = None;
    for broker in &mirror.source.metadata(Some(&[])).await?.brokers {
        if let Ok(connection) = mirror.source.connection(&source::endpoint(broker)).await {
            theirs = source::config(
                &connection,
                (RESOURCE_BROKER, broker.node_id.to_string()),
                ALLOW_EVERYONE,
            )
            .await;
            break;
        }
    }
    let differs = |detail| {
        problem(
            format!("this cluster has {ALLOW_EVERYONE}={ours}, {detail}"),
            "give both clusters the same value, or add ACLs here",
        )
    };
    match (ours, theirs.map(|it| it.trim().eq_ignore_ascii_case("true"))) {
        (true, Some(false)) => comparison.block(
            "default-access",
            differs("unlike the source, so a resource without ACLs is open"),
        ),
        (_, None) => comparison.warn("default-access", differs("and the source hides its value")),
        (false, Some(true)) => comparison.warn(
            "default-access",
            differs("unlike the source, so a resource without ACLs is closed"),
        ),
        _ => {}
    }
    Ok(())
}
