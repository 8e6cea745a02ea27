//! The APIs of feature levels.

use std::time::Duration;

use metadata::{Feature, MetadataVersion};
use protocol::{
    ErrorCode,
    api::{
        describe_upgrade::{DescribeUpgradeRequest, DescribeUpgradeResponse},
        update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
    },
};

use super::Controller;
use crate::upgrade::automatic::controller_builds;

/// How long DescribeUpgrade waits for the other controllers. `ottla cluster status` must stay quick
/// while one is down.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(1);

impl Controller {
    /// Upgrades or downgrades features. `version` is the request's version.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn update_features(
        &self,
        request: UpdateFeaturesRequest,
        version: i16,
    ) -> Result<UpdateFeaturesResponse, ErrorCode> {
        self.quorum.leading_term().ok_or(ErrorCode::NotController)?;
        let image = self.image();

        // An update that this controller cannot make gets its error from the decision below.
        let is_upgrade = |&(name, level): &(&str, i16)| {
            level > image.features().level(name)
                && Feature::by_name(name).is_some_and(|feature| level <= feature.max_level)
        };
        let upgrades: Vec<_> = request
            .feature_updates
            .iter()
            .map(|update| (update.feature.as_str(), update.max_version_level))
            .filter(is_upgrade)
            .collect();
        if !upgrades.is_empty()
            && let Some(reason) = self.survey.find_blocker(&upgrades).await
        {
            return Ok(UpdateFeaturesResponse {
                error_code: ErrorCode::InvalidUpdateVersion,
                error_message: Some(reason),
                ..UpdateFeaturesResponse::default()
            });
        }

        self.decide(move |image, context| {
            image.update_features(&request, version, context.settings)
        })
        .await
    }

    /// Handles DescribeUpgrade.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn describe_upgrade(
        &self,
        _request: DescribeUpgradeRequest,
    ) -> Result<DescribeUpgradeResponse, ErrorCode> {
        self.quorum.confirm_leadership().await.ok_or(ErrorCode::NotController)?;
        if self.image().metadata_version() == MetadataVersion::CURRENT {
            return Ok(DescribeUpgradeResponse::default());
        }

        let controllers = controller_builds(&self.survey, &self.settings, SURVEY_TIME_MAX).await;
        let now = self.clock.bounds().map_or_else(|| self.clock.own.stamp_time(), |now| now.latest);
        Ok(self.image().describe_upgrade(&controllers, now, &self.settings))
    }
}
