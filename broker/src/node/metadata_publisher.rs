//! Applies each new cluster image to the broker's components, and then publishes it.

mod log_reports;
mod remote_log_search;

use std::{collections::BTreeSet, sync::Arc};

use base::{
    cluster::MetadataPublisher, network::ListenerKind, runtime::blocking::preemption_point,
};
use metadata::ClusterImage;
use replica_manager::KeptLogs;
use tokio::sync::Mutex;

use crate::{
    api::Broker,
    coordinators::{
        group::OFFSETS_TOPIC, internal_topics::TRANSACTIONS_TOPIC, share::SHARE_STATE_TOPIC,
    },
};

/// Serializes all changes to the set of hosted partitions.
#[derive(Debug)]
pub(super) struct BrokerMetadataPublisher {
    broker: Arc<Broker>,
    changing: Mutex<()>,
    kept_logs: Mutex<KeptLogs>,
}

impl BrokerMetadataPublisher {
    pub(super) fn new(broker: Arc<Broker>) -> Self {
        Self { broker, changing: Mutex::default(), kept_logs: Mutex::default() }
    }

    /// Reports failed replicas to the controller, and retries logs that could not be opened: a disk
    /// that was full may have space by now. New images are applied between the steps.
    pub(super) async fn retry_failed_replicas(&self) {
        let replicas = &self.broker.replicas;
        replicas.report_failed_replicas();
        let mut last = None;
        loop {
            let _changing = self.changing.lock().await;
            if replicas.finish_pending_opens().await {
                self.update_coordinators(&self.broker.image());
            }
            last = replicas.retry_failed_opens(last).await;
            if last.is_none() {
                replicas.retry_failed_deletions().await;
                return;
            }
            self.update_coordinators(&self.broker.image());
        }
    }

    /// A log directory may have lost its last replica of a coordinator's topic while this broker was
    /// down.
    fn destroy_unused_view_stores(&self) {
        for dir in self.broker.replicas.log_dirs.all().iter().filter(|dir| !dir.is_offline()) {
            self.broker.groups.destroy_store_if_unused(dir.path());
            self.broker.transactions.destroy_store_if_unused(dir.path());
            self.broker.share_coordinator.destroy_store_if_unused(dir.path());
            self.broker.schemas.destroy_store_if_unused(dir.path());
        }
    }

    fn update_coordinators(&self, image: &ClusterImage) {
        self.broker.schemas.update_partitions(image, &self.broker.replicas.partitions);
        let hosted = |topic: &str| self.broker.replicas.partitions.of_topic(image, topic);
        self.broker.groups.update_partitions(&hosted(OFFSETS_TOPIC));
        self.broker.transactions.update_partitions(&hosted(TRANSACTIONS_TOPIC));
        self.broker.share_coordinator.update_partitions(&hosted(SHARE_STATE_TOPIC));
    }
}

impl MetadataPublisher for BrokerMetadataPublisher {
    async fn publish(&self, image: Arc<ClusterImage>, index: i64) {
        let Broker { replicas, groups, cluster, env, .. } = &*self.broker;
        // First, so that a revocation does not wait for the logs of the same image.
        self.broker.authorizer.publish_topics(&image);
        self.broker.authorizer.publish(image.acls());
        self.broker.acl_fence.update(&self.broker.config, &image);
        let has_same_credentials = image.shares_credentials_with(&cluster.metadata.image());
        let end_revoked_sessions = || {
            if !has_same_credentials {
                self.broker.end_revoked_sessions(ListenerKind::Broker, &image);
            }
        };
        end_revoked_sessions();

        let _changing = self.changing.lock().await;
        replicas.log_dirs.update_cordons(&image);
        super::dynamic_config::apply(&self.broker, &image);
        replicas.update_kept_logs(&mut *self.kept_logs.lock().await, &image).await;
        // A topic that recovered metadata lacks was not deleted, so its committed offsets stay.
        let is_recovery = image.generation() != cluster.metadata.image().generation();
        let delta = replicas.apply_delta(&image).await;
        preemption_point().await;
        self.update_coordinators(&image);
        if cluster.metadata.index() < 0 {
            self.destroy_unused_view_stores();
        }
        preemption_point().await;
        env.observer.published(cluster.node_id, index, &image);
        groups.set_image(Arc::clone(&image), index);

        let deleted: BTreeSet<_> =
            delta.removed_topics.keys().chain(&delta.deleted_topics).copied().collect();
        if !deleted.is_empty() && !is_recovery {
            groups.deleted_topics_changed(&deleted);
        }

        cluster.metadata.publish(Arc::clone(&image), index);
        // Until now, logins were checked against the previous image.
        end_revoked_sessions();
    }
}
