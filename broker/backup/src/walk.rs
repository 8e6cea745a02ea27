//! Visits every blob that some manifests need, and skips those that they share. `prune` marks packs with it, and
//! `verify` also reads the batches. A run checks its parent with it.

use std::collections::{BTreeMap, BTreeSet};

use archive::{Blob, Groups, Manifest, PackId, Partition, Settings, Span, TopicPage};
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream};
use protocol::{Offset, limit, sync::Mutex, variation::Limit};
use tokio::sync::Semaphore;

use crate::{Error, Meter, Repository};

/// The most children of one manifest or blob that are visited at once.
const CHILDREN_MAX: usize = 4;

/// The most reads at once. A span's batches are about 1 MiB.
const READS_MAX: usize = 16;

/// The limit on the remembered blobs, other than the nodes below a root. A forgotten one is read again.
const RECENT_BLOBS_MAX: Limit = limit!(250_000, 64..=100_000);

/// The reasons why objects cannot be used, by key.
pub(crate) type BadObjects = BTreeMap<String, String>;

/// A blob, with its meaning.
enum Part {
    Topics(Blob),
    Groups(Blob),
    Settings(Blob),
    Users(Blob),
    /// A partition's root, with its log start offset.
    Root(Blob, Offset),
    /// A node or batches, with the partition's log start offset.
    Span(Span, Offset),
}

/// A [`Blob`] as a key. It does not keep the record that it came from in memory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct BlobId {
    pack: PackId,
    position: i64,
    length: i64,
    sha256: Option<[u8; 32]>,
}

/// One walk over any number of manifests. It reads least if the older ones come first.
pub(crate) struct Walk<'a> {
    repository: &'a Repository,
    /// With a meter, it also reads the blobs that refer to no others.
    meter: Option<&'a Meter>,
    /// If known, the packs that exist. Any other is a bad object, without a read.
    listed: Option<&'a BTreeSet<PackId>>,
    reads: Semaphore,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The intact nodes below roots, each with the start offset from which it was visited.
    nodes: BTreeMap<BlobId, Offset>,
    /// The same for other blobs.
    recent: BTreeMap<BlobId, Offset>,
    /// With the reasons.
    unreadable: BTreeMap<BlobId, String>,
    totals: Totals,
}

/// The result of a [`Walk`].
#[derive(Default)]
pub(crate) struct Totals {
    /// The packs of all blobs.
    pub(crate) packs: BTreeSet<PackId>,
    /// The size of the blobs that were read.
    pub(crate) bytes: u64,
}

impl Part {
    /// Its blob, and the offset at or below which spans are skipped.
    fn place(&self) -> (&Blob, Offset) {
        match self {
            Self::Topics(blob) | Self::Groups(blob) | Self::Settings(blob) | Self::Users(blob) => {
                (blob, Offset(0))
            }
            Self::Root(blob, start_offset) => (blob, *start_offset),
            Self::Span(span, _) if span.level == 0 => (&span.blob, Offset(0)),
            Self::Span(span, start_offset) => (&span.blob, *start_offset),
        }
    }

    fn is_node(&self) -> bool {
        matches!(self, Self::Span(span, _) if span.level > 0)
    }

    fn has_children(&self) -> bool {
        self.is_node() || matches!(self, Self::Topics(_) | Self::Root(..))
    }
}

impl<'a> Walk<'a> {
    pub(crate) fn new(repository: &'a Repository, meter: Option<&'a Meter>) -> Self {
        Self {
            repository,
            meter,
            listed: None,
            reads: Semaphore::new(READS_MAX),
            state: Mutex::default(),
        }
    }

    pub(crate) fn with_listing(self, listed: &'a BTreeSet<PackId>) -> Self {
        Self { listed: Some(listed), ..self }
    }

    /// Visits the blobs of a partition that has an index, and returns the bad objects that it needs.
    pub(crate) async fn partition(&self, partition: &Partition) -> Result<BadObjects, Error> {
        self.visit_all(vec![Part::Root(partition.index.clone(), partition.start_offset)]).await
    }

    /// Visits the blobs of a manifest, and returns the bad objects that it needs.
    pub(crate) async fn manifest(&self, manifest: &Manifest) -> Result<BadObjects, Error> {
        let mut parts =
            vec![Part::Settings(manifest.settings.clone()), Part::Users(manifest.users.clone())];
        parts.retain(|part| !part.place().0.is_none());
        parts.extend(manifest.topic_pages.iter().cloned().map(Part::Topics));
        parts.extend(manifest.group_pages.iter().cloned().map(Part::Groups));

        self.visit_all(parts).await
    }

    pub(crate) fn finish(self) -> Totals {
        self.state.into_inner().totals
    }

    /// The box ends the recursion of the futures' types.
    fn visit_all(&self, parts: Vec<Part>) -> BoxFuture<'_, Result<BadObjects, Error>> {
        let visits = stream::iter(parts).map(move |part: Part| self.visit(part));
        let mut visits = visits.buffer_unordered(CHILDREN_MAX).boxed();

        async move {
            let mut bad_objects = BadObjects::new();
            while let Some(found) = visits.next().await {
                bad_objects.extend(found?);
            }
            Ok(bad_objects)
        }
        .boxed()
    }

    async fn visit(&self, part: Part) -> Result<BadObjects, Error> {
        let (blob, start_offset) = part.place();
        let id = BlobId {
            pack: blob.pack(),
            position: blob.position,
            length: blob.length,
            sha256: <[u8; 32]>::try_from(&blob.sha256[..]).ok(),
        };

        if self.listed.is_some_and(|listed| !listed.contains(&id.pack)) {
            return Ok(BadObjects::from([(id.pack.key(), "the object does not exist".to_owned())]));
        }

        self.state.lock().totals.packs.insert(id.pack);
        if self.meter.is_none() && !part.has_children() {
            return Ok(BadObjects::new());
        }
        let known = self.state.lock().known(&id, start_offset);
        if let Some(bad_objects) = known {
            return Ok(bad_objects);
        }

        let children = match self.read(&part).await {
            Ok(children) => children,
            Err(Error::Object(bad)) => {
                self.state.lock().unreadable.insert(id, bad.reason.clone());
                return Ok(BadObjects::from([(bad.key, bad.reason)]));
            }
            Err(error) => return Err(error),
        };
        self.state.lock().totals.bytes += blob.length.unsigned_abs();

        let bad_objects = self.visit_all(children).await?;
        if bad_objects.is_empty() {
            self.state.lock().remember(id, start_offset, part.is_node());
        }
        Ok(bad_objects)
    }

    /// Reads and checks a blob, and returns those that it refers to.
    async fn read(&self, part: &Part) -> Result<Vec<Part>, Error> {
        let _slot = self.reads.acquire().await.expect("the semaphore is never closed");
        let repository = self.repository;
        let (blob, start_offset) = part.place();

        let parent = match part {
            Part::Root(..) => None,
            Part::Span(span, _) if span.level > 0 => Some(span),
            Part::Topics(_) => return repository.read_record(blob).await.map(partition_roots),
            Part::Groups(_) => {
                return repository.read_record::<Groups>(blob).await.map(|_| Vec::new());
            }
            Part::Settings(_) => {
                return repository.read_record::<Settings>(blob).await.map(|_| Vec::new());
            }
            Part::Users(_) => {
                // Without the key, only their digest is checked.
                if repository.read_users(blob).await?.is_none() {
                    repository.read(blob).await?;
                }
                return Ok(Vec::new());
            }
            Part::Span(..) => {
                let length = repository.read(blob).await?.len();
                if let Some(meter) = self.meter {
                    meter.pass(length).await;
                }
                return Ok(Vec::new());
            }
        };

        let mut index = repository.read_index(blob, parent).await?;
        index.trim(start_offset);
        Ok(index.spans.into_iter().map(|span| Part::Span(span, start_offset)).collect())
    }
}

impl State {
    /// The result of an earlier visit that covers this one.
    fn known(&self, id: &BlobId, start_offset: Offset) -> Option<BadObjects> {
        if let Some(reason) = self.unreadable.get(id) {
            return Some(BadObjects::from([(id.pack.key(), reason.clone())]));
        }

        let visited_from = self.nodes.get(id).or_else(|| self.recent.get(id))?;
        (*visited_from <= start_offset).then(BadObjects::new)
    }

    fn remember(&mut self, id: BlobId, start_offset: Offset, is_node: bool) {
        if self.recent.len() >= RECENT_BLOBS_MAX.get() {
            self.recent.clear();
        }

        let visited = if is_node { &mut self.nodes } else { &mut self.recent };
        visited.insert(id, start_offset);
    }
}

fn partition_roots(page: TopicPage) -> Vec<Part> {
    let partitions = page.topics.into_iter().flat_map(|topic| topic.partitions);
    partitions
        .filter(|partition| !partition.index.is_none())
        .map(|partition| Part::Root(partition.index, partition.start_offset))
        .collect()
}
