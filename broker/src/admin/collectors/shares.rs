//! Share group metrics: the backlogs of the groups that this broker coordinates, and the deliveries from
//! the partitions that it leads.
//!
//! The group's coordinator reports the backlog, because a leader loads a share-partition only for a
//! consumer, and an autoscaler needs the lag most when there is none.

use std::{sync::Arc, time::Duration};

use base::{cluster::BrokerChannel, metrics::count};
use metadata::ClusterImage;
use protocol::{
    GroupId, TopicPartition, api::list_groups::ListGroupsRequest, share_record::ShareSnapshotKey,
};

use crate::{
    admin::{
        catalog,
        exposition::Exposition,
        share_age::{self, Backlog},
    },
    api::Broker,
    coordinators::runtime::Work,
};

/// The limit on one metric's series. Those that sort first by group id are reported.
pub(in crate::admin) const SERIES_MAX: usize = 10_000;

/// How long a scrape waits for the share coordinators, and then for the logs' bounds. It omits the
/// series whose data is late.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);

/// The backlogs of one scrape, with their ages.
#[derive(Debug, Default)]
pub(super) struct ShareMetrics {
    backlogs: Vec<Backlog>,
    ages: Vec<Option<Duration>>,
    /// Each backlog's pending dead letters, and whether they stop its partition.
    dead_letters: Vec<(i64, bool)>,
}

impl ShareMetrics {
    pub(super) async fn collect(broker: &Broker, leaders: &BrokerChannel) -> Self {
        let image = broker.cluster.metadata.owned_image();
        let keys = coordinated_partitions(broker, &image).await;
        if keys.is_empty() {
            return Self::default();
        }
        let progress = broker.shares.progress(&keys, STEP_TIMEOUT).await;
        let backlogs = keys.into_iter().zip(progress).filter_map(|(key, progress)| {
            let (progress, topic) = (progress.ok()??, image.topics().by_id(key.topic_id)?);
            let backlog = Backlog {
                group: key.group_id,
                at: TopicPartition { topic: topic.name.clone(), partition: key.partition },
                start_offset: progress.start_offset,
                lag: progress.lag?,
            };
            Some((backlog, (progress.pending_dead_letters, progress.is_stopped)))
        });
        let (backlogs, dead_letters): (Vec<_>, Vec<_>) = backlogs.unzip();
        let fetch = |leader, request| async move { leaders.call(leader, &request).await.ok() };
        let ages = share_age::ages(broker, &image, &backlogs, fetch).await;
        Self { backlogs, ages, dead_letters }
    }

    pub(super) fn write(&self, broker: &Broker, page: &mut Exposition) {
        let mut lags = page.family(&catalog::SHARE_GROUP_LAG);
        for Backlog { group, at, lag, .. } in &self.backlogs {
            with_labels(group, at, |labels| lags.sample(labels, *lag));
        }
        let mut ages = page.family(&catalog::SHARE_GROUP_AGE);
        for (Backlog { group, at, .. }, age) in self.backlogs.iter().zip(&self.ages) {
            if let Some(age) = age {
                with_labels(group, at, |labels| ages.sample_seconds(labels, *age));
            }
        }
        // The alerts on this metric and on `stopped` must also fire for a scraper that sees no names.
        if ages.has_withheld() {
            ages.seconds(self.ages.iter().flatten().copied().max().unwrap_or_default());
        }
        let waiting =
            || self.backlogs.iter().zip(&self.dead_letters).filter(|(_, (count, _))| *count > 0);
        let mut pending = page.family(&catalog::DEAD_LETTERS_PENDING);
        for (Backlog { group, at, .. }, (count, _)) in waiting() {
            with_labels(group, at, |labels| pending.sample(labels, *count));
        }
        let mut stopped = page.family(&catalog::SHARE_GROUP_STOPPED);
        for (Backlog { group, at, .. }, (_, is_stopped)) in waiting() {
            with_labels(group, at, |labels| stopped.sample(labels, i64::from(*is_stopped)));
        }
        if stopped.has_withheld() {
            stopped.value(i64::from(waiting().any(|(_, (_, is_stopped))| *is_stopped)));
        }
        let mut unfinished = page.family(&catalog::SHARE_UNFINISHED);
        for (group, at, offsets) in broker.shares.unfinished().iter().take(SERIES_MAX) {
            with_labels(group, at, |labels| unfinished.sample(labels, *offsets));
        }
        page.family(&catalog::SHARE_SESSIONS).value(count(broker.shares.session_count()));
        let counters = &broker.shares.counters;
        page.family(&catalog::SHARE_ACQUIRED).value(counters.acquired.get());
        let mut acknowledged = page.family(&catalog::SHARE_ACKNOWLEDGED);
        acknowledged.sample(&["accept"], counters.accepted.get());
        acknowledged.sample(&["release"], counters.released.get());
        acknowledged.sample(&["reject"], counters.rejected.get());
        acknowledged.sample(&["renew"], counters.renewed.get());
        page.family(&catalog::SHARE_LOCK_TIMEOUTS).value(counters.lock_timeouts.get());
        page.family(&catalog::SHARE_DELETED).value(counters.deleted_unfinished.get());
        page.family(&catalog::DEAD_LETTERS).value(counters.dead_letters.get());
        page.family(&catalog::DEAD_LETTER_FAILURES).value(counters.dead_letter_failures.get());
    }
}

fn with_labels(group: &GroupId, at: &TopicPartition, write: impl FnOnce(&[&str])) {
    write(&[group.as_str(), at.topic.as_str(), &at.partition.to_string()]);
}

/// The partitions of the share groups that this broker coordinates, in topics that exist.
pub(in crate::admin) async fn coordinated_partitions(
    broker: &Broker,
    image: &ClusterImage,
) -> Vec<ShareSnapshotKey> {
    let request =
        ListGroupsRequest { types_filter: vec!["share".to_owned()], ..Default::default() };
    let mut groups = Vec::new();
    for coordinator in broker.groups.shards() {
        let listing = coordinator
            .serve(Work::Long, |shard, _| shard.groups().list_groups(&request).collect::<Vec<_>>());
        // Skip a shard that another broker coordinates, or that is still loading.
        let listed = listing.await.unwrap_or_default();
        groups.extend(listed.into_iter().map(|group| (group.group_id, Arc::clone(&coordinator))));
    }
    groups.sort_by(|(a, _), (b, _)| a.cmp(b));

    let mut keys = Vec::new();
    for (group_id, coordinator) in groups {
        if keys.len() >= SERIES_MAX {
            break;
        }

        let listing =
            coordinator.serve(Work::Long, |shard, _| shard.groups().share_partitions(&group_id));
        let partitions = listing.await.flatten().unwrap_or_default();
        for (topic_id, partition) in partitions {
            if image.topics().by_id(topic_id).is_some() {
                keys.push(ShareSnapshotKey { group_id: group_id.clone(), topic_id, partition });
            }
        }
    }
    keys.truncate(SERIES_MAX);
    keys
}
