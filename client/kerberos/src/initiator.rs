//! A client's tickets.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use sasl::gssapi::Token;

use crate::{
    Error, Keys, Settings,
    library::{Context, Credential, HostName, Library, Usage},
};

/// The limit on the hosts that are remembered to have a principal only under their canonical name.
const CANONICAL_HOSTS_MAX: usize = 1024;

/// Gets tickets for one identity. It reads no file and loads no library before its first use.
#[derive(Debug)]
pub struct Initiator {
    settings: Settings,
    /// The name of the cache for a keytab's tickets, which no other identity shares.
    cache: Option<String>,
    /// The hosts whose ticket is for their canonical name. A login to one needs no KDC while that
    /// ticket is valid.
    canonical_hosts: BTreeSet<String>,
}

impl Initiator {
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { settings, cache: None, canonical_hosts: BTreeSet::new() }
    }

    /// Checks the settings without a KDC.
    ///
    /// # Errors
    /// If the library is missing, or the keytab has no key for the principal.
    pub fn check(&self) -> Result<(), Error> {
        let library = Library::get()?;
        let Settings { keys: Keys::Keytab(path), principal, .. } = &self.settings else {
            return Ok(());
        };
        let store = [(c"keytab", &**path), (c"rcache", "none:")];
        library.credential(Usage::Accept, principal.as_deref(), &store).map(drop)
    }

    /// The first token of a login to `host`. The library renews a keytab's ticket after half of its
    /// lifetime, and keeps using it while the KDC is down.
    ///
    /// # Errors
    /// If there is no ticket, and the KDC issues none.
    pub fn token(&mut self, host: &str) -> Result<Token, Error> {
        static CACHES: AtomicU64 = AtomicU64::new(0);
        let new_cache = || format!("MEMORY:ottla-{}", CACHES.fetch_add(1, Ordering::Relaxed));
        let Settings { principal, keys, .. } = &self.settings;
        let store = match keys {
            Keys::Keytab(path) => vec![
                (c"client_keytab", &**path),
                (c"ccache", &**self.cache.get_or_insert_with(new_cache)),
            ],
            Keys::TicketCache(name) => {
                Vec::from_iter(name.as_deref().map(|name| (c"ccache", name)))
            }
        };
        let own = Library::get()?.credential(Usage::Initiate, principal.as_deref(), &store);
        match own.and_then(|own| self.initiate(&own, host)) {
            Ok((context, token)) => Ok(Token::new(token, Arc::new(context))),
            Err(error) if error.is_transient => Err(error),
            Err(error) => {
                // The library waits 30 s before it replaces a ticket that it has failed to renew.
                self.forget_tickets();
                // It reports an unusable keytab as an empty cache.
                self.check().and(Err(error))
            }
        }
    }

    /// Uses the principal of the host as it is advertised, which may be a DNS alias. Falls back to
    /// that of its canonical name.
    fn initiate(&mut self, own: &Credential, host: &str) -> Result<(Context, Vec<u8>), Error> {
        let (preferred, fallback) = if self.canonical_hosts.contains(host) {
            (HostName::Canonical, HostName::Advertised)
        } else {
            (HostName::Advertised, HostName::Canonical)
        };

        // Even a transient error falls back: the other name may have a cached ticket, or another KDC.
        let service = &self.settings.service;
        let first_error = match own.initiate(service, host, preferred) {
            Ok(initiated) => return Ok(initiated),
            Err(error) => error,
        };
        let initiated =
            own.initiate(service, host, fallback).map_err(|error| combine(first_error, &error))?;

        if fallback == HostName::Advertised {
            self.canonical_hosts.remove(host);
        } else if self.canonical_hosts.len() < CANONICAL_HOSTS_MAX {
            self.canonical_hosts.insert(host.to_owned());
        }
        Ok(initiated)
    }

    /// Drops a keytab's tickets. After a server has lost its old key, only a new ticket is valid.
    pub fn forget_tickets(&mut self) {
        self.canonical_hosts.clear();
        if let Some(cache) = self.cache.take()
            && let Ok(library) = Library::get()
        {
            library.destroy_ticket_cache(&cache);
        }
    }
}

impl Drop for Initiator {
    fn drop(&mut self) {
        self.forget_tickets();
    }
}

/// The error for a host whose two names have both failed. A retry may succeed if it may for either.
fn combine(mut first: Error, second: &Error) -> Error {
    if first.message != second.message {
        first.message = format!("{}; {}", first.message, second.message);
    }
    first.is_transient |= second.is_transient;
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_of_both_names_has_each_cause_once_and_is_transient_if_either_is() {
        let unknown = Error::from("unknown alias".to_owned());
        assert_eq!(combine(unknown.clone(), &unknown), unknown);

        let unreachable = Error { message: "no KDC".to_owned(), is_transient: true };
        let both = Error { message: "unknown alias; no KDC".to_owned(), is_transient: true };
        assert_eq!(combine(unknown, &unreachable), both);
    }
}
