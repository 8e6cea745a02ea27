//! The ACLs that a mirror copies. It removes only those that it has created itself.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, Uuid,
    acl::{Acl, Permission, ResourceType},
    api::create_acls::{AclCreation, CreateAclsRequest},
};

use super::{
    acl_plan::{Allows, Scope},
    invalid,
};
use crate::{
    ACLS_MAX, ACLS_PER_REQUEST_MAX, ClusterImage, Decision, MetadataRecord, Refusal,
    config::MirrorConfig,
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

    /// Refuses an administrator's deletion of ACLs that a mirror would copy again.
    pub(in crate::decide) fn check_unmirrored_acls(&self, acls: &[&Acl]) -> Result<(), Refusal> {
        for mirror in self
            .mirrors()
            .iter()
            .filter(|it| !it.is_stopped() && MirrorConfig::enables_acls(&it.configs))
        {
            if let Some(acl) =
                acls.iter().find(|acl| self.mirrors().copiers_of(acl).any(|id| id == mirror.id))
            {
                let name = &mirror.name;
                let message = format!(
                    "Mirror '{name}' would copy the ACL {acl} again. Remove it in the source, add a Deny \
                     here, or first run `ottla mirror alter {name} --config mirror.acls.enable=false`."
                );
                return Err(Refusal::new(ErrorCode::PolicyViolation, message));
            }
        }
        Ok(())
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
        let scope = Scope::new(self, mirror_id);
        // A Deny stays as long as an Allow that it limits outlasts the source's.
        let kept = Allows::new(self.acls().iter().filter(|acl| {
            scope.stays(acl) && (acl.resource_type == ResourceType::Topic || !wanted.contains(acl))
        }));
        let (mut records, mut replacements) = (Vec::new(), BTreeSet::new());
        for acl in self.mirrors().copied_acls(mirror_id).filter(|acl| !wanted.contains(acl)) {
            let is_shared = self.mirrors().copiers_of(acl).any(|id| id != mirror_id);
            let is_needed =
                acl.permission == Permission::Deny && kept.limited_by(acl).next().is_some();
            if is_shared || is_needed || scope.stays(acl) {
                records.push(copy(acl, false));
            } else {
                records.push(RemoveAclRecord(acl.clone()).into());
                replacements.extend(scope.replacements(acl));
            }
        }
        let mut image = self.clone();
        records.iter().for_each(|record| image.replay(record));

        let missing: Vec<_> =
            wanted.union(&replacements).filter(|acl| !self.acls().contains(acl)).collect();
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
