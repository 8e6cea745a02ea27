//! The nodes' static values of the [shared keys](crate::config::SHARED_KEYS).

use std::sync::Arc;

use protocol::BrokerId;

use crate::{
    ClusterImage, ConfigResource, ELECTION_KEYS, MetadataVersion,
    config::{MIN_INSYNC_REPLICAS, Overrides, caution, parse_shared_feature, shared_values},
    record::{ConfigRecord, ControllerRecord},
};

impl ClusterImage {
    /// The records of the controllers whose static configuration no registration has, by node id.
    pub fn controller_records(&self) -> impl Iterator<Item = &ControllerRecord> {
        self.controllers.values()
    }

    /// The controllers that have the broker role too, and have yet to register.
    pub fn starting_brokers(&self) -> impl Iterator<Item = BrokerId> {
        let starting = self.controller_records().filter(|record| record.is_starting_broker);
        starting.map(|record| record.node_id)
    }

    /// A node's values. A controller's record is newer than its registration, which would remove it.
    pub(crate) fn static_values_of(&self, id: BrokerId) -> Overrides {
        if let Some(record) = self.controllers.get(&id) {
            let values = record.values.iter();
            return shared_values(values.map(|entry| (entry.name.as_str(), entry.value.as_str())));
        }

        let features = self.brokers.get(id).into_iter().flat_map(|broker| &broker.features);
        shared_values(features.filter_map(|feature| parse_shared_feature(&feature.name)))
    }

    pub(super) fn set_controller(&mut self, record: &ControllerRecord) {
        let id = record.node_id;
        let is_blank = record.values.is_empty() && !record.is_starting_broker;
        if is_blank && self.brokers.get(id).is_none() {
            self.forget_controller(id);
        } else {
            Arc::make_mut(&mut self.controllers).insert(id, record.clone());
            self.merge_static_values();
        }
    }

    pub(super) fn forget_controller(&mut self, id: BrokerId) {
        if self.controllers.contains_key(&id) {
            Arc::make_mut(&mut self.controllers).remove(&id);
        }
        self.merge_static_values();
    }

    /// Derives the cluster's values from those of its nodes.
    pub(super) fn merge_static_values(&mut self) {
        let brokers = self.brokers.iter().map(|broker| broker.id);
        let nodes = brokers.chain(self.controllers.keys().copied());

        let mut merged = Overrides::new();
        for (key, value) in nodes.flat_map(|id| self.static_values_of(id)) {
            if merged.get(&key).is_none_or(|other| caution(other) < caution(&value)) {
                merged.insert(key, value);
            }
        }

        // Leaders and controllers must agree on these, and release 0.4.0 reads only its own file.
        if self.metadata_version() < MetadataVersion::CURRENT {
            merged.retain(|key, _| !ELECTION_KEYS.contains(&key.as_str()));
        }

        if merged != self.configs.static_cluster {
            Arc::make_mut(&mut self.configs).static_cluster = merged;
        }
    }

    /// Removes the cluster default `min.insync.replicas=1`, which every cluster below level 8 has
    /// unless it chose another value. The minimum can only rise by that, so every ELR stays valid.
    pub(super) fn drop_implied_min_insync_replicas(&mut self) {
        let cluster = ConfigResource::every_broker();
        if self.configs.get(&cluster, MIN_INSYNC_REPLICAS).map(str::trim) == Some("1") {
            Arc::make_mut(&mut self.configs).set(&ConfigRecord {
                resource_type: cluster.kind.code(),
                resource_name: cluster.name,
                name: MIN_INSYNC_REPLICAS.to_owned(),
                value: None,
            });
        }
    }
}
