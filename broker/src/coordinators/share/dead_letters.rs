//! Has the leaders resume pending dead letters. A leader loads a share-partition only on request, and
//! after a restart the group may have no consumer.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base::cluster::{BrokerChannel, ClusterView};
use protocol::{
    api::resume_dead_letters::{ResumeDeadLettersRequest, ResumedPartition},
    share_record::ShareSnapshotKey,
};
use tokio::time::timeout;

/// The time between two requests for a share-partition, and the limit of each.
pub(super) const RESUME_INTERVAL: Duration = Duration::from_secs(5);

const PARTITIONS_PER_REQUEST_MAX: usize = 1000;

/// The leaders of the partitions whose state a shard has.
#[derive(Clone, Debug)]
pub(super) struct Leaders {
    pub(super) cluster: Arc<ClusterView>,
    pub(super) channel: Arc<BrokerChannel>,
}

impl Leaders {
    /// Sends the requests in the background. The next interval repeats a failed one.
    pub(super) fn resume(&self, keys: impl Iterator<Item = ShareSnapshotKey>) {
        let (image, mut by_leader) = (self.cluster.metadata.image(), BTreeMap::<_, Vec<_>>::new());
        for ShareSnapshotKey { group_id, topic_id, partition } in keys {
            if let Some(leader) =
                image.topics().by_id(topic_id).and_then(|it| it.partition(partition)?.leader)
            {
                by_leader.entry(leader).or_default().push(ResumedPartition {
                    group_id,
                    topic_id,
                    partition,
                });
            }
        }
        for (leader, partitions) in by_leader {
            let channel = Arc::clone(&self.channel);
            tokio::spawn(timeout(RESUME_INTERVAL, async move {
                for chunk in partitions.chunks(PARTITIONS_PER_REQUEST_MAX) {
                    let _failed = channel
                        .call(leader, &ResumeDeadLettersRequest { partitions: chunk.to_vec() })
                        .await;
                }
            }));
        }
    }
}
