//! Builds a store's client from its URL and options. Credentials come from the options if these hold
//! static keys, and otherwise from the platform's environment variables or metadata service.

use std::{str::FromStr, sync::Arc};

use hyper::Uri;
use object_store::{
    ClientConfigKey, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey},
    azure::{AzureConfigKey, MicrosoftAzure, MicrosoftAzureBuilder},
    gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder, GoogleConfigKey},
};
use tiering::ObjectStore;

use super::{cloud::CloudStore, directory::DirectoryStore, failure, runtime::StoreRuntime};
use crate::config::remote_storage::{OPTION_PREFIX, StoreKind, StoreOptions, StoreUrl};

/// Stands for no timeout, which a builder cannot be given without losing the environment's options.
const TIMEOUT_NEVER: &str = "365days";

/// The error holds no value of an option.
pub(super) fn open(url: &StoreUrl, options: &StoreOptions) -> Result<Arc<dyn ObjectStore>, String> {
    let runtime = StoreRuntime::start()
        .map_err(|error| format!("failed to start the threads of its client: {error}"))?;
    Ok(match url.kind {
        StoreKind::S3 => Arc::new(CloudStore::new(s3(url, options)?, url, options, runtime)),
        StoreKind::Gcs => Arc::new(CloudStore::new(gcs(url, options)?, url, options, runtime)),
        StoreKind::Azure => Arc::new(CloudStore::new(azure(url, options)?, url, options, runtime)),
        StoreKind::Directory => match options.0.keys().next() {
            Some(name) => {
                return Err(format!("a directory has no options: remove {OPTION_PREFIX}{name}"));
            }
            None => Arc::new(DirectoryStore::new(url.directory(), runtime)),
        },
    })
}

fn s3(url: &StoreUrl, options: &StoreOptions) -> Result<AmazonS3, String> {
    use AmazonS3ConfigKey as Key;
    let own = Parsed::new(options, Key::Bucket)?;
    let is_static = own.has_any(&[Key::AccessKeyId, Key::SecretAccessKey]);
    let mut builder = if is_static { AmazonS3Builder::new() } else { AmazonS3Builder::from_env() };
    builder = builder.with_config(Key::Client(ClientConfigKey::Timeout), TIMEOUT_NEVER);
    for &(key, value) in &own.0 {
        // `AWS_ENDPOINT_URL_S3` would otherwise override the option.
        builder =
            builder.with_config(if key == Key::Endpoint { Key::S3Endpoint } else { key }, value);
    }
    let get = |key: Key| builder.get_config_value(&key);
    if url.bucket.ends_with("--x-s3") || is_true(get(Key::S3Express)) {
        return Err("S3 Express is not supported, because it lists keys in no order".to_owned());
    }
    // The client panics on a value that does not fit into a header or a host name.
    for key in [Key::AccessKeyId, Key::Token, Key::Region] {
        if get(key).is_some_and(|value| !value.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(format!("{} has a space or an unprintable character", key.as_ref()));
        }
    }
    let endpoint = get(Key::S3Endpoint).or_else(|| get(Key::Endpoint));
    let is_tls = check_endpoint(endpoint, get(Key::Client(ClientConfigKey::AllowHttp)))?;
    // TLS already protects the body, so its SHA-256 would only cost CPU.
    if is_tls && !own.has_any(&[Key::UnsignedPayload]) {
        builder = builder.with_unsigned_payload(true);
    }
    let built = builder.with_bucket_name(&url.bucket).with_retry(no_retries()).build();
    built.map_err(|error| failure::explain(&error, options))
}

fn gcs(url: &StoreUrl, options: &StoreOptions) -> Result<GoogleCloudStorage, String> {
    use GoogleCloudStorageBuilder as Builder;
    use GoogleConfigKey as Key;
    let own = Parsed::new(options, Key::Bucket)?;
    let is_static = own.has_any(&[
        Key::ServiceAccount,
        Key::ServiceAccountKey,
        Key::ApplicationCredentials,
        Key::BearerToken,
    ]);
    let mut builder = if is_static { Builder::new() } else { Builder::from_env() };
    builder = builder.with_config(Key::Client(ClientConfigKey::Timeout), TIMEOUT_NEVER);
    for &(key, value) in &own.0 {
        builder = builder.with_config(key, value);
    }
    let get = |key: Key| builder.get_config_value(&key);
    check_endpoint(get(Key::BaseUrl), get(Key::Client(ClientConfigKey::AllowHttp)))?;
    let built = builder.with_bucket_name(&url.bucket).with_retry(no_retries()).build();
    built.map_err(|error| failure::explain(&error, options))
}

fn azure(url: &StoreUrl, options: &StoreOptions) -> Result<MicrosoftAzure, String> {
    use AzureConfigKey as Key;
    use MicrosoftAzureBuilder as Builder;
    let own = Parsed::new(options, Key::ContainerName)?;
    let is_static = own.has_any(&[Key::AccessKey, Key::SasKey, Key::Token, Key::ClientSecret]);
    let mut builder = if is_static { Builder::new() } else { Builder::from_env() };
    builder = builder.with_config(Key::Client(ClientConfigKey::Timeout), TIMEOUT_NEVER);
    // A secret without its client and tenant would otherwise fall back to the metadata service.
    if own.has_any(&[Key::ClientSecret]) {
        builder = builder.with_config(Key::CredentialType, "client_secret");
    }
    for &(key, value) in &own.0 {
        builder = builder.with_config(key, value);
    }
    let get = |key: Key| builder.get_config_value(&key);
    check_endpoint(get(Key::Endpoint), get(Key::Client(ClientConfigKey::AllowHttp)))?;
    let built = builder.with_container_name(&url.bucket).with_retry(no_retries()).build();
    built.map_err(|error| failure::explain(&error, options))
}

/// The options, by the keys of one store.
struct Parsed<'a, Key>(Vec<(Key, &'a str)>);

impl<'a, Key: FromStr + PartialEq + Copy> Parsed<'a, Key> {
    fn new(options: &'a StoreOptions, bucket: Key) -> Result<Self, String> {
        let parsed = options.0.iter().map(|(name, value)| match name.parse::<Key>() {
            Ok(key) if key == bucket => {
                Err(format!("the URL names the bucket: remove {OPTION_PREFIX}{name}"))
            }
            Ok(key) => Ok((key, value.as_str())),
            Err(_) => Err(format!("{OPTION_PREFIX}{name} is not an option of this kind of store")),
        });
        parsed.collect::<Result<_, _>>().map(Self)
    }

    fn has_any(&self, keys: &[Key]) -> bool {
        self.0.iter().any(|(key, _)| keys.contains(key))
    }
}

/// Whether the endpoint uses TLS, as each platform's own does.
fn check_endpoint(endpoint: Option<String>, allow_http: Option<String>) -> Result<bool, String> {
    let Some(endpoint) = endpoint else { return Ok(true) };
    let uri = endpoint.parse::<Uri>().ok().filter(|uri| {
        uri.query().is_none() && uri.authority().is_some_and(|it| !it.as_str().contains('@'))
    });
    match uri.as_ref().and_then(Uri::scheme_str) {
        Some("https") => Ok(true),
        Some("http") if is_true(allow_http) => Ok(false),
        Some("http") => Err(format!(
            "the endpoint does not use TLS: use https://, or set {OPTION_PREFIX}allow_http=true"
        )),
        _ => Err(
            "the endpoint must be a URL such as https://HOST:PORT, without user info or a query"
                .to_owned(),
        ),
    }
}

/// Whether an option has one of the client's words for true.
fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| ["1", "true", "on", "yes", "y"].contains(&&*value.to_lowercase()))
}

fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}
