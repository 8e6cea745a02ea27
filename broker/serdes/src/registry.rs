//! A blocking client of a schema registry with Confluent's API.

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

pub(crate) use self::lookup::Found;
pub use self::settings::RegistrySettings;
use self::{cache::Cache, http::Http};
pub use self::{http::Transport, lookup::subject_path};
use crate::{Error, Part, SchemaId, schema::Schema};

type Clock = Box<dyn Fn() -> Instant + Send + Sync>;

/// The subject of a topic's keys or values, with its context.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subject {
    name: Arc<str>,
    pub(crate) exists: bool,
}

/// An id counts within a context, which the registry infers from the subject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) id: SchemaId,
    pub(crate) subject: Subject,
}

/// A registry's client with its cache, for any number of threads.
pub struct Registry {
    http: Http,
    timeout: Duration,
    /// Never locked during a request, so that cached schemas do not wait for the registry.
    cache: Mutex<Cache>,
    has_specified_avro_json: bool,
}

impl Registry {
    /// Loads the key and trust stores, and sends nothing. `timeout` bounds one schema with its
    /// references.
    ///
    /// # Errors
    /// A store cannot be read.
    #[allow(clippy::disallowed_methods, reason = "the simulator does not use this client")]
    pub fn new(settings: RegistrySettings, timeout: Duration) -> Result<Self, Error> {
        let http = Http::new(settings, Box::new(Instant::now))?;
        Ok(Self { http, timeout, cache: Mutex::default(), has_specified_avro_json: false })
    }

    /// A client of the cluster's own registry.
    #[allow(clippy::disallowed_methods, reason = "the simulator does not use this client")]
    pub fn of_cluster(transport: Box<Transport>, timeout: Duration) -> Self {
        Self {
            http: Http::over(transport, Box::new(Instant::now)),
            timeout,
            cache: Mutex::default(),
            has_specified_avro_json: false,
        }
    }

    /// Makes decoders and encoders use the JSON encoding of Avro's specification, as Confluent's
    /// console tools do, instead of plain JSON.
    #[must_use]
    pub fn with_specified_avro_json(self) -> Self {
        Self { has_specified_avro_json: true, cache: Mutex::default(), ..self }
    }

    /// Sends any request of the API. Returns the HTTP status and the JSON of the response.
    ///
    /// # Errors
    /// No server responds as a registry.
    pub fn call(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<(u16, serde_json::Value), Error> {
        Ok(self.http.call(method, path, body, self.now() + self.timeout)?)
    }

    /// The subject of a topic's keys or values under the default strategy, in the first context that has one.
    ///
    /// # Errors
    /// The registry is unreachable.
    pub fn subject_of(&self, topic: &str, part: Part) -> Result<Option<String>, Error> {
        self.resolve(topic, part).map(|it| it.exists.then(|| it.name.to_string()))
    }

    pub(crate) fn resolve(&self, topic: &str, part: Part) -> Result<Subject, Error> {
        let (name, started) = (part.subject(topic), self.now());
        if let Some(outcome) = self.cache.lock().subject(&name, started) {
            return outcome;
        }
        let result = lookup::subject(&self.http, &name, started + self.timeout);
        self.cache.lock().insert_subject(name, result, self.now())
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
    pub(crate) fn schema(&self, key: &Key) -> Result<Arc<Found>, Error> {
        let started = self.now();
        if let Some(outcome) = self.cache.lock().get(key, started) {
            return outcome;
        }
        let result =
            lookup::by_id(&self.http, key, started + self.timeout).map(|found| self.adapt(found));
        self.cache.lock().insert(key, result, started, self.now())
    }

    /// The id and the schema of a subject's version, by default the latest. It bypasses the cache:
    /// a record must not be written with an outdated schema.
    pub(crate) fn version(
        &self,
        subject: &str,
        version: Option<i32>,
    ) -> Result<(i32, Found), Error> {
        let deadline = self.now() + self.timeout;
        let (id, found) = lookup::by_version(&self.http, subject, version, deadline)?;
        Ok((id, self.adapt(found)))
    }

    fn adapt(&self, mut found: Found) -> Found {
        if self.has_specified_avro_json
            && let Schema::Avro(schema) = &mut found.schema
        {
            schema.use_specified_json();
        }
        found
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
