//! Takes a backup: copies most batches, takes a cut, copies the tails, and writes the manifest.

mod batches;
mod configs;
mod fetcher;
pub(crate) mod inherited;
mod partition;
mod pass;
mod requests;
mod settings;
mod topics;
mod visibility;

use std::time::Duration;

use archive::{Blob, Manifest, Note, NoteKind};
use client::Cluster;
use protocol::sometimes;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use self::topics::{Copies, Verdict};
use crate::{
    Error, Meter, Repository, Stage,
    cut::{self, Attempt, Cut, Source},
    packs::RunWriter,
};

/// The most cuts while a partition stays unavailable. The backup is then partial in any case, and a commit that awaits
/// its marker in that partition fails every hold.
const CUTS_WHILE_UNAVAILABLE_MAX: u32 = 2;

/// The options of [`create`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CreateOptions {
    /// How long a partition or a coordinator may make no progress, before the backup goes on without it.
    pub timeout: Duration,
    /// The most cuts. If the last one fails too, the backup is not consistent.
    pub cuts_max: u32,
    /// The time between checkpoints, which is the most work that a killed run loses.
    pub checkpoint_interval: Duration,
    /// Whether to read all batches of the previous backup, and copy the damaged partitions again. Every run notices
    /// missing objects.
    pub repairs: bool,
}

impl Default for CreateOptions {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(30),
            cuts_max: 8,
            checkpoint_interval: Duration::from_secs(30),
            repairs: false,
        }
    }
}

/// Takes one backup, and returns its manifest. A partial or inconsistent backup is no error: the manifest says so.
///
/// # Errors
/// The store has failed, no broker responds, or the repository is another cluster's.
pub async fn create(
    cluster: &Cluster,
    repository: &Repository,
    options: &CreateOptions,
    meter: &Meter,
) -> Result<Manifest, Error> {
    let mut run = Box::pin(Run::begin(cluster, repository, options, meter)).await?;

    meter.set_stage(Stage::Copying);
    let bounds = Box::pin(cut::read_bounds(&run.cut_source())).await?;
    run.copies.aim(&bounds);
    Box::pin(run.read_configs(true)).await;
    Box::pin(run.drop_oversized_copies()).await;
    Box::pin(run.copy()).await?;

    // A topic that is deleted after the cut must not lose its ACLs, so they are read before it.
    let (settings, acls, mut notes) = Box::pin(settings::read(&run.source)).await;
    let users = Box::pin(settings::read_users(&run.source, repository.key.as_ref())).await;
    let users = match users {
        Ok(encrypted) => run.writer.add_record(encrypted),
        Err(note) => {
            notes.push(note);
            Blob::default()
        }
    };

    meter.set_stage(Stage::Cutting);
    let (cut, verdict) = Box::pin(run.cut()).await?;

    meter.set_stage(Stage::Finishing);
    let findings = Box::pin(visibility::check(&run.source, acls, run.copies.listing())).await;
    notes.extend(findings.notes);
    run.copies.keep_hidden(&findings.kept);
    run.copies.finish();

    let mut manifest = run.manifest().await?;
    manifest.taken_at = cut.taken_at;
    manifest.has_cut = cut.hold.is_some() && verdict.has_all_tails();
    manifest.hold_ms =
        cut.hold.map_or(0, |hold| i64::try_from(hold.as_millis()).unwrap_or(i64::MAX));
    manifest.group_pages = run.writer.add_groups(cut.groups, &run.earlier.group_pages);
    let earlier_settings = std::slice::from_ref(&run.earlier.settings);
    manifest.settings = run.writer.add_or_reuse(tiering::seal(&settings), earlier_settings);
    manifest.users = users;
    manifest.notes.extend(verdict.notes.into_iter().chain(cut.notes).chain(notes));
    manifest.packs_digest = run.listed_digest.wrapping_add(run.writer.packs_digest());
    Box::pin(run.writer.commit(&manifest)).await?;

    if manifest.is_complete() && manifest.is_consistent() {
        Box::pin(cut::report(cluster, manifest.taken_at)).await;
    }
    Ok(manifest)
}

/// The reason why something was not read.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Fault {
    /// A retry may succeed.
    Transient(String),
    /// Every retry fails, as after a refused right.
    Lasting(String),
    /// The topic or its log has changed, and new bounds are needed.
    Changed(String),
}

impl Fault {
    fn reason(&self) -> &str {
        let (Self::Transient(reason) | Self::Lasting(reason) | Self::Changed(reason)) = self;
        reason
    }

    /// The note for settings that a backup lacks. Only a refusal leaves it complete.
    fn to_note(&self, subject: &str) -> Note {
        let is_refusal = matches!(self, Self::Lasting(_));
        let kind = if is_refusal { NoteKind::LeftOut } else { NoteKind::Unavailable };
        Note::new(kind, subject, self.reason())
    }
}

/// The state of one run.
struct Run<'a> {
    source: Source,
    repository: &'a Repository,
    options: &'a CreateOptions,
    meter: &'a Meter,
    writer: RunWriter,
    cluster_id: String,
    /// The parent or the last checkpoint, whose unchanged blobs are referred to again.
    earlier: Manifest,
    /// Of the packs that existed when the run began.
    listed_digest: i64,
    copies: Copies,
    new_bytes: i64,
    checkpointed_at: Instant,
}

impl<'a> Run<'a> {
    async fn begin(
        cluster: &'a Cluster,
        repository: &'a Repository,
        options: &'a CreateOptions,
        meter: &'a Meter,
    ) -> Result<Self, Error> {
        let Some(cluster_id) = cluster.cluster_id() else {
            let remedy = "back up Ottla, or Apache Kafka 2.1 or later";
            return Err(Error::refused("the cluster reports no cluster id", remedy));
        };
        let (writer, parent) = RunWriter::begin(repository, cluster.env(), &cluster_id).await?;

        // A damaged blob must neither stop all later backups, nor be referred to again.
        let mut earlier = parent.unwrap_or_default();
        let topics = unless_damaged(repository.topics(&earlier).await)?;
        if topics.is_none() {
            earlier.topic_pages.clear();
        }
        if unless_damaged(repository.groups(&earlier).await)?.is_none() {
            earlier.group_pages.clear();
        }
        if unless_damaged(repository.settings(&earlier).await)?.is_none() {
            earlier.settings = Blob::default();
        }

        let mut topics = topics.unwrap_or_default();
        let reading = options.repairs.then_some(meter);
        let checked =
            Box::pin(inherited::drop_damaged(repository, &earlier, &mut topics, reading)).await?;

        let mut notes = std::mem::take(&mut earlier.notes);
        notes.extend(checked.notes);
        Ok(Self {
            source: Source::new(cluster, options.timeout),
            repository,
            options,
            meter,
            writer,
            cluster_id,
            earlier,
            listed_digest: checked.packs_digest,
            copies: Copies::new(topics, notes),
            new_bytes: 0,
            checkpointed_at: Instant::now(),
        })
    }

    /// Takes cuts until the copy has all that one needs, or no further cut can help.
    async fn cut(&mut self) -> Result<(Cut, Verdict), Error> {
        let mut attempts = 0;
        loop {
            attempts += 1;

            // The shorter the tails, the less time the cleaner and a purge have to overtake them.
            let bounds = Box::pin(cut::read_bounds(&self.cut_source())).await?;
            self.copies.aim(&bounds);
            Box::pin(self.read_configs(true)).await;
            Box::pin(self.copy()).await?;

            let source = self.cut_source();
            let is_last = attempts >= self.options.cuts_max
                || (attempts >= CUTS_WHILE_UNAVAILABLE_MAX && !source.given_up.is_empty());
            let cut = match Box::pin(cut::attempt(&source)).await? {
                Attempt::Taken(cut) => cut,
                Attempt::Retry { reason, .. } if is_last => {
                    Box::pin(cut::take_without_hold(&self.cut_source(), &reason)).await?
                }
                Attempt::Retry { after, reason } => {
                    debug!(reason, "backup cut failed; retrying");
                    sleep(after).await;
                    source.back_off(attempts).await;
                    continue;
                }
            };

            self.copies.aim(&cut.bounds);
            Box::pin(self.copy()).await?;
            Box::pin(self.read_configs(false)).await;

            let verdict = self.copies.check_tails();
            if is_last || !verdict.needs_another_cut {
                return Ok((cut, verdict));
            }
            sometimes!("a backup lacks a tail, and cuts again");
            debug!(notes = verdict.notes.len(), "backup lacks records of its cut; cutting again");
        }
    }

    /// Each reading has connections of its own, so that no earlier request that has stalled delays it.
    fn cut_source(&self) -> Source {
        let mut source = Source::new(&self.source.cluster, self.options.timeout);
        source.given_up = self.copies.given_up();
        source
    }

    /// Reads the configs of the listed topics: of all, or of those whose configs this run lacks.
    async fn read_configs(&mut self, of_all: bool) {
        let names = self.copies.topics_to_describe(of_all);
        let described = configs::of_topics(&self.source, &names).await;
        for (name, configs) in names.iter().zip(described) {
            self.copies.set_configs(name, configs);
        }
    }

    async fn drop_oversized_copies(&mut self) {
        let candidates = self.copies.large_compacted_partitions();
        let sizes = self.source.log_sizes(&candidates).await;
        for partition in &candidates {
            self.copies.limit_size(partition, sizes.get(partition).copied());
        }
    }

    async fn checkpoint_if_due(&mut self) -> Result<(), Error> {
        if self.checkpointed_at.elapsed() >= self.options.checkpoint_interval {
            let manifest = self.manifest().await?;
            self.writer.checkpoint(&manifest).await?;
            (self.earlier, self.checkpointed_at) = (manifest, Instant::now());
        }
        Ok(())
    }

    /// Adds the changed indexes and pages, and returns the manifest of a checkpoint.
    async fn manifest(&mut self) -> Result<Manifest, Error> {
        let writer = &self.writer;
        for task in self.copies.all_tasks() {
            if task.slot.copy.save_root(|root| writer.add_record(tiering::seal(root))) {
                writer.make_room().await?;
            }
        }

        let topics = self.copies.to_topics();
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let total_bytes = partitions.map(|partition| partition.batch_bytes).sum();
        Ok(Manifest {
            number: writer.id().number,
            run: writer.id().run,
            cluster_id: self.cluster_id.clone(),
            taken_at: self.source.cluster.env().clock.now(),
            topic_count: i32::try_from(topics.len()).unwrap_or(i32::MAX),
            total_bytes,
            new_bytes: self.new_bytes,
            topic_pages: writer.add_topics(topics, &self.earlier.topic_pages),
            group_pages: self.earlier.group_pages.clone(),
            settings: self.earlier.settings.clone(),
            notes: self.copies.events(),
            ..Manifest::default()
        })
    }
}

/// `None` if an object of an earlier run is missing or damaged. The caller then copies its content again.
fn unless_damaged<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    match read {
        Ok(value) => Ok(Some(value)),
        Err(Error::Object(object)) => {
            warn!(
                key = object.key,
                reason = object.reason,
                "backup object is damaged; copying again"
            );
            Ok(None)
        }
        Err(error) => Err(error),
    }
}
