//! Creates a node's authorizers, and loads the controller's.

use std::sync::Arc;

use base::{
    config::BrokerConfig,
    security::{Audit, Authorizer, Principal},
};
use controller::Controller;
use sasl::Mechanism;
use tokio::task::JoinHandle;
use tracing::warn;

use crate::api::Broker;

/// The authorizers of the broker and of the controller. A node with one role has only one.
pub(super) fn create(
    config: &BrokerConfig,
    audit: &Arc<Audit>,
    controller: Option<&Arc<Controller>>,
) -> (Arc<Authorizer>, Arc<Authorizer>) {
    let of_broker = Arc::new(Authorizer::for_broker(config.authorizer.clone(), Arc::clone(audit)));
    let Some(controller) = controller.cloned() else { return (Arc::clone(&of_broker), of_broker) };
    let acls = controller.image().acls().len();
    if config.authorizer.is_none() && acls > 0 {
        warn!(
            acls,
            "the cluster has ACLs, but this controller allows everything, also in the requests that \
             brokers forward: authorizer.class.name is not set"
        );
    }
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
    if let Some(own) = own_principal(&broker.config)
        && !broker.config.is_quorum_of_one
        && !authorizer.is_super_user(&own)
    {
        warn!(
            principal = own.as_str(),
            "this controller's principal is not in super.users; unless the other controllers list \
             it, their quorum cannot form after a restart"
        );
    }
    let shutdown = broker.shutdown.draining.clone();
    Some(broker.env.quorum_runtime.spawn(async move {
        tokio::select! {
            biased;
            () = shutdown.requested() => {}
            () = authorizer.load() => {}
        }
    }))
}

/// The principal with which this node connects to controllers, if it logs in with a user name.
fn own_principal(config: &BrokerConfig) -> Option<Principal> {
    let mechanism = config.static_overrides.get("sasl.mechanism.controller.protocol")?;
    let listener = config.controller_listener_names.first()?;
    let login = config.sasl.node_jaas(listener, Mechanism::from_name(mechanism)?).ok()?;
    login.option("username").map(Principal::user)
}
