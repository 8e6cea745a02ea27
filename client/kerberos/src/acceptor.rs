//! A server's check of its clients' tickets. It needs no KDC.

use std::sync::Arc;

use sasl::{Failure, Identity, Reason, gssapi::Token};

use crate::{
    Error, Rules,
    library::{Credential, Library, Usage},
};

/// The principal that stands for each one in the keytab.
const ANY_PRINCIPAL: &str = "*";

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
        let principal = Some(&*self.principal).filter(|name| *name != ANY_PRINCIPAL);
        accepting_credential(principal, &self.keytab).map(drop)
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

    /// A credential that tries every key of the principal, and no other key.
    ///
    /// Given a principal, the library would try only the key with the ticket's version. A keytab
    /// that is made from a password often has the right key under another one, which Java accepts.
    fn credential(&self) -> Result<Credential, Error> {
        let with_every_key = |keytab: &str| accepting_credential(None, keytab);
        if self.principal == ANY_PRINCIPAL {
            return with_every_key(&self.keytab);
        }

        let own = Library::get()?.with_keys_of(&self.principal, &self.keytab, with_every_key);
        // Without any key, the library's own lookup names the cause.
        own.unwrap_or_else(|| accepting_credential(Some(&self.principal), &self.keytab))
    }
}

fn accepting_credential(principal: Option<&str>, keytab: &str) -> Result<Credential, Error> {
    let replay_cache = replay_cache()?;
    let store = [(c"keytab", keytab), (c"rcache", &*replay_cache)];
    Library::get()?.credential(Usage::Accept, principal, &store)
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
