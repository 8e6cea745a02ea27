//! A broker that exists only as the requests that a scenario sends in its name.

use anyhow::Result;
use protocol::{
    BrokerEpoch, BrokerId, DirectoryId, ErrorCode, Offset, Uuid,
    api::{
        broker_heartbeat::BrokerHeartbeatRequest,
        broker_registration::{BrokerRegistrationRequest, Feature, Listener},
    },
};

use super::raw_client::RawClient;
use crate::{
    cluster_spec::{BROKER_PORT, address_of},
    entity::{Rng, task_rng},
    format::CLUSTER_ID,
};

/// The identity of one process of the broker.
#[derive(Clone, Debug)]
pub(super) struct ScriptedBroker {
    pub(super) id: BrokerId,
    pub(super) epoch: BrokerEpoch,
    pub(super) registration: BrokerRegistrationRequest,
}

impl ScriptedBroker {
    /// Registers a broker with this many log directories in a rack of its own, and has it unfenced.
    pub(super) async fn start(controller: &RawClient, id: i32, log_dirs: usize) -> Result<Self> {
        let (id, image) = (BrokerId(id), controller.world.view.image());
        // The controller would fence a broker whose host refuses connections.
        controller.world.network.power_off(address_of(id));
        let feature = |(name, level): (&str, i16)| Feature {
            name: name.to_owned(),
            min_supported_version: 0,
            max_supported_version: level,
        };
        let listener = |(name, port): (&str, u16)| Listener {
            name: name.to_owned(),
            host: address_of(id).to_string(),
            port,
            security_protocol: 0,
        };
        let mut log_dirs: Vec<DirectoryId> = (0..log_dirs).map(|_| random_id()).collect();
        log_dirs.sort();
        let registration = BrokerRegistrationRequest {
            broker_id: id,
            cluster_id: CLUSTER_ID.to_owned(),
            listeners: [("PLAINTEXT", BROKER_PORT), ("EXTERNAL", 9094)].map(listener).into(),
            rack: Some(id.to_string()),
            features: image.features().iter().map(feature).collect(),
            log_dirs,
            ..Default::default()
        };
        let mut broker = Self { id, epoch: BrokerEpoch(-1), registration };
        broker.restart(controller).await?;
        Ok(broker)
    }

    /// The registration of the next process.
    pub(super) fn next_process(&self, was_clean: bool) -> BrokerRegistrationRequest {
        BrokerRegistrationRequest {
            incarnation_id: random_id(),
            previous_broker_epoch: if was_clean { self.epoch } else { BrokerEpoch(-1) },
            ..self.registration.clone()
        }
    }

    /// Registers the next process of a fenced broker, and has it unfenced.
    pub(super) async fn restart(&mut self, controller: &RawClient) -> Result<()> {
        self.registration = self.next_process(false);
        let response = controller.call(&self.registration, 4).await?;
        expect!(response.error_code, ErrorCode::None);
        self.epoch = response.broker_epoch;
        self.set_fenced(controller, false).await
    }

    /// A heartbeat of a broker that has caught up.
    pub(super) fn heartbeat(&self) -> BrokerHeartbeatRequest {
        BrokerHeartbeatRequest {
            broker_id: self.id,
            broker_epoch: self.epoch,
            current_metadata_offset: Offset(i64::from(i32::MAX)),
            want_fence: false,
            ..Default::default()
        }
    }

    pub(super) async fn set_fenced(&self, controller: &RawClient, want_fence: bool) -> Result<()> {
        let request = BrokerHeartbeatRequest { want_fence, ..self.heartbeat() };
        let response = controller.call(&request, 2).await?;
        expect!((response.error_code, response.is_fenced), (ErrorCode::None, want_fence));
        controller.world.wait_for_metadata_propagation().await
    }
}

fn random_id() -> Uuid {
    Uuid(task_rng().r#gen())
}
