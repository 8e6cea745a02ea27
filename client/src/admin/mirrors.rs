//! Manages and describes mirrors, which copy topics from another cluster. Only Ottla serves these
//! APIs.

use protocol::{
    ErrorCode,
    api::{
        describe_mirrors::{DescribeMirrorsRequest, DescribedMirror},
        manage_mirror::{
            CREATE, DELETE, DELETE_WITH_TOPICS, ManageMirrorRequest, ManageMirrorResponse,
        },
    },
};

use super::Admin;
use crate::error::Error;

impl Admin {
    /// Performs one action on a mirror. If a retry finds that an earlier attempt may have created or
    /// deleted the mirror, the call succeeds, with a `mirror_epoch` of -1 and no `topics`.
    ///
    /// # Errors
    /// If the broker refuses the action, with the reason as the error's message.
    /// [`Error::UnsupportedVersion`] if the cluster has no mirroring.
    pub async fn manage_mirror(
        &self,
        request: &ManageMirrorRequest,
    ) -> Result<ManageMirrorResponse, Error> {
        let code_if_done = match request.action {
            _ if request.validate_only => None,
            CREATE => Some(ErrorCode::DuplicateResource),
            DELETE | DELETE_WITH_TOPICS => Some(ErrorCode::ResourceNotFound),
            _ => None,
        };
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        let mut may_have_succeeded = false;
        loop {
            let result = self.call(request).await.and_then(|response| {
                let subject = format!("mirror {}", request.name);
                Error::check(response.error_code, subject, response.error_message.as_deref())?;
                Ok(response)
            });
            let Err(error) = result else { return result };
            if may_have_succeeded && code_if_done.is_some() && error.code() == code_if_done {
                return Ok(ManageMirrorResponse::default());
            }
            may_have_succeeded |= error.leaves_in_doubt();
            retries.back_off_if_retriable(error).await?;
        }
    }

    /// Describes the mirror `name`, or all mirrors, with the progress of their partitions.
    ///
    /// # Errors
    /// RESOURCE_NOT_FOUND if there is no mirror `name`. [`Error::UnsupportedVersion`] if the cluster
    /// has no mirroring.
    pub async fn describe_mirrors(
        &self,
        name: Option<&str>,
    ) -> Result<Vec<DescribedMirror>, Error> {
        let request =
            DescribeMirrorsRequest { name: name.map(str::to_owned), ..Default::default() };
        self.call_describe_mirrors(request).await
    }

    /// Describes the mirror `name` after every check that a promotion of the `topics`, a regular expression, would make
    /// with these `accepted` differences. `promotion_waits` has the obstacles, and `comparison` covers those topics.
    ///
    /// # Errors
    /// As [`Admin::describe_mirrors`].
    pub async fn check_mirror_promotion(
        &self,
        name: &str,
        topics: &str,
        accepted: &[String],
    ) -> Result<DescribedMirror, Error> {
        let (name, dry_run) = (Some(name.to_owned()), Some(topics.to_owned()));
        let request =
            DescribeMirrorsRequest { name, is_local: false, dry_run, accepted: accepted.to_vec() };
        Ok(self.call_describe_mirrors(request).await?.pop().unwrap_or_default())
    }

    async fn call_describe_mirrors(
        &self,
        request: DescribeMirrorsRequest,
    ) -> Result<Vec<DescribedMirror>, Error> {
        let subject = request
            .name
            .as_ref()
            .map_or_else(|| "mirrors".to_owned(), |name| format!("mirror {name}"));
        self.cluster
            .retry(|| async {
                let response = self.call(&request).await?;
                Error::check(response.error_code, &subject, response.error_message.as_deref())?;
                Ok(response.mirrors)
            })
            .await
    }
}
