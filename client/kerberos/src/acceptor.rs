//! A server's check of its clients' tickets. It needs no KDC.

use std::sync::Arc;

use sasl::{Failure, Identity, Reason, gssapi::Token};

use crate::{
    Error, Rules,
    library::{Credential, Library, Usage},
};

/// The Kerberos settings of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acceptor {
    /// The only service that is accepted, or `*` for each one in the keytab.
    pub principal: String,
    /// It is read for each login, so a new key needs no restart.
    pub keytab: String,
    pub rules: Rules,
}

impl Acceptor {
    /// # Errors
    /// If the library is missing, or the keytab has no key for the principal.
    pub fn check(&self) -> Result<(), Error> {
        self.credential().map(drop)
    }

    /// Checks the first token of an exchange.
    ///
    /// # Errors
    /// If the ticket is invalid, or no rule applies to its principal.
    pub fn accept(&self, token: &[u8]) -> Result<(Identity, Token), Failure> {
        let refused = |error: Error| {
            let reason =
                if error.is_transient { Reason::RetriableTicket } else { Reason::InvalidTicket };
            Failure::new(None, reason).with_detail(error.message)
        };
        // The keytab may be missing while it is replaced, and clients give up after an error.
        let own =
            self.credential().map_err(|error| refused(Error { is_transient: true, ..error }))?;
        let (context, response, principal) = own.accept(token).map_err(refused)?;
        let realm = Library::get().map_err(refused)?.default_realm();
        let user = self.rules.apply(&principal, realm.as_deref());
        let user = user.ok_or_else(|| Failure::new(Some(&principal), Reason::NoPrincipalRule))?;
        Ok((Identity::user(&user), Token::new(response, Arc::new(context))))
    }

    fn credential(&self) -> Result<Credential, Error> {
        let replay_cache = replay_cache()?;
        let store = [(c"keytab", &*self.keytab), (c"rcache", &*replay_cache)];
        let principal = Some(&*self.principal).filter(|it| *it != "*");
        Library::get()?.credential(Usage::Accept, principal, &store)
    }
}

/// The library keeps the tokens of the last minutes in a file. This one is in memory, like Java's
/// cache, so that a full or read-only disk fails no login.
#[cfg(target_os = "linux")]
fn replay_cache() -> Result<String, String> {
    use rustix::{
        fd::{AsRawFd as _, OwnedFd},
        fs::{MemfdFlags, memfd_create},
    };
    static FILE: std::sync::LazyLock<rustix::io::Result<OwnedFd>> =
        std::sync::LazyLock::new(|| memfd_create("kerberos-replay-cache", MemfdFlags::CLOEXEC));
    let file = FILE.as_ref().map_err(|error| format!("cannot create the replay cache: {error}"))?;
    Ok(format!("file2:/proc/self/fd/{}", file.as_raw_fd()))
}

#[cfg(not(target_os = "linux"))]
fn replay_cache() -> Result<String, String> {
    Ok("dfl:".to_owned())
}
