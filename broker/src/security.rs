//! Principals, authorization with ACLs, and the audit log.

mod audit;
mod authenticator;
mod authorizer;
mod delegation_tokens;
mod jwks;
mod node_tls;
mod principal;
pub(crate) mod quota;
mod resource;
mod scram_users;

#[cfg(feature = "cli")]
pub(crate) use audit::{ActionOutcome, ConsoleAction};
pub(crate) use audit::{Audit, FailedLogin};
pub(crate) use authenticator::{Authenticator, ListenerAuthenticator};
pub(crate) use authorizer::Authorizer;
pub(crate) use delegation_tokens::TokenSigner;
pub(crate) use node_tls::{ListenerTls, NodeTls};
pub(crate) use principal::Principal;
pub(crate) use protocol::acl::{Operation, ResourceType};
pub(crate) use resource::Resource;
pub(crate) use scram_users::{derive_scram_keys, initial_credential, scram_credential};
