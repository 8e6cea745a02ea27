//! S3, Google Cloud Storage and Azure Blob Storage, through the `object_store` crate.

use std::{fmt, ops::Range, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use object_store::{
    GetOptions, PutOptions, PutPayload,
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use tiering::{Listing, ObjectStore, StoreError, StoreErrorKind, StoreFuture};

use super::{
    failure::{self, check_read_size},
    runtime::StoreRuntime,
};
use crate::config::remote_storage::{StoreOptions, StoreUrl};

/// The part of a bucket below a prefix.
pub(super) struct CloudStore<Client> {
    bucket: Arc<CloudBucket<Client>>,
    runtime: StoreRuntime,
}

struct CloudBucket<Client> {
    client: Client,
    /// Empty, or ends with `/`.
    prefix: String,
    /// The values to keep out of errors.
    options: StoreOptions,
}

/// Omits the client, which holds credentials.
impl<Client> fmt::Debug for CloudStore<Client> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CloudStore").field("prefix", &self.bucket.prefix).finish_non_exhaustive()
    }
}

impl<Client> CloudStore<Client> {
    pub(super) fn new(
        client: Client,
        url: &StoreUrl,
        options: &StoreOptions,
        runtime: StoreRuntime,
    ) -> Self {
        let prefix = if url.path.is_empty() { String::new() } else { format!("{}/", url.path) };
        Self { bucket: Arc::new(CloudBucket { client, prefix, options: options.clone() }), runtime }
    }
}

impl<Client: object_store::ObjectStore + PaginatedListStore> ObjectStore for CloudStore<Client> {
    fn put<'a>(&'a self, key: &'a str, pieces: Vec<Bytes>) -> StoreFuture<'a, ()> {
        let (bucket, path) = (Arc::clone(&self.bucket), self.bucket.path(key));
        self.runtime.run(async move {
            let (path, payload) = (path?, PutPayload::from_iter(pieces));
            let put = bucket.client.put_opts(&path, payload, PutOptions::default()).await;
            put.map(drop).map_err(|error| bucket.classify(&error))
        })
    }

    fn get<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> StoreFuture<'a, Bytes> {
        let (bucket, path) = (Arc::clone(&self.bucket), self.bucket.path(key));
        self.runtime.run(async move {
            let (path, options) = (path?, GetOptions::default().with_range(range));
            let response = bucket.client.get_opts(&path, options).await;
            let response = response.map_err(|error| bucket.classify(&error))?;
            check_read_size(response.range.end.saturating_sub(response.range.start))?;
            response.bytes().await.map_err(|error| bucket.classify(&error))
        })
    }

    fn list<'a>(&'a self, prefix: &'a str, after: Option<&'a str>) -> StoreFuture<'a, Listing> {
        let bucket = Arc::clone(&self.bucket);
        let whole = |key: &str| format!("{}{key}", self.bucket.prefix);
        let (prefix, after) = (whole(prefix), after.map(whole));
        self.runtime.run(async move { bucket.list(&prefix, after).await })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        let bucket = Arc::clone(&self.bucket);
        let paths: Result<Vec<_>, _> = keys.iter().map(|key| bucket.path(key)).collect();
        self.runtime.run(async move {
            let paths: Vec<object_store::Result<Path>> = paths?.into_iter().map(Ok).collect();
            let mut results = bucket.client.delete_stream(stream::iter(paths).boxed());
            while let Some(result) = results.next().await {
                match result.map_err(|error| bucket.classify(&error)) {
                    Err(error) if error.kind != StoreErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
            Ok(())
        })
    }
}

impl<Client: PaginatedListStore> CloudBucket<Client> {
    fn path(&self, key: &str) -> Result<Path, StoreError> {
        Path::parse(format!("{}{key}", self.prefix)).map_err(|_| failure::invalid_key())
    }

    fn classify(&self, error: &object_store::Error) -> StoreError {
        failure::classify(error, &self.options)
    }

    /// The first page with a key after `after`. A store may send empty pages, and Azure's emulator
    /// always starts at the first key. Both arguments include the URL's prefix.
    async fn list(&self, prefix: &str, after: Option<String>) -> Result<Listing, StoreError> {
        let mut options = PaginatedListOptions { offset: after.clone(), ..Default::default() };
        loop {
            let listed = Some(prefix).filter(|prefix| !prefix.is_empty());
            let page = self.client.list_paginated(listed, options).await;
            let page = page.map_err(|error| self.classify(&error))?;
            let mut keys = Vec::new();
            for object in &page.result.objects {
                let key: &str = object.location.as_ref();
                // An empty object is a console's marker of a folder, whose final `/` the client drops.
                if object.size > 0 && key.starts_with(prefix) && Some(key) > after.as_deref() {
                    keys.push(key[self.prefix.len()..].to_owned());
                }
            }
            match page.page_token.filter(|token| !token.is_empty()) {
                None => {
                    keys.sort_unstable();
                    return Ok(Listing::new(keys, false));
                }
                page_token if keys.is_empty() => {
                    options = PaginatedListOptions { page_token, ..Default::default() };
                }
                Some(_) if keys.is_sorted() => return Ok(Listing::new(keys, true)),
                Some(_) => {
                    let message = "the store does not list keys in ascending order";
                    return Err(StoreError::new(StoreErrorKind::Unavailable, message));
                }
            }
        }
    }
}
