//! The authorization checks of a request, for its principal and its client's address.

use base::{
    network::ListenerKind,
    security::{Authorizer, Operation, Resource, ResourceType, acl_fence},
};
use protocol::ApiKey;

use crate::api::{Broker, RequestContext, table::Api};

impl Broker {
    /// Whether the role of a listener refuses clients, because it would ignore the cluster's ACLs.
    pub(crate) fn refuses_clients(&self, kind: ListenerKind) -> bool {
        match (kind, &self.controller) {
            (ListenerKind::Controller, Some(controller)) => {
                acl_fence::would_ignore(&self.config, &controller.image())
            }
            _ => self.acl_fence.is_withdrawn(),
        }
    }
}

impl RequestContext {
    /// The authorizer of the request's listener.
    pub(in crate::api) fn authorizer<'a>(&self, broker: &'a Broker) -> &'a Authorizer {
        match self.connection.kind {
            ListenerKind::Broker => &broker.authorizer,
            ListenerKind::Controller => &broker.controller_authorizer,
        }
    }

    /// Whether the operation is allowed. A denial goes to the audit log.
    pub(in crate::api) fn allows(
        &self,
        broker: &Broker,
        operation: Operation,
        on: Resource<'_>,
    ) -> bool {
        self.authorizer(broker).allows(&self.principal, self.client_address, operation, on)
    }

    /// Like [`Self::allows`], but without the audit log: for filtering a listing, and for the first
    /// of two rights of which either suffices.
    pub(in crate::api) fn may_see(
        &self,
        broker: &Broker,
        operation: Operation,
        on: Resource<'_>,
    ) -> bool {
        self.authorizer(broker).may_see(&self.principal, self.client_address, operation, on)
    }

    /// Whether the operation is allowed on at least one resource of a type. Not audited.
    pub(in crate::api) fn allows_any(
        &self,
        broker: &Broker,
        operation: Operation,
        of: ResourceType,
    ) -> bool {
        self.authorizer(broker).allows_any(&self.principal, self.client_address, operation, of)
    }

    /// The bit field of the operations that are allowed on a resource (KIP-430).
    pub(in crate::api) fn authorized_operations(&self, broker: &Broker, on: Resource<'_>) -> i32 {
        self.authorizer(broker).authorized_operations(&self.principal, self.client_address, on)
    }

    /// Admits only the requests that keep a node in its cluster while it refuses clients. The error
    /// is the reason to close the connection, after which a client tries another node.
    pub(in crate::api) fn check_acls_enforced(
        &self,
        broker: &Broker,
        api: &Api,
    ) -> Result<(), String> {
        use ApiKey::{ApiVersions, ProbeBroker, SaslAuthenticate, SaslHandshake};
        let is_always_served = api.is_for_controllers_only()
            || matches!(api.key, ApiVersions | SaslHandshake | SaslAuthenticate | ProbeBroker)
            || api.key == ApiKey::QuorumGeneration;

        if is_always_served || !broker.refuses_clients(self.connection.kind) {
            return Ok(());
        }
        Err(format!("{} refused: {}", api.key.name(), acl_fence::REASON))
    }

    /// Admits only super users until the listener's ACLs are loaded. The error is the reason to
    /// close the connection: clients retry after a disconnect, but not after a denial.
    ///
    /// A broker listener accepts no connection until then. A controller listener must, so that the
    /// quorum can form.
    pub(in crate::api) fn check_acls_loaded(
        &self,
        broker: &Broker,
        api: ApiKey,
    ) -> Result<(), String> {
        use ApiKey::{RaftAppend, RaftRegister, RaftSnapshot, RaftVote, VoterIdentity};
        let authorizer = self.authorizer(broker);
        let needs_no_right =
            matches!(api, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
        if self.connection.kind == ListenerKind::Broker
            || needs_no_right
            || authorizer.is_loaded()
            || authorizer.is_super_user(&self.principal)
        {
            return Ok(());
        }
        let advice = match api {
            RaftAppend | RaftVote | RaftSnapshot | RaftRegister | VoterIdentity => {
                "; add every controller to super.users, or their quorum cannot form"
            }
            _ => "",
        };
        Err(format!(
            "{} from {:?}, which is no super user, before this controller has loaded its ACLs{advice}",
            api.name(),
            self.principal
        ))
    }
}
