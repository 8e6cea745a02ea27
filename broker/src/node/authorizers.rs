//! Creates a node's authorizers, and applies the ACLs and credentials of its controller.

use std::{sync::Arc, time::Duration};

use base::{
    config::BrokerConfig,
    network::ListenerKind,
    security::{Audit, Authorizer, acl_fence, node_principal},
};
use client::backoff::Backoff;
use controller::Controller;
use futures_util::future::join;
use tokio::{task::JoinHandle, time::sleep};
use tracing::{error, warn};

use crate::api::Broker;

/// How often a controller that would ignore the ACLs checks whether it has been elected.
const ELECTION_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The backoff between its resignations. It grows, because the other voters may be no better.
const RESIGN_BACKOFF: Backoff =
    Backoff { first: Duration::from_secs(1), max: Duration::from_secs(60) };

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
    if let Some(own) = node_principal(&broker.config)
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

/// Starts the task that applies the controller's metadata to its listeners, if the node has a controller.
pub(super) fn follow_controller(broker: &Arc<Broker>) -> Option<JoinHandle<()>> {
    let controller = broker.controller.clone()?;
    let own = Arc::clone(broker);
    Some(broker.env.quorum_runtime.spawn(async move {
        let following = join(
            end_revoked_sessions(&own, &controller),
            resign_while_ignoring_acls(&own.config, &controller),
        );
        tokio::select! {
            biased;
            () = own.shutdown.draining.requested() => {}
            _ = following => {}
        }
    }))
}

async fn end_revoked_sessions(broker: &Broker, controller: &Controller) {
    let config = &broker.config;
    if !config.sasl.listeners.keys().any(|name| config.is_controller_listener(name)) {
        return;
    }

    let mut earlier = Arc::<metadata::ClusterImage>::default();
    loop {
        // The index is read first, so that no later image is missed.
        let index = controller.applied_index();
        let image = broker.stored_logins(ListenerKind::Controller).into_image();
        if !image.shares_credentials_with(&earlier) {
            broker.end_revoked_sessions(ListenerKind::Controller, &image);
        }

        earlier = image;
        controller.wait_for_entry_after(index).await;
    }
}

/// A controller that would ignore the ACLs refuses all administration, so another should be active.
/// It goes on voting, because the quorum may need it.
async fn resign_while_ignoring_acls(config: &BrokerConfig, controller: &Controller) {
    if acl_fence::serves_with_acls(config) {
        return;
    }

    loop {
        let index = controller.applied_index();
        let is_ignoring = || acl_fence::would_ignore(config, &controller.image());
        if is_ignoring() {
            error!("this controller refuses administration: {}", acl_fence::REASON);
        }

        let mut resignations = 0;
        while is_ignoring() {
            if controller.is_active() {
                controller.resign().await;
                resignations += 1;
                sleep(RESIGN_BACKOFF.without_jitter(resignations)).await;
            }
            sleep(ELECTION_CHECK_INTERVAL).await;
        }
        controller.wait_for_entry_after(index).await;
    }
}
