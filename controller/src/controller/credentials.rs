//! The APIs that change SCRAM credentials and delegation tokens.

use std::sync::Arc;

use metadata::{
    ClusterImage, Decision, DeriveScramKeys, MetadataRecord, MetadataVersion, NewToken,
    TokenChange, TokenLifetimes, record::DelegationTokenRecord,
};
use protocol::{
    ErrorCode, Timestamp,
    api::alter_user_scram_credentials::{
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    },
    bug,
};

use super::Controller;

impl Controller {
    /// Handles AlterUserScramCredentials.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn alter_user_scram_credentials(
        &self,
        request: AlterUserScramCredentialsRequest,
        derive: DeriveScramKeys,
    ) -> Result<AlterUserScramCredentialsResponse, ErrorCode> {
        self.decide(move |image, _| image.alter_user_scram_credentials(&request, derive)).await
    }

    /// Issues a delegation token.
    ///
    /// # Errors
    /// NOT_CONTROLLER, and those of [`ClusterImage::create_delegation_token`].
    pub async fn create_delegation_token(
        &self,
        token: NewToken,
        lifetimes: TokenLifetimes,
        now: Timestamp,
    ) -> Result<DelegationTokenRecord, ErrorCode> {
        self.decide(move |image, cx| image.create_delegation_token(token, lifetimes, now, cx))
            .await?
    }

    /// Extends a token's validity. Returns its new expiry time.
    ///
    /// # Errors
    /// NOT_CONTROLLER, and those of [`ClusterImage::renew_delegation_token`].
    pub async fn renew_delegation_token(
        &self,
        change: TokenChange,
        lifetimes: TokenLifetimes,
        now: Timestamp,
    ) -> Result<Timestamp, ErrorCode> {
        self.decide(move |image, _| image.renew_delegation_token(&change, lifetimes, now)).await?
    }

    /// Sets a token's expiry time, or deletes the token. Returns that time.
    ///
    /// # Errors
    /// NOT_CONTROLLER, and those of [`ClusterImage::expire_delegation_token`].
    pub async fn expire_delegation_token(
        &self,
        change: TokenChange,
        now: Timestamp,
    ) -> Result<Timestamp, ErrorCode> {
        self.decide(move |image, _| image.expire_delegation_token(&change, now)).await?
    }

    /// An image with every change that was acknowledged before the call, for a search that takes
    /// too long for the quorum loop.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn latest_image(&self) -> Result<Arc<ClusterImage>, ErrorCode> {
        self.decide(|image, _| Decision::unchanged(Arc::new(image.clone()))).await
    }

    /// The users that this node was formatted with, until it has applied its first metadata. Brokers
    /// that log in with SCRAM need them: the first request of one makes the leader write that metadata.
    #[must_use]
    pub fn initial_users(&self) -> Option<Arc<ClusterImage>> {
        let has_metadata = self.image().features().level(MetadataVersion::FEATURE) > 0;
        let is_needed = !has_metadata
            || bug!(LeaderlessControllerAcceptsInitialUsers) && self.quorum.leader().is_none();
        is_needed.then(|| self.initial_users.clone())
    }
}

/// An image with only the SCRAM credentials of a new cluster's first records.
pub(super) fn initial_users(bootstrap: &[MetadataRecord]) -> Arc<ClusterImage> {
    let mut image = ClusterImage::default();
    let users = bootstrap.iter().filter(|it| matches!(it, MetadataRecord::ScramCredential(_)));
    users.for_each(|record| image.replay(record));
    Arc::new(image)
}
