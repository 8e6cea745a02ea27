//! The object store of tiered storage: each operation that a broker needs, tried on a probe object.

use std::{path::Path, sync::Arc, time::Duration};

use base::{
    config::{
        BrokerConfig,
        remote_storage::{OPTION_PREFIX, StoreKind, StoreUrl, URL_KEY},
    },
    remote_storage::{self, failure},
};
use bytes::Bytes;
use client::env::{Entropy as _, SystemEntropy};
use rustix::fs::{Access, access};
use tiering::{ObjectStore, StoreError, StoreErrorKind, StoreFuture};
use tokio::time::timeout;

use super::{
    DISK_TIME_MAX, NodeState, bounded,
    finding::{About, Finding},
};

/// The timeout of each request. It exceeds the client's timeout for connecting, whose error says more.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

const CONTENT: &[u8] = b"A probe of `ottla doctor`. It can be deleted.";

#[derive(Clone, Copy, Debug)]
enum Operation {
    Put,
    Get,
    List,
    Delete,
}

impl Operation {
    fn verb(self) -> &'static str {
        match self {
            Self::Put => "write",
            Self::Get => "read",
            Self::List => "list",
            Self::Delete => "delete",
        }
    }

    /// The permission that it needs, in the store's terms.
    fn permission(self, kind: StoreKind) -> String {
        let [s3, gcs, azure] = match self {
            Self::Put => ["PutObject", "create", "write"],
            Self::Get => ["GetObject", "get", "read"],
            Self::List => ["ListBucket", "list", "read"],
            Self::Delete => ["DeleteObject", "delete", "delete"],
        };
        match kind {
            StoreKind::S3 => format!("s3:{s3}"),
            StoreKind::Gcs => format!("storage.objects.{gcs}"),
            StoreKind::Azure => {
                format!("Microsoft.Storage/storageAccounts/blobServices/containers/blobs/{azure}")
            }
            StoreKind::Directory => "read and write access to the directory".to_owned(),
        }
    }
}

pub(super) async fn check(config: &BrokerConfig, node: &NodeState) -> Vec<Finding> {
    let Some(remote) = &config.remote_storage else { return Vec::new() };
    let about = Finding::of("object-store", &remote.url);
    let store = match remote_storage::open(remote) {
        Ok(store) => store,
        Err(error) => return vec![about.failure(error, "correct the URL or the store's options")],
    };
    let mut findings = Vec::new();
    if remote.url.kind == StoreKind::Directory {
        findings.push(about.warning(
            "every broker must see the same files in this directory, or tiered records are \
             unreadable after a change of leader",
            "mount one shared file system there on all brokers, or use a bucket",
        ));
        if let Some(finding) = check_missing_directory(&remote.url, &about).await {
            findings.push(finding);
            return findings;
        }
    }
    // A policy may allow only the cluster's prefix.
    let configured = config.cluster_id.as_ref().map(|cluster| cluster.id.as_str());
    let cluster = node.cluster_id.as_deref().or(configured).unwrap_or("unformatted");
    let prefix = format!("{cluster}/doctor-{}/", SystemEntropy.uuid());
    let probe =
        Probe { store, kind: remote.url.kind, about, key: format!("{prefix}probe"), prefix };
    findings.extend(probe.run().await);
    findings
}

/// `None` if the directory exists. A probe would create it, perhaps for the wrong user.
async fn check_missing_directory(url: &StoreUrl, about: &About) -> Option<Finding> {
    let directory = url.directory();
    let can_be_created = move || {
        let existing =
            directory.ancestors().find(|it| it.exists()).unwrap_or_else(|| Path::new("/"));
        let is_writable = access(existing, Access::WRITE_OK | Access::EXEC_OK).is_ok();
        (existing != directory).then_some(is_writable && existing.is_dir())
    };
    Some(match bounded(DISK_TIME_MAX, can_be_created).await {
        Some(None) => return None,
        Some(Some(true)) => about.ok("does not exist yet; the first upload creates it"),
        Some(Some(false)) => about.failure(
            "does not exist, and this user cannot create it",
            "mount or create the directory, and give it to the node's user",
        ),
        None => about.failure("the file system does not respond", "check its mount"),
    })
}

struct Probe {
    store: Arc<dyn ObjectStore>,
    kind: StoreKind,
    about: About,
    /// A prefix with no object but the probe.
    prefix: String,
    key: String,
}

impl Probe {
    async fn run(&self) -> Vec<Finding> {
        let keys = [self.key.clone()];
        let mut findings = Vec::new();
        // Deletion comes first: without that permission, the probe would stay behind.
        let is_deletable = match request(self.store.delete(&keys)).await {
            Ok(()) => true,
            Err(error) if !error.message.starts_with(failure::PERMISSION_DENIED) => {
                return vec![self.failed(Operation::Delete, &error)];
            }
            Err(error) => {
                findings.push(self.failed(Operation::Delete, &error));
                false
            }
        };
        let mut is_written = false;
        if is_deletable {
            match request(self.store.put(&self.key, vec![Bytes::from_static(CONTENT)])).await {
                Ok(()) => is_written = true,
                Err(error) => findings.push(self.failed(Operation::Put, &error)),
            }
        }
        if is_written {
            findings.extend(self.read().await.err());
        }
        match request(self.store.list(&self.prefix, None)).await {
            Ok(listing) if is_written && listing.keys != keys => {
                findings.push(self.unsuitable("a listing does not show a completed write"));
            }
            Ok(_) => {}
            Err(error) => findings.push(self.failed(Operation::List, &error)),
        }
        // A write that has failed may still have taken effect.
        if is_deletable && let Err(error) = request(self.store.delete(&keys)).await {
            findings.push(self.failed(Operation::Delete, &error));
            let message = format!("the probe {} may remain", self.key);
            findings.push(self.about.warning(message, "delete it"));
        }
        if findings.is_empty() {
            findings.push(self.about.ok("objects can be written, read, listed and deleted"));
        }
        findings
    }

    /// Reads the whole probe, and a range of it.
    async fn read(&self) -> Result<(), Finding> {
        for (range, expected) in [(None, CONTENT), (Some(2..7), &CONTENT[2..7])] {
            let read = request(self.store.get(&self.key, range)).await;
            if read.map_err(|error| self.failed(Operation::Get, &error))? != expected {
                return Err(self.unsuitable("a read returns other bytes than were written"));
            }
        }
        Ok(())
    }

    fn unsuitable(&self, message: &str) -> Finding {
        self.about.failure(message, "use a strongly consistent store, without a cache in front")
    }

    fn failed(&self, operation: Operation, error: &StoreError) -> Finding {
        let is = |cause: &str| error.message.starts_with(cause);
        let problem = format!("cannot {} objects: {error}", operation.verb());

        if is(failure::PERMISSION_DENIED) {
            let permission = operation.permission(self.kind);
            let remedy = format!("grant {permission} to the broker");
            return self.about.failure(format!("{problem}; it needs {permission}"), remedy);
        }

        // These causes are the same for every operation.
        let remedy = if is(failure::NO_BUCKET) {
            format!("create the bucket, or correct {URL_KEY}")
        } else if is(failure::OTHER_REGION) {
            format!("set {OPTION_PREFIX}aws_region to the bucket's region")
        } else if is(failure::UNREACHABLE) {
            "check the endpoint, its certificate, and the network or proxy on the way".to_owned()
        } else if is(failure::NO_CREDENTIALS) {
            format!(
                "give the machine a role, or set keys in the environment or as {OPTION_PREFIX}NAME"
            )
        } else if is(failure::THROTTLED) {
            "lower the load on the bucket, or raise its request limit".to_owned()
        } else if is(failure::FULL) {
            "raise the bucket's quota, or lower the retention of tiered topics".to_owned()
        } else if is(failure::KEY_UNUSABLE) {
            "enable or restore the key, and grant the broker its use".to_owned()
        } else if is(failure::CREDENTIALS_REFUSED) {
            "check the keys, their expiry, and this machine's clock".to_owned()
        } else {
            return self.about.failure(problem, "check the store, its URL and its options");
        };
        self.about.failure(error, remedy)
    }
}

async fn request<T>(request: StoreFuture<'_, T>) -> Result<T, StoreError> {
    timeout(REQUEST_TIME_MAX, request).await.unwrap_or_else(|_| {
        let message = format!("no response within {REQUEST_TIME_MAX:?}");
        Err(StoreError::new(StoreErrorKind::Unavailable, message))
    })
}
