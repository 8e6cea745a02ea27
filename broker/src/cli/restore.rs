//! `ottla restore`: creates topics and group offsets in a new cluster from the bucket of tiered storage.
//!
//! This file reads the bucket, and never writes to it. The plan is in `tiering::restore`, and the requests to the
//! cluster are in the `tools` crate.

mod liveness;
mod lives;
mod schemas;
mod topic_lists;

use std::{collections::BTreeSet, future, mem, ops::Range};

use base::{
    config::{Loaded, Logins},
    remote_storage::{self, Bucket},
};
use clap::Args;
use futures_util::{StreamExt as _, stream};
use protocol::{Offset, Uuid};
use tiering::{
    DeletionMarker, Heartbeat, Kind, Manifest, Page, SegmentIndex, StoreError, StoreErrorKind,
    UploadKind,
    restore::{Audit, Inventory, Survey},
};
use tokio::time::sleep;
use tools::{RestoreFlags, RestoreTarget, TargetLogs};
use tracing::warn;

use super::{Error, Process, configuration::Configuration};

/// The most manifests that are being read at once.
const READS_MAX: usize = 32;

/// The same for the indexes of one partition.
const INDEX_READS_MAX: usize = 8;

const EXAMPLES: &str = "\
Examples:
  ottla restore --config server.properties --dry-run
  ottla restore --config server.properties --bootstrap broker-1:9092
  ottla restore --config server.properties --from 4L6g3nShT-eMCtK--X86sw --topic orders
  ottla restore --config server.properties --deleted orders
  ottla restore --config server.properties --own-objects

--config names a broker's file, with the bucket's URL and credentials. The command only reads the
bucket, and may be run again. --timeout limits each wait without progress.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Restore {
    #[command(flatten)]
    configuration: Configuration,
    /// The life of the old cluster, if it was formatted more than once under its id [default: the only one].
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = lives::parse)]
    life: Option<Uuid>,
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
        let bucket = Bucket::for_command(remote_storage::open(remote)?);
        let url = remote.url.to_string();
        let target = Box::pin(self.flags.connect(&url)).await?;
        let target = target.as_ref();

        let (old_id, mut old) = Box::pin(self.find_source(&bucket, &url, target)).await?;
        let source = liveness::Source { bucket: &bucket, cluster_id: &old_id, target };
        let before = match self.flags.owns_objects() {
            true => Some(source.writes(&old).await?),
            false => None,
        };
        Box::pin(lives::keep_one(&bucket, &old_id, &mut old, self.life, target)).await?;

        let (inventory, unread_uploads) =
            Box::pin(read(&bucket, &old_id, &old, &self.flags, target)).await?;
        let schemas = Box::pin(schemas::read(&bucket, &old, target)).await?;
        let check_is_gone = async || match &before {
            Some(before) => Box::pin(source.check_unchanged(before)).await,
            None => Ok(()),
        };

        let context = process.into_tool_context();
        let latest = inventory.written_at().map(|at| Heartbeat::new(at, remote.task_interval));
        if let Some(wait) =
            before.as_ref().map(|it| it.time_until_expiry(latest)).filter(|it| !it.is_zero())
        {
            warn!(
                "cluster {old_id} has written recently; waiting {} s to see whether it still runs",
                wait.as_secs() + 1
            );
            sleep(wait).await;
        }
        check_is_gone().await?;

        let final_check = async { check_is_gone().await.map_err(|error| error.to_string()) };
        let running = self.flags.run(
            &old_id,
            &inventory,
            unread_uploads,
            schemas,
            target,
            final_check,
            context,
        );
        Ok(Box::pin(running).await?)
    }

    /// The old cluster's id and objects. With `--from`, no key outside its prefix is read.
    async fn find_source(
        &self,
        bucket: &Bucket,
        url: &str,
        target: Option<&RestoreTarget>,
    ) -> Result<(String, Survey), Error> {
        if let Some(id) = self.flags.named_cluster() {
            let found = survey(bucket, Survey::of_cluster(id)).await?;
            if found.clusters().any(|it| it == id) {
                return Ok((id.to_owned(), found));
            }
        }
        let all = survey(bucket, Survey::of_bucket()).await?;
        let mut clusters: Vec<_> = all.clusters().collect();
        // The new cluster's id is a candidate only if an earlier cluster had it too.
        if let Some(target) = target {
            let own = survey(bucket, Survey::of_cluster(target.cluster_id())).await?;
            let logs = target.remote_logs().await?;
            let is_reused = own.manifests().any(|(it, _)| !logs.writes(it.prefix))
                || own.uploads_of(UploadKind::Schemas).any(|(id, _)| !logs.has_topic(id))
                || logs.sources().any(|(it, _)| it.starts_with(target.cluster_id()));
            clusters.retain(|id| is_reused || *id != target.cluster_id());
        }
        let id = self.flags.old_cluster(url, &clusters)?;
        let found = survey(bucket, Survey::of_cluster(&id)).await?;
        Ok((id, found))
    }
}

/// Reads the old cluster's objects. Also returns an error for each damaged upload of group offsets.
async fn read(
    bucket: &Bucket,
    old_id: &str,
    old: &Survey,
    flags: &RestoreFlags,
    target: Option<&RestoreTarget>,
) -> Result<(Inventory, Vec<String>), Error> {
    let exists =
        |it: &Manifest| target.is_some_and(|new| new.has_topic(&it.topic.name, it.topic.id));
    let (mut inventory, mut unread_uploads) = (Inventory::default(), Vec::new());
    let logs = match target {
        Some(target) => target.remote_logs().await?,
        None => TargetLogs::default(),
    };
    let is_audited = |it: &Manifest| {
        let is_wanted =
            flags.is_wanted(&it.topic.name) || flags.named_logs().any(|log| log == it.prefix);
        is_wanted && !logs.writes(&it.prefix) && !logs.owns(&it.prefix)
    };
    read_manifests(bucket, old, is_audited, |prefix, read| match read {
        _ if logs.writes(prefix) => {}
        Ok((manifest, missing)) => inventory.add_audited(manifest, &missing),
        Err(error) => inventory.add_damaged(prefix, error),
    })
    .await?;
    for directory in
        old.without_manifest().filter(|it| !logs.writes(it.prefix) && !logs.owns(it.prefix))
    {
        inventory.add_without_manifest(directory);
    }

    for (prefix, key) in old.deletions() {
        match bucket.get(key, None, |bytes| tiering::unseal::<DeletionMarker>(&bytes)).await {
            // A running cluster has undeleted or purged the topic since the survey.
            Err(error) if error.kind == StoreErrorKind::NotFound => {}
            read => inventory.add_deletion(prefix, unless_store_fails(read)?.ok().as_ref()),
        }
    }
    flags.deleted_topics().for_each(|name| inventory.revive(name));
    flags.named_logs().for_each(|prefix| inventory.choose(prefix));

    logs.sources().for_each(|(source, ranges)| inventory.set_restored(source, ranges));
    for key in old.uploads() {
        match unless_store_fails(bucket.get(&key, None, |bytes| tiering::unseal(&bytes)).await)? {
            Ok(upload) => inventory.add_offsets(upload),
            Err(error) => unread_uploads.push(error),
        }
    }
    topic_lists::read(bucket, old_id, &mut inventory).await?;

    // These come last: a restored partition writes its own manifest before it deletes its source's.
    if let Some(target) = target {
        let new = survey(bucket, Survey::of_cluster(target.cluster_id())).await?;
        read_manifests(
            bucket,
            &new,
            |_| false,
            |_, read| match read {
                Ok((manifest, _)) if exists(&manifest) => inventory.add_existing(&manifest, old_id),
                Ok(_) => {}
                Err(error) => warn!(%error, "a manifest of the new cluster is unreadable"),
            },
        )
        .await?;
    }
    Ok((inventory, unread_uploads))
}

async fn survey(bucket: &Bucket, survey: Survey) -> Result<Survey, Error> {
    bucket.survey(survey).await.map_err(store_failure)
}

/// Passes the prefix and the highest manifest of each partition to `add`, with the result of its [`audit`].
async fn read_manifests(
    bucket: &Bucket,
    survey: &Survey,
    is_audited: impl Fn(&Manifest) -> bool + Copy,
    mut add: impl FnMut(&str, Result<(Manifest, Vec<Range<Offset>>), String>),
) -> Result<(), Error> {
    // A running leader may have replaced the manifest since the survey, so each directory is listed again.
    let reads = survey.manifests().map(|(directory, _)| async move {
        let read = async {
            let Some(mut manifest) = bucket.latest_manifest(directory).await? else {
                return Ok(None);
            };
            let missing = if is_audited(&manifest) {
                audit(bucket, &mut manifest).await?
            } else {
                Vec::new()
            };
            Ok(Some((manifest, missing)))
        };
        (directory.prefix, read.await)
    });
    let mut reads = stream::iter(reads).buffered(READS_MAX);
    while let Some((prefix, read)) = reads.next().await {
        if let Some(manifest) = unless_store_fails(read)?.transpose() {
            add(prefix, manifest);
        }
    }
    Ok(())
}

/// The offsets whose objects are missing. It replaces the manifest's pages with their segments.
async fn audit(bucket: &Bucket, manifest: &mut Manifest) -> Result<Vec<Range<Offset>>, StoreError> {
    let (mut audit, mut segments) = (Audit::default(), Vec::new());
    for entry in &manifest.pages {
        let key = manifest.directory_of(entry).page(entry.start_offset, entry.id);
        match bucket.get(&key, None, |bytes| tiering::unseal::<Page>(&bytes)).await {
            // No segment has the page's id, so its whole range counts as missing.
            Err(error) if error.kind == StoreErrorKind::NotFound => segments.push(*entry),
            page => segments.extend(page?.segments_from(manifest.start_offset)),
        }
    }
    segments.append(&mut manifest.segments);
    (manifest.pages, manifest.segments) = (Vec::new(), segments);

    let manifest = &*manifest;
    let directories = manifest.segments.iter().map(|segment| manifest.directory_of(segment));
    for prefix in BTreeSet::from_iter(directories.map(|directory| directory.of_kind(Kind::Data))) {
        bucket.visit_keys(&prefix, |key| audit.add_key(key)).await?;
    }

    let reads = manifest.segments.iter().copied().map(|segment| async move {
        let key = manifest.directory_of(&segment).aux(segment.start_offset, segment.id);
        (
            segment,
            bucket
                .get(&key, Some(0..segment.index_size.max(1)), |bytes| {
                    tiering::unseal::<SegmentIndex>(&bytes)
                })
                .await,
        )
    });
    let mut reads = stream::iter(reads).buffered(INDEX_READS_MAX);
    while let Some((segment, index)) = reads.next().await {
        match index {
            Ok(index) => audit.add_segment(&segment, Some(&index)),
            Err(error)
                if matches!(error.kind, StoreErrorKind::NotFound | StoreErrorKind::Damaged) =>
            {
                audit.add_segment(&segment, None);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(audit.missing)
}

/// A failure of the store ends the command. The inner error is about one object, and names its key.
fn unless_store_fails<T>(read: Result<T, StoreError>) -> Result<Result<T, String>, Error> {
    match read {
        Err(error) if !error.is_about_object() => Err(store_failure(error)),
        read => Ok(read.map_err(|error| error.message)),
    }
}

fn store_failure(error: StoreError) -> Error {
    Error::Ended(error.message).with_tip(match error.kind {
        StoreErrorKind::Denied => {
            "check the credentials; a restore needs to list and to read objects"
        }
        StoreErrorKind::Throttled => "run the command again when the store has less load",
        _ => "check the URL and the store; `ottla doctor` with the same configuration tests both",
    })
}
