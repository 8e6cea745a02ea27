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

use std::{collections::BTreeMap, sync::Arc};

#[cfg(feature = "object-stores")]
use clients::open as open_client;
use tiering::ObjectStore;

use crate::config::{
    ConfigError, RemoteStorageConfig,
    remote_storage::{StoreOptions, StoreUrl, URL_FORMS, URL_KEY},
};

/// The limit on a command's idle read buffers. Only a broker has a task that releases them.
const COMMAND_IDLE_BUFFER_BYTES_MAX: usize = 32 << 20;

/// Creates the client of the configured store. It sends no request, so a broker starts while its store
/// is down.
pub fn open(config: &RemoteStorageConfig) -> Result<Arc<dyn ObjectStore>, crate::error::Error> {
    open_client(&config.url, &config.options)
        .map_err(|reason| ConfigError::Rule(format!("{URL_KEY}={}: {reason}", config.url)).into())
}

/// Like [`open`], for a command's URL and its options by name. The error holds no secret.
/// It also limits the idle read buffers of the process.
pub fn open_url(
    url: &str,
    options: BTreeMap<String, String>,
) -> Result<Arc<dyn ObjectStore>, String> {
    let url = StoreUrl::parse(url)
        .map_err(|reason| format!("the URL is invalid: {reason}; it must be {URL_FORMS}"))?;

    storage::limit_idle_buffers(COMMAND_IDLE_BUFFER_BYTES_MAX);

    // The names have the same spellings as in a broker's configuration.
    let options =
        options.into_iter().map(|(name, value)| (name.replace('.', "_").to_lowercase(), value));
    open_client(&url, &StoreOptions(options.collect()))
        .map_err(|reason| format!("cannot use {url}: {reason}"))
}

#[cfg(not(feature = "object-stores"))]
fn open_client(_: &StoreUrl, _: &StoreOptions) -> Result<Arc<dyn ObjectStore>, String> {
    Err("this build lacks the cargo feature object-stores".to_owned())
}
