//! Creates a node's authorizers, and loads the controller's.

use std::sync::Arc;

use controller::Controller;
use tokio::task::JoinHandle;

use crate::{
    api::Broker,
    config::BrokerConfig,
    security::{Audit, Authorizer},
};

/// The authorizers of the broker and of the controller. A node with one role has only one.
pub(super) fn create(
    config: &BrokerConfig,
    audit: &Arc<Audit>,
    controller: Option<&Arc<Controller>>,
) -> (Arc<Authorizer>, Arc<Authorizer>) {
    let of_broker = Arc::new(Authorizer::for_broker(config.authorizer.clone(), Arc::clone(audit)));
    let Some(controller) = controller.cloned() else { return (Arc::clone(&of_broker), of_broker) };
    let of_controller = Arc::new(Authorizer::for_controller(
        config.authorizer.clone(),
        Arc::clone(audit),
        controller,
    ));
    (if config.roles.broker { of_broker } else { Arc::clone(&of_controller) }, of_controller)
}

/// Starts the task that loads the controller's ACLs, if the node has a controller and an authorizer.
pub(super) fn load_controller_acls(broker: &Broker) -> Option<JoinHandle<()>> {
    if broker.controller.is_none() || !broker.controller_authorizer.is_enabled() {
        return None;
    }
    let authorizer = Arc::clone(&broker.controller_authorizer);
    let shutdown = broker.shutdown.draining.clone();
    Some(broker.env.quorum_runtime.spawn(async move {
        tokio::select! {
            biased;
            () = shutdown.requested() => {}
            () = authorizer.load() => {}
        }
    }))
}
