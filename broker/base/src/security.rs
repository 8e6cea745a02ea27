//! Principals, authorization with ACLs, and the audit log.

pub mod acl_fence;
mod audit;
mod authenticator;
mod authorizer;
mod delegation_tokens;
mod jwks;
mod node_tls;
mod principal;
pub mod quota;
mod resource;
mod scram_users;
mod sessions;

#[cfg(feature = "cli")]
pub use audit::{ActionOutcome, ConsoleAction};
pub use audit::{Audit, FailedLogin};
pub use authenticator::{Authenticator, ListenerAuthenticator, node_principal};
pub use authorizer::Authorizer;
pub use delegation_tokens::TokenSigner;
pub use node_tls::{ListenerTls, NodeTls};
pub use principal::Principal;
pub use protocol::acl::{Operation, ResourceType};
pub use resource::Resource;
pub use scram_users::{derive_scram_keys, initial_credential, scram_credential};
pub use sessions::{SessionCredential, Sessions};
