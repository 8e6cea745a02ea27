//! The contents of a ReportLogs request: the logs that an election or a disaster recovery compares, and
//! the damaged ones.

use metadata::{
    ClusterImage, DamagedLog,
    generation::{LogPosition, ReportedLog},
};

use super::{KeptLogs, ReplicaManager, kept_logs::position};

impl ReplicaManager {
    /// The replicas of partitions without a leader, and the kept logs. The replicas must reflect `image`.
    pub fn log_report(&self, kept: &KeptLogs, image: &ClusterImage) -> Vec<ReportedLog> {
        if !image.topics().counts().has_leaderless() {
            return kept.report().collect();
        }

        let (hosted, mut logs) = (self.partitions.hosted.load(), Vec::new());

        for topic in image.topics().iter() {
            for (index, state) in topic.partitions().filter(|(_, state)| state.leader.is_none()) {
                let Some(assigned_dir) = state.directory(self.cluster.node_id) else { continue };
                let replica = hosted.get(&(topic.id, index));
                let end = replica.and_then(|replica| replica.log_end());
                logs.push(ReportedLog {
                    topic: topic.name.clone(),
                    topic_id: topic.id,
                    partition: index,
                    directory: replica.map_or(assigned_dir, |replica| replica.log_dir().id()),
                    is_kept: false,
                    position: end.as_ref().map(|end| LogPosition {
                        emptied_epoch: end.emptied_epoch.unwrap_or_default(),
                        ..position(end.extent)
                    }),
                    leader_epoch: state.leader_epoch,
                    committed_end: end.as_ref().map(|end| end.committed_end).unwrap_or_default(),
                    is_undecided: end.as_ref().is_some_and(|end| end.is_undecided),
                    is_synced: end.as_ref().is_some_and(|end| end.is_synced),
                    unconfirmed_from: end.as_ref().and_then(|end| end.unconfirmed_from),
                    log_start_offset: end
                        .as_ref()
                        .map(|end| end.extent.log_start_offset)
                        .unwrap_or_default(),
                    epochs: end.map(|end| end.epochs).unwrap_or_default(),
                });
            }
        }

        logs.extend(kept.report());
        logs
    }

    /// The replicas that know they lack records, or have verified their log for a reassignment.
    pub fn damage_report(&self) -> Vec<DamagedLog> {
        let hosted = self.partitions.hosted.load();
        let logs = self
            .log_dirs
            .signals
            .damaged()
            .into_iter()
            .filter_map(|key| Some(hosted.get(&key)?.damage_report()));
        logs.filter(|log| !log.ranges.is_empty() || log.is_verified).collect()
    }
}
