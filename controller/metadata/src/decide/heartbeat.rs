//! BrokerHeartbeat: fencing, unfencing, controlled shutdown, failed and cordoned log directories,
//! and purged remote logs.

use protocol::{
    BrokerEpoch, BrokerId, DirectoryId,
    api::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse},
};

use super::{Decision, Settings};
use crate::{
    BrokerRegistration, ClusterImage, MetadataRecord,
    election::ElectionTrigger,
    record::{BrokerRegistrationChangeRecord, FenceReason},
};

impl ClusterImage {
    /// Decides a BrokerHeartbeat request, which carries the broker's desired state and its metadata
    /// offset.
    ///
    /// The caller tracks heartbeat times, and calls [`ClusterImage::fence_broker`] when a session
    /// expires.
    pub fn heartbeat(
        &self,
        request: &BrokerHeartbeatRequest,
        settings: &Settings,
    ) -> Decision<BrokerHeartbeatResponse> {
        let mut decision = self.change_broker_state(request, settings);

        // A cordon is recorded together with the unfencing, so that no replica is placed in a
        // cordoned directory in between.
        if let Ok(broker) = self.check_broker_epoch(request.broker_id, request.broker_epoch)
            && let Some(reported) = &request.cordoned_log_dirs
            && let cordoned_log_dirs @ Some(_) = self.changed_cordon(broker, reported)
        {
            let change =
                BrokerRegistrationChangeRecord { cordoned_log_dirs, ..registration_change(broker) };
            decision.records.push(change.into());
        }

        if decision.response.error_code.is_none() {
            decision.records.extend(self.complete_purges(&request.purged_remote_logs));
        }
        decision
    }

    /// Decides the part of a heartbeat that can move leadership: a directory failure, or a
    /// [`Transition`].
    fn change_broker_state(
        &self,
        request: &BrokerHeartbeatRequest,
        settings: &Settings,
    ) -> Decision<BrokerHeartbeatResponse> {
        let broker = match self.check_broker_epoch(request.broker_id, request.broker_epoch) {
            Ok(broker) => broker,
            Err(error_code) => {
                let response =
                    BrokerHeartbeatResponse { error_code, ..BrokerHeartbeatResponse::default() };
                return Decision::unchanged(response);
            }
        };

        // A broker has caught up once it has applied its own registration.
        let is_caught_up = request.current_metadata_offset.0 > broker.registered_after;
        let response = BrokerHeartbeatResponse {
            is_caught_up,
            is_fenced: broker.fenced,
            should_shut_down: false,
            ..BrokerHeartbeatResponse::default()
        };

        // A directory failure is handled on its own. Any state transition waits for the next
        // heartbeat.
        let online = still_online(broker, &request.offline_log_dirs);
        if online != broker.log_dirs {
            let records = self.fail_directories(broker, online, settings);
            return Decision { records, response };
        }

        let leads_any = || self.leads_any(broker.id);
        match Transition::for_heartbeat(broker, request, is_caught_up, leads_any) {
            Transition::Unchanged => Decision::unchanged(response),
            Transition::Unfence => Decision {
                records: self.unfence(broker, settings),
                response: BrokerHeartbeatResponse { is_fenced: false, ..response },
            },
            Transition::Fence => Decision {
                records: self.fence(broker, FenceReason::Wish, settings),
                response: BrokerHeartbeatResponse { is_fenced: true, ..response },
            },
            Transition::StartControlledShutdown => Decision {
                records: self.start_controlled_shutdown(broker, settings),
                response: BrokerHeartbeatResponse { is_fenced: false, ..response },
            },
            Transition::ShutDown if broker.fenced => {
                Decision::unchanged(BrokerHeartbeatResponse { should_shut_down: true, ..response })
            }
            Transition::ShutDown => Decision {
                records: self.fence(broker, FenceReason::ShutDown, settings),
                response: BrokerHeartbeatResponse {
                    is_fenced: true,
                    should_shut_down: true,
                    ..response
                },
            },
        }
    }

    /// Fences a broker whose session has expired or whose listener refuses connections. Does
    /// nothing unless `epoch` is the current broker epoch, so a failure of an old incarnation
    /// cannot fence a new one.
    pub fn fence_broker(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        reason: FenceReason,
        settings: &Settings,
    ) -> Decision<()> {
        match self.check_broker_epoch(id, epoch) {
            Ok(broker) if !broker.fenced => {
                Decision { records: self.fence(broker, reason, settings), response: () }
            }
            _ => Decision::unchanged(()),
        }
    }

    fn fence(
        &self,
        broker: &BrokerRegistration,
        reason: FenceReason,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let change = BrokerRegistrationChangeRecord {
            fenced: Some(true),
            fence_reason: reason,
            ..registration_change(broker)
        };
        self.change_broker(change, &ElectionTrigger::BrokerInactive(broker.id), settings)
    }

    fn unfence(&self, broker: &BrokerRegistration, settings: &Settings) -> Vec<MetadataRecord> {
        let change =
            BrokerRegistrationChangeRecord { fenced: Some(false), ..registration_change(broker) };
        self.change_broker(change, &ElectionTrigger::BrokerUnfenced(broker.id), settings)
    }

    fn start_controlled_shutdown(
        &self,
        broker: &BrokerRegistration,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let change = BrokerRegistrationChangeRecord {
            in_controlled_shutdown: Some(true),
            ..registration_change(broker)
        };
        self.change_broker(change, &ElectionTrigger::BrokerInactive(broker.id), settings)
    }

    fn fail_directories(
        &self,
        broker: &BrokerRegistration,
        online: Vec<DirectoryId>,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let lost = broker.log_dirs.iter().filter(|dir| !online.contains(dir)).copied().collect();
        let change = BrokerRegistrationChangeRecord {
            log_dirs: Some(online),
            ..registration_change(broker)
        };
        self.change_broker(change, &ElectionTrigger::DirectoriesLost(broker.id, lost), settings)
    }

    /// The record of a broker's change, followed by the partition changes that it causes.
    fn change_broker(
        &self,
        change: BrokerRegistrationChangeRecord,
        trigger: &ElectionTrigger,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let mut records = vec![change.into()];
        records.extend(self.partition_changes(trigger, settings));
        records
    }

    fn leads_any(&self, id: BrokerId) -> bool {
        let mut partitions = self.topics().iter().flat_map(|topic| topic.partitions());
        partitions.any(|(_, partition)| partition.leader == Some(id))
    }
}

/// The broker state transition that a heartbeat causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transition {
    Unchanged,
    Unfence,
    Fence,
    /// Start the controlled shutdown, and move leadership to other brokers.
    StartControlledShutdown,
    /// Fence the broker, and allow it to shut down.
    ShutDown,
}

impl Transition {
    fn for_heartbeat(
        broker: &BrokerRegistration,
        request: &BrokerHeartbeatRequest,
        is_caught_up: bool,
        leads_any: impl Fn() -> bool,
    ) -> Self {
        // A controlled shutdown cannot be cancelled: the broker has to register again.
        let is_shutting_down = request.want_shut_down || broker.in_controlled_shutdown;

        if broker.fenced {
            if is_shutting_down {
                return Self::ShutDown;
            }
            // A broker that has not caught up could act on a stale leader epoch.
            let may_unfence = !request.want_fence && is_caught_up;
            return if may_unfence { Self::Unfence } else { Self::Unchanged };
        }

        if request.want_fence {
            return if is_shutting_down { Self::ShutDown } else { Self::Fence };
        }
        if !is_shutting_down {
            return Self::Unchanged;
        }

        // The broker may stop once it leads no partition.
        if !leads_any() {
            Self::ShutDown
        } else if broker.in_controlled_shutdown {
            Self::Unchanged
        } else {
            Self::StartControlledShutdown
        }
    }
}

fn registration_change(broker: &BrokerRegistration) -> BrokerRegistrationChangeRecord {
    BrokerRegistrationChangeRecord {
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        ..BrokerRegistrationChangeRecord::default()
    }
}

fn still_online(broker: &BrokerRegistration, offline: &[DirectoryId]) -> Vec<DirectoryId> {
    broker.log_dirs.iter().filter(|dir| !offline.contains(dir)).copied().collect()
}

#[cfg(test)]
mod tests;
