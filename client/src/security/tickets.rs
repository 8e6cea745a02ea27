//! The Kerberos tickets of a login, which all of its connections share.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use kerberos::{Initiator, Settings};
use sasl::Login;
use tokio::sync::Mutex;

use crate::net::CredentialError;

#[derive(Debug)]
pub(super) struct Tickets {
    pub(super) settings: Settings,
    /// One call at a time, so that a silent KDC occupies only one blocking thread.
    initiator: Arc<Mutex<Initiator>>,
    /// Whether a server has refused a ticket. It may have a new key.
    pub(super) are_stale: AtomicBool,
}

impl Tickets {
    pub(super) fn new(settings: Settings) -> Self {
        let initiator = Arc::new(Mutex::new(Initiator::new(settings.clone())));
        Self { settings, initiator, are_stale: AtomicBool::new(false) }
    }

    #[allow(deprecated, reason = "the simulator deprecates spawn_blocking, and has no KDC")]
    pub(super) async fn login(&self, host: &str) -> Result<Login, CredentialError> {
        let mut initiator = Arc::clone(&self.initiator).lock_owned().await;
        let (are_stale, own) = (self.are_stale.swap(false, Ordering::Relaxed), host.to_owned());
        let token = tokio::task::spawn_blocking(move || {
            if are_stale {
                initiator.forget_tickets();
            }
            initiator.token(&own)
        });
        let token = token.await.map_err(|error| CredentialError::Unavailable(error.to_string()))?;
        token.map(Login::kerberos).map_err(|error| {
            let reason = format!(
                "no Kerberos ticket for {}/{host}: {}",
                self.settings.service, error.message
            );
            if error.is_transient {
                CredentialError::Unavailable(reason)
            } else {
                CredentialError::Invalid(reason)
            }
        })
    }
}
