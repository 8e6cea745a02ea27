//! The authorization checks of a request, for its principal and its client's address.

use super::{Broker, RequestContext};
use crate::security::{Operation, Resource, ResourceType};

impl RequestContext {
    /// Whether the operation is allowed. A denial goes to the audit log.
    pub(super) fn allows(&self, broker: &Broker, operation: Operation, on: Resource<'_>) -> bool {
        broker.authorizer.allows(&self.principal, self.client_address, operation, on)
    }

    /// Like [`Self::allows`], but without the audit log: for filtering a listing, and for the first
    /// of two rights of which either suffices.
    pub(super) fn may_see(&self, broker: &Broker, operation: Operation, on: Resource<'_>) -> bool {
        broker.authorizer.may_see(&self.principal, self.client_address, operation, on)
    }

    /// Whether the operation is allowed on at least one resource of a type. Not audited.
    pub(super) fn allows_any(
        &self,
        broker: &Broker,
        operation: Operation,
        of: ResourceType,
    ) -> bool {
        broker.authorizer.allows_any(&self.principal, self.client_address, operation, of)
    }

    /// The bit field of the operations that are allowed on a resource (KIP-430).
    pub(super) fn authorized_operations(&self, broker: &Broker, on: Resource<'_>) -> i32 {
        broker.authorizer.authorized_operations(&self.principal, self.client_address, on)
    }
}
