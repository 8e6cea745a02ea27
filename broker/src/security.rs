//! Principals, authorization with ACLs, and the audit log.

mod audit;
mod authorizer;
mod principal;

pub(crate) use audit::{Audit, FailedLogin};
pub(crate) use authorizer::{Authorizer, Operation, Resource, ResourceType};
pub(crate) use principal::Principal;
