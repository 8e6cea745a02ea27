//! A blocking, read-only client of a schema registry with Confluent's API.

mod cache;
mod http;
mod lookup;
mod settings;

#[cfg(test)]
mod tests;

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use protocol::sync::Mutex;
use serde::de::IgnoredAny;

pub use self::settings::RegistrySettings;
use self::{cache::Cache, http::Http};
use crate::{Error, SchemaId, schema::Schema};

type Clock = Box<dyn Fn() -> Instant + Send + Sync>;

/// A registry's client with its cache, for any number of threads.
pub struct Registry {
    http: Http,
    timeout: Duration,
    /// Never locked during a request, so that cached schemas do not wait for the registry.
    cache: Mutex<Cache>,
}

impl Registry {
    /// Loads the key and trust stores, and sends nothing. `timeout` bounds one schema with its
    /// references.
    ///
    /// # Errors
    /// A store cannot be read.
    #[allow(clippy::disallowed_methods, reason = "the simulator has no registry")]
    pub fn new(settings: RegistrySettings, timeout: Duration) -> Result<Self, Error> {
        let http = Http::new(settings, Box::new(Instant::now))?;
        Ok(Self { http, timeout, cache: Mutex::default() })
    }

    /// Sends one request that names no schema.
    ///
    /// # Errors
    /// No server responds as a registry, or the login is refused.
    pub fn check(&self) -> Result<(), Error> {
        let deadline = self.now() + self.timeout;
        self.http.get::<Vec<IgnoredAny>>("/schemas/types", "the list of schema types", deadline)?;
        Ok(())
    }

    /// The schema for decoding a record.
    pub(crate) fn schema(&self, id: SchemaId) -> Result<Arc<Schema>, Error> {
        let started = self.now();
        if let Some(outcome) = self.cache.lock().get(id, started) {
            return outcome;
        }
        let result = lookup::by_id(&self.http, id, started + self.timeout);
        self.cache.lock().insert(id, result, started, self.now())
    }

    /// The id and the schema of a subject's version, by default the latest. It bypasses the cache:
    /// a record must not be written with an outdated schema.
    pub(crate) fn version(
        &self,
        subject: &str,
        version: Option<i32>,
    ) -> Result<(i32, Arc<Schema>), Error> {
        let deadline = self.now() + self.timeout;
        let (id, schema) = lookup::by_version(&self.http, subject, version, deadline)?;
        Ok((id, Arc::new(schema)))
    }

    fn now(&self) -> Instant {
        (self.http.clock)()
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("servers", &self.http.servers).finish_non_exhaustive()
    }
}
