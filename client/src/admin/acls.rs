//! Lists, creates and deletes ACLs, and explains an authorization.

use protocol::{
    ErrorCode,
    acl::{Access, Acl, AclFilter, Explanation, Reason},
    api::{
        create_acls::CreateAclsRequest,
        delete_acls::{DeleteAclsFilterResult, DeleteAclsRequest},
        describe_acls::{DescribeAclsRequest, DescribeAclsResource},
        explain_authorization::ExplainAuthorizationRequest,
    },
};

use super::{Admin, missing_from_response};
use crate::error::Error;

impl Admin {
    /// The ACLs that match a filter, sorted by resource.
    ///
    /// ```no_run
    /// use client::protocol::acl::AclFilter;
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// for acl in admin.describe_acls(&AclFilter::default().with_principal("User:alice")).await? {
    ///     println!("{acl}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// SECURITY_DISABLED without an authorizer, CLUSTER_AUTHORIZATION_FAILED without Describe on
    /// the cluster, or if no broker responds.
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, Error> {
        let request = DescribeAclsRequest::from(filter.clone());
        let describe = || async {
            let response = self.call(&request).await?;
            Error::check(response.error_code, "DescribeAcls", response.error_message.as_deref())?;
            Ok(response.resources)
        };
        let resources = self.cluster.retry(describe).await?;
        let acls = resources.into_iter().flat_map(DescribeAclsResource::into_acls);
        let mut acls = acls.collect::<Result<Vec<_>, _>>().map_err(not_understood)?;
        acls.sort_unstable();
        Ok(acls)
    }

    /// Creates ACLs, and returns a result for each, in order. Creating an ACL that exists succeeds.
    ///
    /// ```no_run
    /// use client::protocol::acl::{Acl, Operation, ResourceType};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let acl = Acl::allow("User:alice", Operation::Read, ResourceType::Topic, "orders.");
    /// for result in admin.create_acls(&[acl.prefixed()]).await? {
    ///     result?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds. An ACL's own result is SECURITY_DISABLED without an authorizer, and
    /// CLUSTER_AUTHORIZATION_FAILED without Alter on the cluster.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<Vec<Result<(), Error>>, Error> {
        let request =
            CreateAclsRequest { creations: acls.iter().cloned().map(Into::into).collect() };
        let create = || async {
            let mut results = self.call(&request).await?.results.into_iter();
            let result_of = |acl: &Acl| {
                let result = results.next().ok_or_else(|| missing_from_response(acl))?;
                Error::check(result.error_code, acl, result.error_message.as_deref())
            };
            unless_retriable(acls.iter().map(result_of).collect())
        };
        self.cluster.retry(create).await
    }

    /// Deletes the ACLs that match any of the filters, and returns them for each filter, in order.
    /// After a retry, the ACLs that an earlier attempt deleted are missing from the result.
    ///
    /// ```no_run
    /// use client::protocol::acl::AclFilter;
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let of_alice = AclFilter::default().with_principal("User:alice");
    /// for deleted in admin.delete_acls(&[of_alice]).await? {
    ///     println!("{} ACLs deleted", deleted?.len());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`Admin::create_acls`].
    pub async fn delete_acls(
        &self,
        filters: &[AclFilter],
    ) -> Result<Vec<Result<Vec<Acl>, Error>>, Error> {
        let request =
            DeleteAclsRequest { filters: filters.iter().cloned().map(Into::into).collect() };
        let delete = || async {
            let mut results = self.call(&request).await?.filter_results.into_iter();
            let result_of = |_: &AclFilter| {
                deleted_acls(results.next().ok_or_else(|| missing_from_response("DeleteAcls"))?)
            };
            unless_retriable(filters.iter().map(result_of).collect())
        };
        self.cluster.retry(delete).await
    }

    /// Whether a broker allows an access, and why. With an empty principal, the access is this
    /// client's own.
    ///
    /// ```no_run
    /// use client::protocol::acl::{Access, Operation, ResourceType};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let access = Access::new("User:alice", Operation::Write, ResourceType::Topic, "orders");
    /// let explanation = admin.explain_authorization(&access).await?;
    /// println!("allowed: {}, by {}", explanation.is_allowed, explanation.reason);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::UnsupportedVersion`] from Apache Kafka. CLUSTER_AUTHORIZATION_FAILED for another
    /// principal or address, without Describe on the cluster.
    pub async fn explain_authorization(&self, access: &Access) -> Result<Explanation, Error> {
        let request = ExplainAuthorizationRequest {
            principal: access.principal.clone(),
            host: access.host.as_ref().map(ToString::to_string),
            operation: access.operation.code(),
            resource_type: access.resource_type.code(),
            resource_name: access.resource_name.clone(),
        };
        let explain = || async {
            let response = self.call(&request).await?;
            let message = response.error_message.as_deref();
            Error::check(response.error_code, "ExplainAuthorization", message)?;
            Ok(response)
        };
        let response = self.cluster.retry(explain).await?;
        let mut decided = access.clone();
        decided.principal = response.principal;
        decided.host = response.host.and_then(|host| host.parse().ok());
        let reason = Reason::from_code(response.reason).unwrap_or(Reason::Withheld);
        let mut explanation = Explanation::new(decided, response.is_allowed, reason);
        let acls = response.acls.into_iter().map(Acl::try_from);
        explanation.acls = acls.collect::<Result<_, _>>().map_err(not_understood)?;
        Ok(explanation)
    }
}

/// Fails if any result is retriable. Both changes are idempotent, so the whole request is repeated.
fn unless_retriable<T>(results: Vec<Result<T, Error>>) -> Result<Vec<Result<T, Error>>, Error> {
    let mut errors = results.iter().filter_map(|result| result.as_ref().err());
    let retriable = errors.find(|error| error.is_retriable()).cloned();
    retriable.map_or(Ok(results), Err)
}

fn deleted_acls(result: DeleteAclsFilterResult) -> Result<Vec<Acl>, Error> {
    Error::check(result.error_code, "DeleteAcls", result.error_message.as_deref())?;
    let mut acls = Vec::with_capacity(result.matching_acls.len());
    for matching in result.matching_acls {
        Error::check(matching.error_code, "DeleteAcls", matching.error_message.as_deref())?;
        acls.push(Acl::try_from(matching).map_err(not_understood)?);
    }
    acls.sort_unstable();
    Ok(acls)
}

/// Leaving such an ACL out would misreport who has access.
fn not_understood(cause: protocol::acl::InvalidCode) -> Error {
    let subject = "an ACL in the broker's response";
    Error::from_code(ErrorCode::UnsupportedVersion, subject, Some(&cause.to_string()))
}
