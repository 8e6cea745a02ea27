//! The clients of the object stores that `ottla.remote.storage.url` can name. They make one attempt
//! and have no timeout: [`Bucket`](super::Bucket) adds both.

#[cfg(feature = "object-stores")]
mod clients;
#[cfg(feature = "object-stores")]
mod cloud;
#[cfg(feature = "object-stores")]
mod directory;
#[cfg(feature = "object-stores")]
pub mod failure;
#[cfg(feature = "object-stores")]
mod runtime;
#[cfg(test)]
#[cfg(feature = "object-stores")]
mod tests;
#[cfg(feature = "object-stores")]
mod upload_body;

use std::sync::Arc;

use tiering::ObjectStore;

use crate::config::{ConfigError, RemoteStorageConfig, remote_storage::URL_KEY};

/// Creates the client of the configured store. It sends no request, so a broker starts while its store
/// is down.
pub fn open(config: &RemoteStorageConfig) -> Result<Arc<dyn ObjectStore>, crate::error::Error> {
    #[cfg(feature = "object-stores")]
    let opened = clients::open(&config.url, &config.options);
    #[cfg(not(feature = "object-stores"))]
    let opened: Result<_, &str> = Err("this build lacks the cargo feature object-stores");
    opened.map_err(|reason| ConfigError::Rule(format!("{URL_KEY}={}: {reason}", config.url)).into())
}
