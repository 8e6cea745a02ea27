//! A client's tickets.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use sasl::gssapi::Token;

use crate::{
    Error, Keys, Settings,
    library::{Library, Usage},
};

/// Gets tickets for one identity. It reads no file and loads no library before its first use.
#[derive(Debug)]
pub struct Initiator {
    settings: Settings,
    /// The name of the cache for a keytab's tickets, which no other identity shares.
    cache: Option<String>,
}

impl Initiator {
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { settings, cache: None }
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
        let Settings { service, principal, keys } = &self.settings;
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
        match own.and_then(|own| own.initiate(&format!("{service}@{host}"))) {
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

    /// Drops a keytab's tickets. After a server has lost its old key, only a new ticket is valid.
    pub fn forget_tickets(&mut self) {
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
