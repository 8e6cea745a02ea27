//! `ottla restore`: creates topics and group offsets in a new cluster from the bucket of tiered storage.
//!
//! This file reads the bucket, and never writes to it. The plan is in `tiering::restore`, and the requests to the
//! cluster are in the `tools` crate.

use std::{future, mem, sync::Arc};

use base::{
    config::{Loaded, Logins},
    remote_storage::{self, Bucket},
};
use clap::Args;
use futures_util::{StreamExt as _, stream};
use tiering::{
    Manifest, StoreError, StoreErrorKind,
    restore::{Inventory, Survey},
};
use tools::{RestoreFlags, RestoreTarget};
use tracing::warn;

use super::{Error, Process, configuration::Configuration};

/// The most manifests that are being read at once.
const READS_MAX: usize = 32;

const EXAMPLES: &str = "\
Examples:
  ottla restore --config server.properties --dry-run
  ottla restore --config server.properties --bootstrap broker-1:9092
  ottla restore --config server.properties --from 4L6g3nShT-eMCtK--X86sw --topic orders
  ottla restore --config server.properties --own-objects

--config names a broker's file, with the bucket's URL and credentials. The command only reads the
bucket, and may be run again. --timeout limits the wait for each topic and each group.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Restore {
    #[command(flatten)]
    configuration: Configuration,
    #[command(flatten)]
    flags: RestoreFlags,
}

impl Restore {
    pub(super) async fn run(self, mut process: Process) -> Result<(), Error> {
        let stop = mem::replace(&mut process.stop, Box::pin(future::pending()));
        tokio::select! {
            biased;
            () = stop => Err(Error::Interrupted),
            result = Box::pin(self.restore(process)) => result,
        }
    }

    async fn restore(&self, process: Process) -> Result<(), Error> {
        let Loaded { config, warnings } =
            self.configuration.load_with(&process, Logins::Optional)?;
        for warning in warnings {
            warn!("{warning}");
        }
        let remote = config.remote_storage.as_ref().ok_or_else(|| {
            Error::Usage("the configuration has no tiered storage".to_owned()).with_tip(
                "--config FILE takes a broker's file, with remote.log.storage.system.enable=true \
                 and ottla.remote.storage.url",
            )
        })?;
        let bucket = Bucket::new(remote_storage::open(remote)?, Arc::default());
        let url = remote.url.to_string();
        let target = Box::pin(self.flags.connect(&url)).await?;
        let clusters = survey(&bucket, Survey::of_bucket()).await?;
        let clusters: Vec<_> = clusters.clusters().collect();
        let old_id = self.flags.old_cluster(&url, &clusters, target.as_ref())?;
        let (inventory, unread_uploads) = Box::pin(read(&bucket, &old_id, target.as_ref())).await?;
        let context = process.into_tool_context();
        let running = self.flags.run(&old_id, &inventory, unread_uploads, target.as_ref(), context);
        Ok(Box::pin(running).await?)
    }
}

/// Reads the old cluster's objects. Also returns an error for each damaged upload of group offsets.
async fn read(
    bucket: &Bucket,
    old_id: &str,
    target: Option<&RestoreTarget>,
) -> Result<(Inventory, Vec<String>), Error> {
    let exists =
        |it: &Manifest| target.is_some_and(|new| new.has_topic(&it.topic.name, it.topic.id));
    let (mut inventory, mut unread_uploads) = (Inventory::default(), Vec::new());
    let old = survey(bucket, Survey::of_cluster(old_id)).await?;
    let is_id_reused = target.is_some_and(|target| target.cluster_id() == old_id);
    read_manifests(bucket, &old, |prefix, manifest| match manifest {
        Ok(manifest) if is_id_reused && exists(&manifest) => {}
        Ok(manifest) => inventory.add_manifest(&manifest),
        Err(error) => inventory.add_damaged(prefix, error),
    })
    .await?;
    for key in old.uploads() {
        match unless_store_fails(bucket.get(&key, None, |bytes| tiering::unseal(&bytes)).await)? {
            Ok(upload) => inventory.add_offsets(upload),
            Err(error) => unread_uploads.push(error),
        }
    }
    // These come last: a restored partition writes its own manifest before it deletes its source's.
    if let Some(target) = target {
        let new = survey(bucket, Survey::of_cluster(target.cluster_id())).await?;
        read_manifests(bucket, &new, |_, manifest| match manifest {
            Ok(manifest) if exists(&manifest) => inventory.add_existing(&manifest, old_id),
            Ok(_) => {}
            Err(error) => warn!(%error, "a manifest of the new cluster is unreadable"),
        })
        .await?;
    }
    Ok((inventory, unread_uploads))
}

async fn survey(bucket: &Bucket, mut survey: Survey) -> Result<Survey, Error> {
    while let Some((prefix, after)) = survey.next_listing() {
        let listing = bucket.list(prefix, after).await.map_err(store_failure)?;
        survey.add(&listing);
    }
    Ok(survey)
}

/// Passes the prefix and the highest manifest of each partition to `add`.
async fn read_manifests(
    bucket: &Bucket,
    survey: &Survey,
    mut add: impl FnMut(&str, Result<Manifest, String>),
) -> Result<(), Error> {
    // A running leader may have replaced the manifest since the survey, so each directory is listed again.
    let reads = survey.manifests().map(|(directory, _)| async move {
        (directory.prefix, bucket.latest_manifest(directory).await)
    });
    let mut reads = stream::iter(reads).buffered(READS_MAX);
    while let Some((prefix, read)) = reads.next().await {
        if let Some(manifest) = unless_store_fails(read)?.transpose() {
            add(prefix, manifest);
        }
    }
    Ok(())
}

/// A failure of the store ends the command. The inner error is about one object, and names its key.
fn unless_store_fails<T>(read: Result<T, StoreError>) -> Result<Result<T, String>, Error> {
    use StoreErrorKind::{Damaged, NotFound};
    match read {
        Err(error) if !matches!(error.kind, Damaged | NotFound) => Err(store_failure(error)),
        read => Ok(read.map_err(|error| error.message)),
    }
}

fn store_failure(error: StoreError) -> Error {
    Error::Ended(error.message)
        .with_tip("check the URL and the credentials; a restore needs to list and to read objects")
}
