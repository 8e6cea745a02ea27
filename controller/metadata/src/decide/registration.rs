//! BrokerRegistration and UnregisterBroker.

use std::collections::BTreeSet;

use protocol::{
    BrokerEpoch, BrokerId, DirectoryId, ErrorCode,
    api::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse},
    bug,
};

use super::{DecideContext, Decision, Refusal, Settings};
use crate::{
    BrokerRegistration, ClusterImage, MetadataRecord, Partition,
    election::ElectionTrigger,
    record::{
        BrokerEndpoint, BrokerFeature, FenceReason, PartitionChangeRecord, RegisterBrokerRecord,
        UnregisterBrokerRecord,
    },
};

impl ClusterImage {
    /// Decides a BrokerRegistration request. A new incarnation starts fenced, until a heartbeat
    /// shows that it has caught up. `session_is_alive` is whether the previous incarnation still
    /// has a heartbeat session.
    ///
    /// A new incarnation is removed from all ISRs. After an unclean shutdown its log may lack
    /// acknowledged records, so it is also removed from all ELRs (KIP-966). A shutdown counts as
    /// clean if the request carries the previous broker epoch, from the clean-shutdown marker.
    /// Replicas in a directory that the broker no longer has leave the ELR in either case.
    pub fn register_broker(
        &self,
        request: &BrokerRegistrationRequest,
        session_is_alive: bool,
        context: &DecideContext<'_>,
    ) -> Decision<BrokerRegistrationResponse> {
        let existing = self.brokers().get(request.broker_id);
        if let Err(error_code) =
            self.validate_registration(request, existing, session_is_alive, context)
        {
            let response =
                BrokerRegistrationResponse { error_code, ..BrokerRegistrationResponse::default() };
            return Decision::unchanged(response);
        }

        let mut record = new_registration(request);
        let mut records = Vec::new();
        match existing {
            // The same incarnation registers again, because the response was lost or a listener
            // changed.
            Some(existing) if is_same_incarnation(existing, request, session_is_alive) => {
                record.incarnation_id = existing.incarnation_id;
                record.broker_epoch = existing.epoch;
                record.registered_after = existing.registered_after;
                record.fenced = existing.fenced;
                record.fence_reason = existing.fence_reason;
                record.in_controlled_shutdown = existing.in_controlled_shutdown;
            }
            _ => {
                record.broker_epoch = BrokerEpoch(self.brokers().last_epoch().0 + 1);
                record.registered_after = context.applied;
                record.fenced = true;
                record.fence_reason = FenceReason::Starting;
            }
        }
        let broker_epoch = record.broker_epoch;
        if let Some(existing) = existing {
            // A fenced broker can receive replicas, so its cordon lasts until it reports another.
            record.cordoned_log_dirs.clone_from(&existing.cordoned_log_dirs);
            record.cordoned_log_dirs.retain(|dir| request.log_dirs.contains(dir));
            let mut triggers = vec![ElectionTrigger::DirectoriesLost(
                existing.id,
                lost_directories(existing, request),
            )];
            if existing.epoch != broker_epoch {
                let is_clean = existing.epoch == request.previous_broker_epoch
                    || bug!(LastReplicaCommitsAlone);
                let shutdown = if is_clean {
                    ElectionTrigger::BrokerInactive
                } else {
                    ElectionTrigger::UncleanShutdown
                };
                triggers.push(shutdown(existing.id));
            }
            records.extend(self.partition_changes_in_order(&triggers, context.settings));
        }
        records.push(record.into());
        let records = self.with_elections(records, context.settings);
        let response =
            BrokerRegistrationResponse { broker_epoch, ..BrokerRegistrationResponse::default() };
        Decision { records, response }
    }

    fn validate_registration(
        &self,
        request: &BrokerRegistrationRequest,
        existing: Option<&BrokerRegistration>,
        session_is_alive: bool,
        context: &DecideContext<'_>,
    ) -> Result<(), ErrorCode> {
        if request.cluster_id != context.cluster_id {
            return Err(ErrorCode::InconsistentClusterId);
        }
        if request.broker_id.0 < 0 || request.listeners.is_empty() || has_duplicates(request) {
            return Err(ErrorCode::InvalidRegistration);
        }
        // Either two processes share the id, or the broker restarted before its session expired. A
        // broker in controlled shutdown may be replaced immediately.
        if let Some(existing) = existing
            && !is_same_incarnation(existing, request, session_is_alive)
            && session_is_alive
            && !existing.in_controlled_shutdown
        {
            return Err(ErrorCode::DuplicateBrokerRegistration);
        }
        for (feature, level) in self.features().iter() {
            let supported = request.features.iter().any(|offered| {
                offered.name == feature
                    && (offered.min_supported_version..=offered.max_supported_version)
                        .contains(&level)
            });
            if !supported {
                return Err(ErrorCode::UnsupportedVersion);
            }
        }
        Ok(())
    }

    /// Removes a broker's registration. Its id stays in replica lists until the partitions are
    /// reassigned.
    ///
    /// The broker leaves every ISR and ELR, because nothing will show in which state it returns. But
    /// its records are not given up: a partition without another complete replica stays offline
    /// until the broker has registered again, or an unclean election is held.
    pub fn unregister_broker(
        &self,
        id: BrokerId,
        settings: &Settings,
    ) -> Decision<Result<(), Refusal>> {
        let Some(broker) = self.brokers().get(id) else {
            let refusal = Refusal::new(
                ErrorCode::BrokerIdNotRegistered,
                format!("Broker ID {id} is not currently registered"),
            );
            return Decision::unchanged(Err(refusal));
        };

        let mut records = self.last_known_leader_changes(id);
        let mut image = self.clone();
        for record in &records {
            image.replay(record);
        }

        records.extend(image.partition_changes(&ElectionTrigger::UncleanShutdown(id), settings));
        records.extend(self.recovery_expecting(id).map(MetadataRecord::from));
        records.push(UnregisterBrokerRecord { broker_id: id, broker_epoch: broker.epoch }.into());
        Decision { records: self.with_elections(records, settings), response: Ok(()) }
    }

    /// The records that make broker `id` the last known leader of the offline partitions whose only
    /// ELR member it is, so that a reassignment keeps its replica.
    fn last_known_leader_changes(&self, id: BrokerId) -> Vec<MetadataRecord> {
        let needs_change = |partition: &Partition| {
            partition.isr.is_empty()
                && partition.elr == [id]
                && partition.last_known_elr.first() != Some(&id)
        };

        let mut records = Vec::new();
        for topic in self.topics().iter() {
            for (index, _) in topic.partitions().filter(|(_, partition)| needs_change(partition)) {
                let change = PartitionChangeRecord {
                    topic_id: topic.id,
                    partition: index,
                    last_known_elr: Some(vec![id]),
                    ..PartitionChangeRecord::default()
                };
                records.push(change.into());
            }
        }
        records
    }
}

/// Whether the request comes from the incarnation that is already registered.
fn is_same_incarnation(
    existing: &BrokerRegistration,
    request: &BrokerRegistrationRequest,
    session_is_alive: bool,
) -> bool {
    existing.incarnation_id == request.incarnation_id
        || (bug!(RestartedBrokerKeepsRegistration) && session_is_alive)
}

/// The registered directories that are missing from the request. If there are any, the result
/// includes zero (unassigned), because an unassigned replica may have been in one of them.
fn lost_directories(
    existing: &BrokerRegistration,
    request: &BrokerRegistrationRequest,
) -> BTreeSet<DirectoryId> {
    let previous = existing.log_dirs.iter().copied();
    let mut lost: BTreeSet<_> = previous.filter(|dir| !request.log_dirs.contains(dir)).collect();
    if !lost.is_empty() {
        lost.insert(DirectoryId::ZERO);
    }
    lost
}

/// Whether the request has a duplicate listener name or log directory id.
fn has_duplicates(request: &BrokerRegistrationRequest) -> bool {
    let mut names: Vec<_> = request.listeners.iter().map(|listener| &listener.name).collect();
    names.sort();
    let mut log_dirs = request.log_dirs.clone();
    log_dirs.sort();
    names.windows(2).any(|pair| pair[0] == pair[1])
        || log_dirs.windows(2).any(|pair| pair[0] == pair[1])
}

fn new_registration(request: &BrokerRegistrationRequest) -> RegisterBrokerRecord {
    let endpoint = |listener: &protocol::api::broker_registration::Listener| BrokerEndpoint {
        name: listener.name.clone(),
        host: listener.host.clone(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    };
    let feature = |feature: &protocol::api::broker_registration::Feature| BrokerFeature {
        name: feature.name.clone(),
        min_level: feature.min_supported_version,
        max_level: feature.max_supported_version,
    };
    let mut log_dirs = request.log_dirs.clone();
    log_dirs.sort();
    RegisterBrokerRecord {
        broker_id: request.broker_id,
        incarnation_id: request.incarnation_id,
        endpoints: request.listeners.iter().map(endpoint).collect(),
        features: request.features.iter().map(feature).collect(),
        rack: request.rack.clone(),
        log_dirs,
        ..RegisterBrokerRecord::default()
    }
}

#[cfg(test)]
mod tests;
