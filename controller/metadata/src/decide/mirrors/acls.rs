//! The ACLs that a mirror copies. It removes only those that it has created itself.

use std::collections::BTreeSet;

use protocol::{
    Uuid,
    acl::{Acl, ResourceType},
    api::create_acls::{AclCreation, CreateAclsRequest},
};

use super::invalid;
use crate::{
    ACLS_MAX, ACLS_PER_REQUEST_MAX, ClusterImage, Decision, MetadataRecord, Refusal, Topic,
    record::{AclRecord, MirrorAclRecord, RemoveAclRecord},
};

const COPIED_TYPES: [ResourceType; 3] =
    [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId];

impl ClusterImage {
    /// Whether a mirror has yet to copy an ACL of its source: the cluster lacks it, or has it only
    /// from other mirrors, which could remove it.
    #[must_use]
    pub fn mirror_lacks_acl(&self, mirror_id: Uuid, acl: &Acl) -> bool {
        let copiers: Vec<_> = self.mirrors().copiers_of(acl).collect();
        !self.acls().contains(acl) || !copiers.is_empty() && !copiers.contains(&mirror_id)
    }

    /// The records that make `acls` the mirror's ACLs. One refused ACL refuses them all, because an
    /// Allow without its Deny would grant too much.
    pub(super) fn copy_acls(
        &self,
        mirror_id: Uuid,
        acls: &[AclCreation],
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        if acls.len() > ACLS_MAX {
            return Err(invalid(format!("A mirror can copy at most {ACLS_MAX} ACLs.")));
        }
        let wanted: BTreeSet<_> =
            acls.iter().map(|acl| self.valid_acl(acl.clone())).collect::<Result<_, _>>()?;
        if let Some(acl) = wanted.iter().find(|acl| !COPIED_TYPES.contains(&acl.resource_type)) {
            let of = acl.resource_type;
            return Err(invalid(format!("A mirror copies no ACL of the resource type {of}.")));
        }
        let copy = |acl: &Acl, is_copied| {
            MetadataRecord::from(MirrorAclRecord {
                mirror_id,
                acl: AclRecord(acl.clone()),
                is_copied,
            })
        };
        let [read_only, stopped] = [false, true].map(|it| self.mirror_topics(mirror_id, it));
        let removal = |acl: &Acl| {
            let is_shared = self.mirrors().copiers_of(acl).any(|id| id != mirror_id);
            // The applications of a promoted topic depend on its ACLs.
            let is_promoted = covers_any(acl, &stopped) && !covers_any(acl, &read_only);
            match is_shared || is_promoted {
                true => copy(acl, false),
                false => RemoveAclRecord(acl.clone()).into(),
            }
        };
        let gone = self.mirrors().copied_acls(mirror_id).filter(|acl| !wanted.contains(acl));
        let mut records: Vec<_> = gone.map(removal).collect();
        let mut image = self.clone();
        records.iter().for_each(|record| image.replay(record));

        let missing: Vec<_> = wanted.iter().filter(|acl| !self.acls().contains(acl)).collect();
        for acls in missing.chunks(ACLS_PER_REQUEST_MAX) {
            let creations = acls.iter().map(|acl| Acl::clone(acl).into()).collect();
            let Decision { records: created, response } =
                image.create_acls(CreateAclsRequest { creations });
            if let Some(failed) = response.results.into_iter().find(|it| !it.error_code.is_none()) {
                return Err(Refusal::new(
                    failed.error_code,
                    failed.error_message.unwrap_or_default(),
                ));
            }
            created.iter().for_each(|record| image.replay(record));
            records.extend(created);
        }
        let new = wanted.iter().filter(|acl| self.mirror_lacks_acl(mirror_id, acl));
        records.extend(new.map(|acl| copy(acl, true)));
        Ok(records)
    }
}

/// Whether an ACL applies to one of `topics`, which are sorted by name.
fn covers_any(acl: &Acl, topics: &[&Topic]) -> bool {
    let position = topics.partition_point(|topic| topic.name.as_str() < acl.resource_name.as_str());
    // The wildcard sorts before every valid name.
    topics
        .get(position)
        .is_some_and(|it| acl.covers_resource(ResourceType::Topic, it.name.as_str()))
}
