//! S3, Google Cloud Storage and Azure Blob Storage, through the `object_store` crate.

use std::{fmt, ops::Range, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use object_store::{
    GetOptions, PutOptions,
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use storage::ReadBuffer;
use tiering::{Listing, ObjectStore, Progress, StoreError, StoreErrorKind, StoreFuture};

use super::{
    failure::{self, check_read_size},
    runtime::StoreRuntime,
    upload_body::UploadBody,
};
use crate::config::remote_storage::{StoreOptions, StoreUrl};

/// The most requests for one page with keys. A versioned bucket sends an empty one for each run of delete markers.
const LIST_REQUESTS_MAX: usize = 100_000;

/// The usual size of a page.
const PAGE_KEYS: usize = 1000;

/// The part of a bucket below a prefix.
pub(super) struct CloudStore<Client> {
    bucket: Arc<CloudBucket<Client>>,
    runtime: Arc<StoreRuntime>,
    progress: Progress,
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
        Self {
            bucket: Arc::new(CloudBucket { client, prefix, options: options.clone() }),
            runtime: Arc::new(runtime),
            progress: Progress::default(),
        }
    }
}

impl<Client: object_store::ObjectStore + PaginatedListStore> ObjectStore for CloudStore<Client> {
    fn reporting_to(&self, progress: &Progress) -> Option<Box<dyn ObjectStore>> {
        Some(Box::new(Self {
            bucket: Arc::clone(&self.bucket),
            runtime: Arc::clone(&self.runtime),
            progress: progress.clone(),
        }))
    }

    fn put<'a>(&'a self, key: &'a str, pieces: Vec<Bytes>) -> StoreFuture<'a, ()> {
        let (bucket, path) = (Arc::clone(&self.bucket), self.bucket.path(key));
        let progress = self.progress.clone();
        self.runtime.run(async move {
            let (path, body) = (path?, UploadBody::new(pieces));
            let put = tokio::select! {
                biased;
                put = bucket.client.put_opts(&path, body.payload(), PutOptions::default()) => put,
                never = body.report_to(&progress) => match never {},
            };
            put.map(drop).map_err(|error| bucket.classify(&error))
        })
    }

    fn get<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> StoreFuture<'a, Bytes> {
        let (bucket, path) = (Arc::clone(&self.bucket), self.bucket.path(key));
        let progress = self.progress.clone();
        self.runtime.run(async move {
            let (path, options) = (path?, GetOptions::default().with_range(range));
            let response = bucket.client.get_opts(&path, options).await;
            let response = response.map_err(|error| bucket.classify(&error))?;
            let size = check_read_size(response.range.end.saturating_sub(response.range.start))?;
            let (mut body, mut buffer, mut len) =
                (response.into_stream(), ReadBuffer::with_size(size), 0);
            while let Some(piece) = body.next().await {
                let piece = piece.map_err(|error| bucket.classify(&error))?;
                let Some(space) = buffer[len..size].get_mut(..piece.len()) else {
                    let reason = format!("the response exceeds its declared {size} bytes");
                    return Err(StoreError::new(StoreErrorKind::Damaged, reason));
                };
                space.copy_from_slice(&piece);
                len += piece.len();
                progress.report();
            }
            Ok(buffer.into_bytes(0..len))
        })
    }

    fn list<'a>(&'a self, prefix: &'a str, after: Option<&'a str>) -> StoreFuture<'a, Listing> {
        let bucket = Arc::clone(&self.bucket);
        let whole = |key: &str| format!("{}{key}", self.bucket.prefix);
        let (prefix, after) = (whole(prefix), after.map(whole));
        let progress = self.progress.clone();
        self.runtime.run(async move { bucket.list(&prefix, after, &progress).await })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        let bucket = Arc::clone(&self.bucket);
        let progress = self.progress.clone();
        let paths: Result<Vec<_>, _> = keys.iter().map(|key| bucket.path(key)).collect();
        self.runtime.run(async move {
            let paths: Vec<object_store::Result<Path>> = paths?.into_iter().map(Ok).collect();
            let mut results = bucket.client.delete_stream(stream::iter(paths).boxed());
            while let Some(result) = results.next().await {
                match result.map_err(|error| bucket.classify(&error)) {
                    Err(error) if error.kind != StoreErrorKind::NotFound => return Err(error),
                    _ => progress.report(),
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
    async fn list(
        &self,
        prefix: &str,
        mut after: Option<String>,
        progress: &Progress,
    ) -> Result<Listing, StoreError> {
        let mut options = PaginatedListOptions { offset: after.clone(), ..Default::default() };
        for _ in 0..LIST_REQUESTS_MAX {
            let listed = Some(prefix).filter(|prefix| !prefix.is_empty());
            let page = self.client.list_paginated(listed, options.clone()).await;
            progress.report();
            // The client refuses a whole page for one key that is no path, such as another program's `a//b`. Shorter pages
            // lead up to that key.
            if let Some(key) =
                page.as_ref().err().and_then(refused_key).filter(|key| Some(*key) > after.as_ref())
            {
                match options.max_keys.unwrap_or(PAGE_KEYS) / 2 {
                    0 => {
                        after = Some(key.clone());
                        options = PaginatedListOptions {
                            offset: after.clone(),
                            max_keys: Some(1),
                            ..Default::default()
                        };
                    }
                    half => options.max_keys = Some(half),
                }
                continue;
            }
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
        Err(StoreError::new(StoreErrorKind::Unavailable, "the listing does not end"))
    }
}

fn refused_key(error: &object_store::Error) -> Option<&String> {
    use object_store::path::Error::{BadSegment, EmptySegment};
    match failure::causes(error).find_map(|cause| cause.downcast_ref())? {
        BadSegment { path, .. } | EmptySegment { path } => Some(path),
        _ => None,
    }
}
