//! The automatic upgrade of `metadata.version` in `ottla cluster status`.

use std::time::Duration;

use client::Cluster;
use metadata::MetadataVersion;
use protocol::{
    ErrorCode,
    api::describe_upgrade::{DescribeUpgradeRequest, DescribeUpgradeResponse},
};
use serde::Serialize;
use tokio::time::timeout;

use super::versions::Versions;
use crate::{printable::printable, time::rfc3339};

#[derive(Serialize)]
pub(super) struct UpgradeView {
    /// The level to which `metadata.version` will rise.
    level: i16,
    /// `None` while the week before the rise does not run.
    due_at_ms: Option<i64>,
    /// The reasons why it would not rise then.
    blockers: Vec<String>,
}

/// `None` if the active controller does not respond within `limit`, or if it or the broker lacks the API.
pub(super) async fn describe(
    cluster: &Cluster,
    limit: Duration,
) -> Option<DescribeUpgradeResponse> {
    let call = async { cluster.any().await?.call(&DescribeUpgradeRequest::default()).await };
    let response = timeout(limit, call).await.ok()?.ok()?;
    (response.error_code == ErrorCode::None).then_some(response)
}

impl UpgradeView {
    /// `None` if no upgrade is pending.
    pub(super) fn of(
        described: Option<DescribeUpgradeResponse>,
        versions: &Versions,
    ) -> Option<Self> {
        if let Some(DescribeUpgradeResponse { level, due_at, blockers, .. }) = described {
            let due_at_ms = (due_at.0 >= 0).then_some(due_at.0);
            return (level > 0).then_some(Self { level, due_at_ms, blockers });
        }

        // In the middle of a rolling upgrade, the request may have reached a node of the previous release.
        let older = versions.behind_this_release();
        let blockers: Vec<_> = older.map(|id| format!("node {id} runs an older release")).collect();
        let level = MetadataVersion::CURRENT.level();
        (!blockers.is_empty()).then_some(Self { level, due_at_ms: None, blockers })
    }

    pub(super) fn line(&self) -> String {
        let Self { level, due_at_ms, blockers } = self;
        let line = match due_at_ms {
            Some(due_at) if blockers.is_empty() => format!(
                "metadata.version rises to {level} at {}, after which no node can be rolled back",
                rfc3339(*due_at)
            ),
            _ => format!("metadata.version does not rise to {level}: {}", blockers.join("; ")),
        };
        format!("{}\n", printable(&line))
    }
}
