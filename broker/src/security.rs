//! Principals, authorization with ACLs, and the audit log.

mod audit;
mod authorizer;
mod principal;
pub(crate) mod quota;

pub(crate) use audit::{Audit, FailedLogin};
pub(crate) use authorizer::{Authorizer, Resource};
pub(crate) use principal::Principal;
pub(crate) use protocol::acl::{Operation, ResourceType};
