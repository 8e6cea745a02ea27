//! Group metrics: the groups that this broker coordinates, and the lag of their committed offsets.
//!
//! The coordinator has the committed offsets. The end offsets come from the partitions' leaders: each
//! scrape sends them ListOffsets requests, like any client.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use base::runtime::blocking;
use client::{Admin, Isolation, OffsetSpec};
use controller::join::join_all;
use metadata::{ClusterImage, health};
use protocol::{
    GroupId, Offset, TopicPartition,
    api::list_groups::{ListGroupsRequest, ListedGroup},
};
use tokio::{sync::OnceCell, time::timeout};
use tracing::{debug, error};

use crate::{
    admin::{
        catalog,
        exposition::{Exposition, Metric},
        own_cluster,
    },
    api::Broker,
    coordinators::{
        group::{GroupShard, OffsetsView},
        runtime::{Shard, Work},
    },
};

/// The limit on consumer lag series. Those that sort first by group id are reported.
pub(in crate::admin) const LAG_SERIES_MAX: usize = 10_000;

/// The timeout for fetching end offsets. After it, the scrape reports no lag rather than a stale one.
const LIST_OFFSETS_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a scrape waits for the latest commits to reach the views. It then reports earlier ones.
const VIEW_TIMEOUT: Duration = Duration::from_millis(500);

/// The gauge for each group state.
const STATES: [(&str, Metric); 7] = [
    ("Stable", catalog::GROUPS_STABLE),
    ("Empty", catalog::GROUPS_EMPTY),
    ("PreparingRebalance", catalog::GROUPS_PREPARING_REBALANCE),
    ("CompletingRebalance", catalog::GROUPS_COMPLETING_REBALANCE),
    ("Assigning", catalog::GROUPS_ASSIGNING),
    ("Reconciling", catalog::GROUPS_RECONCILING),
    ("NotReady", catalog::GROUPS_NOT_READY),
];

/// Fetches end offsets from partition leaders. It connects on first use and stays connected.
#[derive(Debug, Default)]
pub(super) struct EndOffsetClient(OnceCell<Admin>);

impl EndOffsetClient {
    async fn fetch(
        &self,
        broker: &Broker,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, Offset>, client::Error> {
        let admin = self.0.get_or_try_init(|| own_cluster::connect(broker)).await?;
        let specs = partitions.into_iter().map(|partition| (partition, OffsetSpec::End)).collect();
        let found = admin.list_offsets(&specs, Isolation::ReadUncommitted).await?;
        Ok(found
            .into_iter()
            .filter_map(|(topic_partition, found)| Some((topic_partition, found.offset?)))
            .collect())
    }
}

/// The group counts and lags of one scrape.
#[derive(Debug, Default)]
pub(super) struct GroupMetrics {
    by_type_and_state: BTreeMap<(Arc<str>, Arc<str>), u64>,
    lags: Vec<(GroupId, TopicPartition, i64)>,
    rebalances: Vec<(&'static str, u64)>,
}

impl GroupMetrics {
    pub(super) async fn collect(broker: &Broker, end_offsets: &EndOffsetClient) -> Self {
        let rebalances =
            broker.groups.rebalances.by_type().map(|(name, it)| (name, it.get())).collect();
        let mut groups = Self { rebalances, ..Self::default() };
        let shards = broker.groups.shards();
        wait_for_views(&shards).await;
        let found = coordinated_groups(&shards).await;
        let image = broker.cluster.metadata.owned_image();

        for (group, _) in &found {
            let key = (Arc::clone(&group.group_type), Arc::clone(&group.group_state));
            *groups.by_type_and_state.entry(key).or_default() += 1;
        }

        let reading = blocking::spawn(move || read_offsets(found, |at| has_leader(&image, at)));
        let committed = reading.await.expect("reading offsets does not panic");
        let partitions: BTreeSet<_> =
            committed.iter().map(|(_, topic_partition, _)| topic_partition.clone()).collect();
        if partitions.is_empty() {
            return groups;
        }

        match timeout(LIST_OFFSETS_TIMEOUT, end_offsets.fetch(broker, partitions)).await {
            Ok(Ok(ends)) => {
                let lag = |(group, topic_partition, offset): (GroupId, TopicPartition, Offset)| {
                    let end = ends.get(&topic_partition)?;
                    Some((group, topic_partition, health::lag(offset.0, end.0)))
                };
                groups.lags = committed.into_iter().filter_map(lag).collect();
            }
            Ok(Err(error)) => debug!(%error, "consumer lag omitted: ListOffsets failed"),
            Err(_) => debug!("consumer lag omitted: ListOffsets timed out"),
        }
        groups
    }

    pub(super) fn write(&self, page: &mut Exposition) {
        let counts = &self.by_type_and_state;
        page.family(&catalog::GROUPS).value(counts.values().sum::<u64>());
        for (state, metric) in STATES {
            let in_state = counts.iter().filter(|((_, it), _)| **it == *state);
            page.family(&metric).value(in_state.map(|(_, count)| count).sum::<u64>());
        }
        let mut by_type = page.family(&catalog::GROUPS_BY_TYPE);
        for ((group_type, state), count) in counts {
            by_type.sample(&[group_type, state], *count);
        }
        let mut rebalances = page.family(&catalog::GROUP_REBALANCES);
        for (group_type, count) in &self.rebalances {
            rebalances.sample(&[group_type], *count);
        }
        let mut lags = page.family(&catalog::CONSUMER_GROUP_LAG);
        for (group, topic_partition, lag) in &self.lags {
            lags.sample(
                &[
                    group.as_str(),
                    topic_partition.topic.as_str(),
                    &topic_partition.partition.to_string(),
                ],
                *lag,
            );
        }
    }
}

/// Waits a short time for the latest commits to reach the views.
pub(in crate::admin) async fn wait_for_views(shards: &[Arc<Shard<GroupShard>>]) {
    let views = join_all(shards.iter().map(|shard| shard.wait_for_view()));
    let _timed_out = timeout(VIEW_TIMEOUT, views).await;
}

/// Each group, with the view that holds its offsets.
pub(in crate::admin) async fn coordinated_groups(
    shards: &[Arc<Shard<GroupShard>>],
) -> Vec<(ListedGroup, OffsetsView)> {
    let mut found = Vec::new();
    for coordinator in shards {
        let listed = coordinator.serve(Work::Long, |shard, _| {
            let all = ListGroupsRequest::default();
            let groups: Vec<_> = shard.groups().list_groups(&all).collect();
            (groups, shard.view().clone())
        });
        // Skip a shard that another broker coordinates, or that is still loading.
        let Ok((listed, view)) = listed.await else { continue };
        found.extend(listed.into_iter().map(|group| (group, view.clone())));
    }
    found
}

fn has_leader(image: &ClusterImage, at: &TopicPartition) -> bool {
    let partition = image.topics().get(at.topic.as_str()).and_then(|it| it.partition(at.partition));
    partition.is_some_and(|partition| partition.leader.is_some())
}

/// The groups' committed offsets for the wanted partitions, in order. Blocks.
pub(in crate::admin) fn read_offsets(
    mut groups: Vec<(ListedGroup, OffsetsView)>,
    is_wanted: impl Fn(&TopicPartition) -> bool,
) -> Vec<(GroupId, TopicPartition, Offset)> {
    groups.sort_by(|(a, _), (b, _)| a.group_id.cmp(&b.group_id));
    let mut committed = Vec::new();
    for (ListedGroup { group_id: group, .. }, view) in groups {
        if committed.len() >= LAG_SERIES_MAX {
            break;
        }
        for found in view.offsets(&group) {
            match found {
                Ok((topic_partition, value)) if is_wanted(&topic_partition) => {
                    committed.push((group.clone(), topic_partition, value.offset));
                }
                Ok(_) => {}
                Err(error) => error!(%error, "failed to read committed offsets"),
            }
        }
    }
    committed.sort();
    committed.truncate(LAG_SERIES_MAX);
    committed
}
