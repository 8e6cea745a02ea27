//! The metadata of a drill, which rehearses a recovery beside the running cluster.

use crate::{ClusterImage, MetadataRecord, config::REMOTE_STORAGE_ENABLE};

impl ClusterImage {
    /// This image without its ties to anything outside the cluster, which the original still uses.
    /// Tiered topics become local ones, and no object is left to purge. Mirrors are gone, and their
    /// topics are writable, as after a failover. Brokers have no address until they register, so that
    /// neither the controller nor a client can reach the original's. The trash is empty, since its logs
    /// are on those brokers.
    #[must_use]
    pub fn for_drill(&self) -> Self {
        let mut image = Self::default();
        for mut record in self.to_records() {
            match &mut record {
                MetadataRecord::RemoteLog(_)
                | MetadataRecord::Mirror(_)
                | MetadataRecord::MirrorAcl(_)
                | MetadataRecord::MirrorDifferences(_)
                | MetadataRecord::DeletedTopic(_)
                | MetadataRecord::PurgedTopic(_)
                | MetadataRecord::RestoredTopic(_)
                | MetadataRecord::TxnOutcomes(_) => continue,
                MetadataRecord::Config(config) if config.name == REMOTE_STORAGE_ENABLE => continue,
                MetadataRecord::RegisterBroker(broker) => broker.endpoints.clear(),
                MetadataRecord::Partition(partition) => partition.manifest = None,
                MetadataRecord::MirrorTopic(topic) => topic.is_stopped = !topic.is_restoring(),
                _ => {}
            }
            image.replay(&record);
        }
        image
    }
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;

    use super::*;
    use crate::{
        ConfigResource,
        record::{
            MirrorRecord, MirrorTopicRecord, RemoteLogRecord, RemoteLogState, RemoveTopicRecord,
            TrashTopicRecord,
        },
        test_cluster::{CLUSTER_ID, TestCluster},
    };

    #[test]
    fn drill_has_no_remote_log_to_write_or_purge() {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.enable_tiering();
        let configs = [(REMOTE_STORAGE_ENABLE, "true"), ("retention.ms", "5000")];
        cluster.create_with("tiered", &[&[1]], &configs);
        let deleted = cluster.create_with("deleted", &[&[1]], &configs);
        let active = RemoteLogRecord::clone(cluster.image.remote_logs().active(deleted).unwrap());
        let deletion: [MetadataRecord; 3] = [
            TrashTopicRecord { topic_id: deleted, ..Default::default() }.into(),
            RemoteLogRecord { state: RemoteLogState::Trashed, ..active }.into(),
            RemoveTopicRecord { topic_id: deleted }.into(),
        ];
        for record in &deletion {
            cluster.image.replay(record);
        }
        assert!(cluster.image.deleted_topics().is_restorable(deleted));
        assert_eq!(cluster.image.remote_logs().iter().len(), 2);

        let drill = cluster.image.for_drill();

        assert_eq!(drill.remote_logs().iter().len(), 0);
        assert!(drill.deleted_topics().by_id(deleted).is_none());
        assert!(drill.remote_log_purges(CLUSTER_ID).is_empty());
        let topic = ConfigResource::topic("tiered");
        assert!(drill.configs().get(&topic, REMOTE_STORAGE_ENABLE).is_none());
        assert!(drill.configs().get(&topic, "retention.ms").is_some());
    }

    #[test]
    fn drill_has_the_brokers_without_their_addresses() {
        let cluster = TestCluster::with_brokers(2);
        let addresses = |image: &ClusterImage| -> Vec<usize> {
            image.brokers().iter().map(|broker| broker.endpoints.len()).collect()
        };

        assert_eq!(addresses(&cluster.image), [1, 1]);
        assert_eq!(addresses(&cluster.image.for_drill()), [0, 0]);
    }

    #[test]
    fn drill_has_no_mirror_and_keeps_its_topics() {
        let mut cluster = TestCluster::with_brokers(1);
        let topic_id = cluster.create_on("copied", &[&[1]]);
        let mirror_id = Uuid([7; 16]);
        let mirror = MirrorRecord { name: "dr".to_owned(), id: mirror_id, ..Default::default() };
        let topic = MirrorTopicRecord {
            topic_id,
            mirror: "dr".to_owned(),
            mirror_id,
            ..Default::default()
        };
        cluster.image.replay(&mirror.into());
        cluster.image.replay(&topic.into());
        assert!(cluster.image.mirrors().is_read_only(topic_id));

        let drill = cluster.image.for_drill();

        assert!(drill.mirrors().is_empty());
        assert!(drill.topics().by_id(topic_id).is_some());
        assert!(!drill.mirrors().is_read_only(topic_id));
    }
}
