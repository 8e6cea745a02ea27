//! The registry's client.

use std::{sync::Arc, time::Duration};

use crate::{Error, SchemaId, schema::Schema};

#[derive(Clone, Debug)]
pub struct RegistrySettings;

impl RegistrySettings {
    /// Reads `url`, `basic.auth.user.info`, `bearer.auth.token` and Kafka's `ssl.*` keys through
    /// `lookup`. `None` without a URL. `prefix` only goes before the keys that an error names.
    pub fn from_lookup(_prefix: &str, _lookup: impl Fn(&str) -> Option<String>) -> Result<Option<Self>, Error> {
        Ok(None)
    }
}

#[derive(Debug)]
pub struct Registry;

impl Registry {
    /// Loads the key and trust stores, and sends nothing. `timeout` bounds one schema with its references.
    pub fn new(_settings: RegistrySettings, _timeout: Duration) -> Result<Self, Error> {
        unimplemented!()
    }

    pub(crate) fn schema(&self, _id: SchemaId) -> Result<Arc<Schema>, Error> {
        unimplemented!()
    }

    pub(crate) fn version(&self, _subject: &str, _version: Option<i32>) -> Result<(i32, Arc<Schema>), Error> {
        unimplemented!()
    }
}
