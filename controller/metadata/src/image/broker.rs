//! The registered brokers.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{BrokerEpoch, BrokerId, DirectoryId, Uuid};

use crate::record::{
    BrokerEndpoint, BrokerFeature, BrokerLag, BrokerRegistrationChangeRecord, FenceReason,
    LastBrokerEpochRecord, RegisterBrokerRecord, UnregisterBrokerRecord,
};

/// The broker registrations by id, and the highest broker epoch assigned so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Brokers {
    pub(super) by_id: BTreeMap<BrokerId, Arc<BrokerRegistration>>,
    /// -1 if no epoch has been assigned.
    last_epoch: BrokerEpoch,
}

/// The registration of one broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerRegistration {
    /// The broker's `node.id`.
    pub id: BrokerId,
    /// The broker epoch, higher than that of any earlier registration of any broker.
    pub epoch: BrokerEpoch,
    /// A random id that the broker process generates at startup.
    pub incarnation_id: Uuid,
    /// The broker has caught up once it has applied the metadata log beyond this index.
    pub registered_after: i64,
    /// The advertised endpoint of each listener.
    pub endpoints: Vec<BrokerEndpoint>,
    /// The feature levels that the broker supports.
    pub features: Vec<BrokerFeature>,
    /// The broker's `broker.rack`.
    pub rack: Option<String>,
    /// Whether the broker is fenced. A fenced broker leads no partitions and is hidden from
    /// clients.
    pub fenced: bool,
    /// Why the broker is fenced.
    pub fence_reason: FenceReason,
    /// Whether the broker is in controlled shutdown, and so cannot become a leader.
    pub in_controlled_shutdown: bool,
    /// The online log directories, sorted by id.
    pub log_dirs: Vec<DirectoryId>,
    /// The log directories that take no new replicas (KIP-1066), sorted by id.
    pub cordoned_log_dirs: Vec<DirectoryId>,
    /// The log directories whose device is too slow for a leader, sorted by id.
    pub slow_log_dirs: Vec<DirectoryId>,
    /// The work that would delay the broker as a new leader.
    pub lag: BrokerLag,
    /// The brokers that cannot connect to this one, sorted by id.
    pub unreachable_from: Vec<BrokerId>,
}

impl BrokerRegistration {
    /// Whether the broker may lead partitions and be in ISRs: it is neither fenced nor shutting
    /// down.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// The endpoint of the named listener.
    #[must_use]
    pub fn endpoint(&self, listener: &str) -> Option<&BrokerEndpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.name == listener)
    }

    /// Whether a log directory is online. An unassigned (zero) directory counts as online.
    #[must_use]
    pub fn has_online(&self, directory: DirectoryId) -> bool {
        directory == DirectoryId::ZERO || self.log_dirs.contains(&directory)
    }

    pub(crate) fn to_record(&self) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            broker_id: self.id,
            incarnation_id: self.incarnation_id,
            broker_epoch: self.epoch,
            registered_after: self.registered_after,
            endpoints: self.endpoints.clone(),
            features: self.features.clone(),
            rack: self.rack.clone(),
            fenced: self.fenced,
            fence_reason: self.fence_reason,
            in_controlled_shutdown: self.in_controlled_shutdown,
            log_dirs: self.log_dirs.clone(),
            cordoned_log_dirs: self.cordoned_log_dirs.clone(),
            slow_log_dirs: self.slow_log_dirs.clone(),
            lag: self.lag.clone(),
            unreachable_from: self.unreachable_from.clone(),
        }
    }
}

impl From<&RegisterBrokerRecord> for BrokerRegistration {
    fn from(record: &RegisterBrokerRecord) -> Self {
        Self {
            id: record.broker_id,
            epoch: record.broker_epoch,
            incarnation_id: record.incarnation_id,
            registered_after: record.registered_after,
            endpoints: record.endpoints.clone(),
            features: record.features.clone(),
            rack: record.rack.clone(),
            fenced: record.fenced,
            fence_reason: record.fence_reason,
            in_controlled_shutdown: record.in_controlled_shutdown,
            log_dirs: record.log_dirs.clone(),
            cordoned_log_dirs: record.cordoned_log_dirs.clone(),
            slow_log_dirs: record.slow_log_dirs.clone(),
            lag: record.lag.clone(),
            unreachable_from: record.unreachable_from.clone(),
        }
    }
}

impl Brokers {
    /// Looks up a broker by id.
    #[must_use]
    pub fn get(&self, id: BrokerId) -> Option<&BrokerRegistration> {
        self.by_id.get(&id).map(|broker| &**broker)
    }

    /// The brokers, in ascending order of id.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &BrokerRegistration> {
        self.by_id.values().map(|broker| &**broker)
    }

    /// The unfenced brokers, which are the ones visible to clients.
    pub fn unfenced(&self) -> impl Iterator<Item = &BrokerRegistration> {
        self.iter().filter(|broker| !broker.fenced)
    }

    /// The number of registered brokers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether no broker is registered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Whether the broker is registered, not fenced and not shutting down.
    #[must_use]
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.get(id).is_some_and(BrokerRegistration::is_active)
    }

    /// The highest broker epoch assigned so far, or -1 if none.
    #[must_use]
    pub fn last_epoch(&self) -> BrokerEpoch {
        self.last_epoch
    }

    pub(super) fn register(&mut self, record: &RegisterBrokerRecord) {
        let (id, epoch) = (record.broker_id, record.broker_epoch);
        // Only the same incarnation may register again with its old epoch, after a lost response.
        // The epoch is not compared with `last_epoch`, because a snapshot lists brokers by id and
        // restores the last epoch afterwards.
        let existing = self.get(id);
        assert!(
            existing.is_none_or(|existing| epoch > existing.epoch
                || (epoch == existing.epoch && record.incarnation_id == existing.incarnation_id)),
            "broker {id} registered with stale epoch {epoch}",
        );
        self.last_epoch = self.last_epoch.max(epoch);
        self.by_id.insert(id, Arc::new(record.into()));
    }

    pub(super) fn unregister(&mut self, record: &UnregisterBrokerRecord) {
        let removed = self.by_id.remove(&record.broker_id);
        let epoch = removed.map(|broker| broker.epoch);
        assert_eq!(
            epoch,
            Some(record.broker_epoch),
            "wrong epoch in the unregistration of broker {}",
            record.broker_id
        );
    }

    pub(super) fn change(&mut self, record: &BrokerRegistrationChangeRecord) {
        let id = record.broker_id;
        let broker = self
            .by_id
            .get_mut(&id)
            .unwrap_or_else(|| panic!("registration change for unknown broker {id}"));
        assert_eq!(
            broker.epoch, record.broker_epoch,
            "wrong epoch in the registration change of broker {id}"
        );

        let broker = Arc::make_mut(broker);
        if let Some(fenced) = record.fenced {
            broker.fenced = fenced;
            broker.fence_reason = record.fence_reason;
        }
        if let Some(in_controlled_shutdown) = record.in_controlled_shutdown {
            broker.in_controlled_shutdown = in_controlled_shutdown;
        }
        if let Some(log_dirs) = &record.log_dirs {
            broker.log_dirs.clone_from(log_dirs);
        }
        if let Some(cordoned) = &record.cordoned_log_dirs {
            broker.cordoned_log_dirs.clone_from(cordoned);
        }
        if let Some(slow) = &record.slow_log_dirs {
            broker.slow_log_dirs.clone_from(slow);
        }
        if let Some(lag) = &record.lag {
            broker.lag.clone_from(lag);
        }
        if let Some(unreachable_from) = &record.unreachable_from {
            broker.unreachable_from.clone_from(unreachable_from);
        }
    }

    pub(super) fn restore_epoch(&mut self, record: &LastBrokerEpochRecord) {
        assert!(
            record.broker_epoch >= self.last_epoch,
            "the last broker epoch is below the epoch of a registered broker"
        );
        self.last_epoch = record.broker_epoch;
    }

    pub(crate) fn shared(&self) -> &BTreeMap<BrokerId, Arc<BrokerRegistration>> {
        &self.by_id
    }
}
