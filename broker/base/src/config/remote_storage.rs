//! The static settings of tiered storage: the object store's URL and options, and the intervals and
//! limits of the tasks that use it.

use std::{collections::BTreeMap, fmt, time::Duration};

use super::{
    ConfigError, Roles,
    memory::{MemoryShares, Share},
    sources::Settings,
};

const ENABLE_KEY: &str = "remote.log.storage.system.enable";
pub const URL_KEY: &str = "ottla.remote.storage.url";

/// The prefix of the keys that are passed to the store's client.
pub const OPTION_PREFIX: &str = "ottla.remote.storage.option.";

pub(crate) const URL_FORMS: &str =
    "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///DIRECTORY";

/// The settings of a broker that has tiered storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteStorageConfig {
    pub url: StoreUrl,
    pub(crate) options: StoreOptions,
    /// `remote.log.manager.task.interval.ms`.
    pub task_interval: Duration,
    /// The first backoff after a failed task.
    pub retry_backoff: Duration,
    /// The longest backoff, which is at least `retry_backoff`.
    pub retry_backoff_max: Duration,
    /// `ottla.remote.orphan.grace.ms`.
    pub orphan_grace: Duration,
    /// `ottla.remote.offsets.interval.ms`.
    pub offsets_interval: Duration,
    /// `remote.log.reader.max.pending.tasks`.
    pub(crate) reads_pending_max: usize,
    /// `ottla.remote.cache.bytes`.
    pub(crate) cache_bytes: usize,
    /// For manifest pages and segment indexes together.
    pub(crate) metadata_cache_bytes: usize,
    /// The most parts that fit into the uploads' share of the memory.
    pub uploads_max: usize,
    /// `ottla.remote.chunk.bytes`.
    pub chunk_bytes: usize,
    /// `ottla.remote.page.segments`.
    pub page_segments: usize,
}

/// The kinds of object stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    S3,
    Gcs,
    Azure,
    Directory,
}

impl StoreKind {
    fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3://",
            Self::Gcs => "gs://",
            Self::Azure => "az://",
            Self::Directory => "file://",
        }
    }
}

/// `ottla.remote.storage.url`. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreUrl {
    pub kind: StoreKind,
    /// The bucket or container. Empty for a directory.
    pub(crate) bucket: String,
    /// The prefix of all keys, or the directory below `/`, without a slash at either end.
    pub(crate) path: String,
}

impl StoreUrl {
    /// The directory of a `file://` URL.
    #[cfg(feature = "object-stores")]
    pub fn directory(&self) -> std::path::PathBuf {
        format!("/{}", self.path).into()
    }

    /// The error never quotes the text, which may hold a password.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let kinds = [StoreKind::S3, StoreKind::Gcs, StoreKind::Azure, StoreKind::Directory];
        let (kind, rest) = kinds
            .into_iter()
            .find_map(|kind| Some((kind, text.strip_prefix(kind.scheme())?)))
            .ok_or("the scheme is not supported")?;
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        let path = path.trim_end_matches('/');
        let is_plain = |name: &str, others: &str| {
            name.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
        };
        let is_name = |name: &str| !["", ".", ".."].contains(&name) && is_plain(name, "-_.=+(),");
        if bucket.contains('@') || rest.contains('?') {
            return Err(
                "it has user info or a query, but credentials and other options belong in \
                        ottla.remote.storage.option.NAME",
            );
        } else if kind == StoreKind::Directory {
            if !bucket.is_empty() || path.is_empty() {
                return Err("it needs the absolute path of a directory, and no host");
            }
        } else if bucket.is_empty() || !is_plain(bucket, "-_.") {
            return Err("the name of the bucket is missing or invalid (the host and port of a \
                        store are an option, such as ottla.remote.storage.option.aws_endpoint)");
        } else if !path.is_empty() && !path.split('/').all(is_name) {
            return Err("the prefix must consist of names with letters, digits and -_.=+(), \
                        between single slashes");
        }
        Ok(Self { kind, bucket: bucket.to_owned(), path: path.to_owned() })
    }
}

impl fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.path.is_empty() { "" } else { "/" };
        write!(f, "{}{}{slash}{}", self.kind.scheme(), self.bucket, self.path)
    }
}

/// The store's own options by name. Their values are secrets, so they are kept out of
/// `static_overrides` and of `Debug` output.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct StoreOptions(pub(crate) BTreeMap<String, String>);

impl fmt::Debug for StoreOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl RemoteStorageConfig {
    /// `None` if tiered storage is off, and on a controller-only node, which never uses the store.
    pub(super) fn from_settings(
        settings: &mut Settings,
        roles: Roles,
        memory: &MemoryShares,
    ) -> Result<Option<Self>, ConfigError> {
        let is_enabled = settings.boolean(ENABLE_KEY);
        let advice = format!("set {URL_KEY} to {URL_FORMS}{}", plugin_advice(settings));
        let Some(text) = settings.text(URL_KEY) else {
            // Ottla 0.1.0 ignored the key, so such a configuration must still start. Without the key,
            // this node's controller refuses tiered topics.
            if is_enabled && roles.broker {
                let warning = format!(
                    "tiered storage stays OFF, because no object store is configured: {advice}"
                );
                settings.warn(ENABLE_KEY, &warning);
                settings.unset(ENABLE_KEY);
            }
            return Ok(None);
        };
        let url = StoreUrl::parse(&text).map_err(|reason| {
            let origin = settings.origin(URL_KEY).expect("the key has no default");
            ConfigError::Rule(format!("{URL_KEY} ({origin}) is invalid: {reason}; {advice}"))
        })?;
        if !is_enabled {
            settings.warn(URL_KEY, &format!("it has no effect without {ENABLE_KEY}=true"));
        }
        if !is_enabled || !roles.broker {
            return Ok(None);
        }
        let retry_backoff = settings.millis("remote.log.manager.task.retry.backoff.ms")?;
        let chunk_bytes = settings.count("ottla.remote.chunk.bytes")?;
        Ok(Some(Self {
            url,
            options: settings.store_options.clone(),
            task_interval: settings.millis("remote.log.manager.task.interval.ms")?,
            retry_backoff,
            retry_backoff_max: settings
                .millis("remote.log.manager.task.retry.backoff.max.ms")?
                .max(retry_backoff),
            orphan_grace: settings.millis("ottla.remote.orphan.grace.ms")?,
            offsets_interval: settings.millis("ottla.remote.offsets.interval.ms")?,
            reads_pending_max: settings.count("remote.log.reader.max.pending.tasks")?,
            cache_bytes: memory.bytes(Share::RemoteCache),
            metadata_cache_bytes: memory.bytes(Share::RemoteMetadata),
            uploads_max: (memory.bytes(Share::RemoteUploads)
                / chunk_bytes
                / tiering::CHUNKS_PER_PART)
                .max(1),
            chunk_bytes,
            page_segments: settings.count("ottla.remote.page.segments")?,
        }))
    }
}

/// The further advice for a configuration that was written for Kafka.
fn plugin_advice(settings: &Settings) -> &'static str {
    if settings.is_set("remote.log.storage.manager.class.name") {
        ". The URL replaces remote.log.storage.manager.class.name and its rsm.config. keys, so \
         remove them; Ottla does not read the objects that the plugin wrote"
    } else {
        ""
    }
}
