//! CreateAcls and DeleteAcls.

use std::collections::BTreeSet;

use protocol::{
    ErrorCode,
    acl::{Acl, AclFilter, CLUSTER_NAME, HostPattern, InvalidCode, ResourceType},
    api::{
        create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse},
        delete_acls::{
            DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse,
        },
    },
};

use super::{Decision, Refusal};
use crate::{
    ClusterImage,
    acl::text_bytes,
    record::{AclRecord, MirrorAclRecord, RemoveAclRecord},
};

/// The limit on a cluster's ACLs. Every node holds them in memory, and a snapshot in one message.
pub const ACLS_MAX: usize = 100_000;

/// The limit on the names, principals and hosts of all ACLs together.
const ALL_TEXT_BYTES_MAX: usize = 16 << 20;

/// The limit on an ACL's resource name, its principal and its host, each. It also bounds the depth
/// of the index.
pub(crate) const ACL_TEXT_BYTES_MAX: usize = 1024;

/// The limit on the ACLs that one request creates or deletes, as in Kafka, and on its filters.
pub const ACLS_PER_REQUEST_MAX: usize = 10_000;

/// The limit on the ACLs that the filters of one request examine. The quorum loop decides nothing
/// else meanwhile.
const EXAMINED_PER_REQUEST_MAX: usize = 20 * ACLS_MAX;

/// The limit on the ACLs in one DeleteAcls response. Each filter lists all that it matches.
const LISTED_PER_REQUEST_MAX: usize = 5 * ACLS_PER_REQUEST_MAX;

impl ClusterImage {
    /// Decides CreateAcls. Each ACL has its own result, and one that exists is no error.
    pub fn create_acls(&self, request: CreateAclsRequest) -> Decision<CreateAclsResponse> {
        let (mut added, mut bytes) = (BTreeSet::new(), self.acls().text_bytes());
        let mut released = BTreeSet::new();
        let create = |creation: AclCreation| -> Result<(), Refusal> {
            let acl = self.valid_acl(creation)?;
            if self.acls().contains(&acl) || added.contains(&acl) {
                // The ACL is now the administrator's, and stays when a mirror's source removes it.
                released.extend(self.mirrors().copiers_of(&acl).map(|id| (id, acl.clone())));
                return Ok(());
            }
            let limit = if added.len() == ACLS_PER_REQUEST_MAX {
                format!("One request can create at most {ACLS_PER_REQUEST_MAX} ACLs.")
            } else if self.acls().len() + added.len() >= ACLS_MAX {
                format!("A cluster can have at most {ACLS_MAX} ACLs; use prefixed patterns.")
            } else if bytes + text_bytes(&acl) > ALL_TEXT_BYTES_MAX {
                format!(
                    "The texts of a cluster's ACLs can take at most {ALL_TEXT_BYTES_MAX} bytes."
                )
            } else {
                bytes += text_bytes(&acl);
                added.insert(acl);
                return Ok(());
            };
            Err(Refusal::new(ErrorCode::PolicyViolation, limit))
        };
        let result = |created: Result<(), Refusal>| match created {
            Ok(()) => AclCreationResult::default(),
            Err(Refusal { error, message }) => {
                AclCreationResult { error_code: error, error_message: Some(message) }
            }
        };
        let results = request.creations.into_iter().map(create).map(result).collect();
        let released = released.into_iter().map(|(mirror_id, acl)| {
            MirrorAclRecord { mirror_id, acl: AclRecord(acl), is_copied: false }.into()
        });
        let records = added.into_iter().map(|acl| AclRecord(acl).into()).chain(released).collect();
        Decision { records, response: CreateAclsResponse { results, ..Default::default() } }
    }

    pub(super) fn valid_acl(&self, creation: AclCreation) -> Result<Acl, Refusal> {
        let acl = Acl::try_from(creation)?;
        let Acl { resource_name, principal, host, .. } = &acl;
        let message = if [resource_name, principal, host].iter().any(|it| is_too_long(it)) {
            format!(
                "A resource name, principal or host can have at most {ACL_TEXT_BYTES_MAX} bytes"
            )
        } else if resource_name.is_empty() {
            "Resource name should not be empty".to_owned()
        } else if acl.resource_type == ResourceType::Cluster && resource_name != CLUSTER_NAME {
            format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")
        } else if !principal.contains(':') {
            format!("The principal {principal:?} has no type; write it like User:alice")
        } else if host.is_empty() {
            "Host pattern cannot be null or empty".to_owned()
        } else if host.contains('/') && HostPattern::parse(host).is_none() {
            format!("The host {host:?} is no CIDR range like 10.0.0.0/8 or 2001:db8::/32")
        } else {
            return Ok(acl);
        };
        Err(Refusal::new(ErrorCode::InvalidRequest, message))
    }

    /// Decides DeleteAcls. A filter deletes all ACLs that it matches, or fails and deletes none.
    pub fn delete_acls(&self, request: DeleteAclsRequest) -> Decision<DeleteAclsResponse> {
        let mut deletion = Deletion::default();
        let delete = |filter: DeleteAclsFilter| match deletion.add(self, filter) {
            Ok(acls) => DeleteAclsFilterResult {
                matching_acls: acls.into_iter().cloned().map(Into::into).collect(),
                ..Default::default()
            },
            Err(Refusal { error, message }) => DeleteAclsFilterResult {
                error_code: error,
                error_message: Some(message),
                matching_acls: Vec::new(),
            },
        };
        let filter_results = request.filters.into_iter().map(delete).collect();
        let records = deletion.acls.into_iter().map(|acl| RemoveAclRecord(acl.clone()).into());
        let response = DeleteAclsResponse { filter_results, ..Default::default() };
        Decision { records: records.collect(), response }
    }
}

fn is_too_long(text: &str) -> bool {
    text.len() > ACL_TEXT_BYTES_MAX
}

/// The ACLs that a request deletes, and the work that it has taken so far.
#[derive(Default)]
struct Deletion<'a> {
    acls: BTreeSet<&'a Acl>,
    examined: usize,
    listed: usize,
}

impl<'a> Deletion<'a> {
    fn add(
        &mut self,
        image: &'a ClusterImage,
        filter: DeleteAclsFilter,
    ) -> Result<Vec<&'a Acl>, Refusal> {
        let filter = AclFilter::try_from(filter)?;
        if self.examined >= EXAMINED_PER_REQUEST_MAX || self.listed >= LISTED_PER_REQUEST_MAX {
            let message = "The earlier filters of this request have examined too many ACLs. Send \
                           this one in another request.";
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        let candidates = image.acls().candidates(&filter).inspect(|_| self.examined += 1);
        let matching = candidates.filter(|acl| filter.matches(acl));
        let matching: Vec<_> = matching.take(ACLS_PER_REQUEST_MAX + 1).collect();
        let new = matching.iter().filter(|acl| !self.acls.contains(*acl)).count();
        if self.acls.len() + new > ACLS_PER_REQUEST_MAX {
            let message = format!(
                "Cannot remove more than {ACLS_PER_REQUEST_MAX} acls in a single delete operation."
            );
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        image.check_unmirrored_acls(&matching)?;
        self.listed += matching.len();
        self.acls.extend(matching.iter().copied());
        Ok(matching)
    }
}

impl From<InvalidCode> for Refusal {
    fn from(reason: InvalidCode) -> Self {
        Self::new(ErrorCode::InvalidRequest, reason.to_string())
    }
}

#[cfg(test)]
mod tests;
