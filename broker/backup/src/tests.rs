//! Runs, `verify` and `prune` on a store in memory. The runs copy one partition of made-up batches.

mod memory_store;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use archive::{
    BACKUPS, CHECKPOINTS, Index, Keep, Manifest, Note, NoteKind, PACKS, Partition, Root, SecretKey,
    Span, Users,
};
use bytes::Bytes;
use client::Env;
use futures_util::FutureExt as _;
use memory_store::MemoryStore;
use protocol::{Offset, Timestamp, TopicName};
use tiering::seal;

use crate::{
    Error, Meter, PruneReport, Repository, Selector, VerifyReport, create::inherited::drop_damaged,
    packs::RunWriter, prune, verify,
};

/// Deletes all old backups, and gives up no run.
const KEEP_RUNS: Keep = Keep { backups: Duration::ZERO, checkpoints: Duration::MAX };
const KEEP_NOTHING: Keep = Keep { backups: Duration::ZERO, checkpoints: Duration::ZERO };

fn open(store: &MemoryStore, key_byte: Option<u8>) -> Repository {
    let key = key_byte.map(|byte| SecretKey::new(&[byte; 32]).unwrap());
    Repository::new(Arc::new(store.clone()), key)
}

fn batch(offset: i64) -> Bytes {
    format!("batch {offset}").into()
}

async fn begin(repository: &Repository) -> Result<(RunWriter, Option<Manifest>), Error> {
    RunWriter::begin(repository, &Env::system(), "cluster").await
}

/// Starts a run, and adds a span for each offset that its parent lacks. The manifest's time is `end`.
async fn copy(
    repository: &Repository,
    start: i64,
    end: i64,
) -> Result<(RunWriter, Manifest), Error> {
    let (writer, parent) = begin(repository).await?;
    let parent = parent.unwrap_or_default();
    let mut topic = repository.topics(&parent).await?.pop().unwrap_or_default();
    let mut partition = topic.partitions.pop().unwrap_or_default();
    let mut index: Index = repository.read_record(&partition.index).await?;

    topic.name = "orders".into();
    for offset in partition.end_offset.0.max(start)..end {
        let blob = writer.add_batches(&topic.name, batch(offset)).await?;
        let (start_offset, end_offset) = (Offset(offset), Offset(offset + 1));
        let span = Span { start_offset, end_offset, blob, ..Span::default() };
        index.push(span, |node| writer.add_record(seal(node)));
    }

    partition.start_offset = partition.start_offset.max(Offset(start));
    partition.end_offset = partition.end_offset.max(Offset(end));
    index.trim(partition.start_offset);
    partition.index = writer.add_or_reuse(seal(&index), std::slice::from_ref(&partition.index));
    topic.partitions.push(partition);

    let manifest = Manifest {
        number: writer.id().number,
        run: writer.id().run,
        cluster_id: "cluster".into(),
        taken_at: Timestamp(end),
        has_cut: true,
        topic_pages: writer.add_topics(vec![topic], &parent.topic_pages),
        notes: vec![Note::new(NoteKind::Expired, "orders-0", "")],
        ..Manifest::default()
    };
    Ok((writer, manifest))
}

async fn back_up(repository: &Repository, start: i64, end: i64) -> Result<Manifest, Error> {
    let (writer, manifest) = copy(repository, start, end).await?;
    writer.commit(&manifest).await?;
    Ok(manifest)
}

async fn partition_of(repository: &Repository, manifest: &Manifest) -> Partition {
    repository.topics(manifest).await.unwrap().remove(0).partitions.remove(0)
}

async fn pack_of(repository: &Repository, manifest: &Manifest, offset: i64) -> String {
    let partition = partition_of(repository, manifest).await;
    repository.spans(&partition, Offset(offset)).await.unwrap()[0].blob.pack().key()
}

async fn verify_all(repository: &Repository) -> VerifyReport {
    verify(repository, None, &Meter::default()).await.unwrap()
}

async fn prune_all(repository: &Repository, keep: Keep) -> Result<PruneReport, Error> {
    prune(repository, keep, Timestamp(i64::MAX), false).await
}

fn bad_keys(report: &VerifyReport) -> Vec<String> {
    report.bad_objects.iter().map(|bad| bad.key.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn increments_read_back_through_folded_nodes() {
    let repository = open(&MemoryStore::default(), None);
    back_up(&repository, 0, 1000).await.unwrap();
    let manifest = back_up(&repository, 5, 1100).await.unwrap();
    let partition = partition_of(&repository, &manifest).await;

    let mut next = 5;
    while next < 1100 {
        let spans = repository.spans(&partition, Offset(next)).await.unwrap();
        assert!((1..=archive::FANOUT).contains(&spans.len()));
        for span in spans {
            assert_eq!(repository.read(&span.blob).await.unwrap(), batch(next));
            next = span.end_offset.0;
        }
    }
    assert_eq!(repository.spans(&partition, Offset(1100)).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn unchanged_backup_adds_only_its_manifest() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    back_up(&repository, 0, 40).await.unwrap();
    let (packs, once) = (store.keys(PACKS), verify_all(&repository).await);

    back_up(&repository, 0, 40).await.unwrap();
    assert_eq!(store.keys(PACKS), packs);
    assert_eq!((store.keys(BACKUPS).len(), store.keys(CHECKPOINTS).len()), (2, 0));

    let twice = verify_all(&repository).await;
    assert_eq!((twice.intact.len(), twice.bytes), (2, once.bytes));
}

#[tokio::test(start_paused = true)]
async fn killed_run_resumes_from_its_checkpoint_with_its_notes() {
    let repository = open(&MemoryStore::default(), None);
    let first = back_up(&repository, 0, 2).await.unwrap();
    let (_, parent) = begin(&repository).await.unwrap();
    assert_eq!(parent, Some(Manifest { notes: Vec::new(), ..first }));

    let (writer, progress) = copy(&repository, 0, 4).await.unwrap();
    writer.checkpoint(&progress).await.unwrap();
    drop(writer);
    assert_eq!(begin(&repository).await.unwrap().1, Some(progress));
}

#[tokio::test(start_paused = true)]
async fn other_cluster_is_refused() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    back_up(&repository, 0, 1).await.unwrap();

    let begun = RunWriter::begin(&repository, &Env::system(), "other").await;
    assert!(matches!(begun, Err(Error::Refused { .. })));
    assert!(store.keys(CHECKPOINTS).is_empty());
}

#[tokio::test(start_paused = true)]
async fn key_accepts_only_the_manifests_that_it_has_signed() {
    let store = MemoryStore::default();
    let (repository, key) = (open(&store, Some(b'k')), SecretKey::new(&[b'k'; 32]).unwrap());
    let (writer, mut signed) = copy(&repository, 0, 1).await.unwrap();
    signed.users = writer.add_record(key.encrypt(&Users::default(), [0; 12]));
    writer.commit(&signed).await.unwrap();
    assert_eq!(repository.users(&signed).await.unwrap(), Some(Users::default()));
    assert_eq!(open(&store, None).users(&signed).await.unwrap(), None);

    let unsigned = back_up(&open(&store, None), 0, 2).await.unwrap();
    let foreign = back_up(&open(&store, Some(b'o')), 0, 3).await.unwrap();
    assert!(matches!(repository.select(Selector::Latest).await, Err(Error::Refused { .. })));
    let verified = verify_all(&repository).await;
    assert_eq!(verified.unauthenticated, [unsigned.id(), foreign.id()]);
    assert!(verified.damaged.is_empty() && verified.bad_objects.is_empty());
    assert_eq!(verify_all(&open(&store, None)).await.intact.len(), 3);
    assert_eq!(begin(&repository).await.unwrap().1.unwrap().id(), signed.id());

    let report = prune_all(&repository, KEEP_NOTHING).await.unwrap();
    assert_eq!(report.kept, [signed.id(), foreign.id()]);
}

#[tokio::test(start_paused = true)]
async fn time_selects_the_last_cut_of_overlapping_runs() {
    let repository = open(&MemoryStore::default(), None);
    let (writer, slow) = copy(&repository, 0, 20).await.unwrap();
    let fast = back_up(&repository, 0, 10).await.unwrap();
    writer.commit(&slow).await.unwrap();
    assert!(slow.id() < fast.id());

    let at = |time: i64| repository.select(Selector::At(Timestamp(time)));
    assert_eq!(at(19).await.unwrap().manifest, fast);
    assert_eq!(at(20).await.unwrap().manifest, slow);
    assert_eq!(repository.select(Selector::Latest).await.unwrap().manifest, slow);
}

#[tokio::test(start_paused = true)]
async fn selection_never_passes_over_a_damaged_manifest() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    assert!(verify(&repository, None, &Meter::default()).await.is_err());

    let first = back_up(&repository, 0, 10).await.unwrap();
    let second = back_up(&repository, 0, 20).await.unwrap();
    let at = |time: i64| repository.select(Selector::At(Timestamp(time)));
    assert!(matches!(at(9).await, Err(Error::Refused { .. })));
    assert_eq!(at(19).await.unwrap().manifest, first);
    assert_eq!(at(20).await.unwrap().manifest, second);

    // A copy under another key is no backup.
    let key = Root::Backup(second.id()).key();
    let older = store.state.lock().objects[&Root::Backup(first.id()).key()].clone();
    store.state.lock().objects.insert(key.clone(), older);
    assert!(matches!(at(19).await, Err(Error::Object(bad)) if bad.key == key));
    assert_eq!(repository.select(Selector::Id(first.id())).await.unwrap().manifest, first);

    let catalog = repository.catalog().await.unwrap();
    assert_eq!((catalog.backups.len(), catalog.bad_objects.len()), (1, 1));
    let report = verify(&repository, Some(Selector::Latest), &Meter::default()).await.unwrap();
    assert_eq!((bad_keys(&report), report.damaged), (vec![key], vec![second.id()]));
}

#[tokio::test(start_paused = true)]
async fn verify_names_each_bad_object_and_the_backups_that_need_it() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    let mut manifests = Vec::new();
    for (start, end) in [(0, 1), (0, 2), (0, 3), (2, 3), (3, 4)] {
        manifests.push(back_up(&repository, start, end).await.unwrap());
    }

    let damaged = pack_of(&repository, &manifests[2], 1).await;
    let missing = pack_of(&repository, &manifests[2], 2).await;
    store.damage(&damaged);
    store.state.lock().objects.remove(&missing);

    let (report, mut expected) = (verify_all(&repository).await, vec![damaged, missing]);
    expected.sort();
    assert_eq!(bad_keys(&report), expected);
    assert_eq!(report.intact, [0, 4].map(|at: usize| manifests[at].id()));
    assert_eq!(report.damaged, [1, 2, 3].map(|at: usize| manifests[at].id()));
}

/// The number of copies that a run drops from this parent.
async fn dropped_copies(
    repository: &Repository,
    parent: &Manifest,
    meter: Option<&Meter>,
) -> usize {
    let mut topics = repository.topics(parent).await.unwrap();
    let notes = drop_damaged(repository, parent, &mut topics, meter).await.unwrap().notes;
    assert_eq!(topics[0].partitions[0] == Partition::default(), !notes.is_empty());
    notes.len()
}

#[tokio::test(start_paused = true)]
async fn run_drops_a_copy_with_a_missing_pack_and_reads_no_index_while_none_is_gone() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    let (writer, mut first) = copy(&repository, 0, 40).await.unwrap();
    first.packs_digest = writer.packs_digest();
    writer.commit(&first).await.unwrap();

    // The listing takes one request, and any further one would wait.
    let mut topics = repository.topics(&first).await.unwrap();
    let limited = open(&store.pausing_after(1).0, None);
    let checked = drop_damaged(&limited, &first, &mut topics, None).await.unwrap();
    assert_eq!((checked.packs_digest, checked.notes.len()), (first.packs_digest, 0));

    let second = back_up(&repository, 0, 41).await.unwrap();
    assert_eq!(dropped_copies(&repository, &second, None).await, 0);

    let key = pack_of(&repository, &second, 0).await;
    store.damage(&key);
    assert_eq!(dropped_copies(&repository, &second, None).await, 0);
    assert_eq!(dropped_copies(&repository, &second, Some(&Meter::default())).await, 1);

    store.state.lock().objects.remove(&key);
    assert_eq!(dropped_copies(&repository, &second, None).await, 1);
}

#[tokio::test(start_paused = true)]
async fn large_and_small_blobs_share_a_pack_and_are_checked() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    let (writer, _) = begin(&repository).await.unwrap();
    let topic = TopicName::from("orders");

    let mut added = Vec::new();
    for bytes in [batch(1), Bytes::from(vec![7_u8; 70_000]), batch(2)] {
        added.push((writer.add_batches(&topic, bytes.clone()).await.unwrap(), bytes));
    }
    writer.flush().await.unwrap();
    for (blob, bytes) in &added {
        assert_eq!(&repository.read(blob).await.unwrap(), bytes);
    }

    store.damage(&added[0].0.pack().key());
    for (blob, _) in &added {
        assert!(matches!(repository.read(blob).await, Err(Error::Object(_))));
    }
}

#[tokio::test(start_paused = true)]
async fn writer_waits_for_uploads_at_its_memory_limit() {
    let store = MemoryStore::default();
    let (writer, _) = begin(&open(&store, None)).await.unwrap();

    // The uploads cannot run before this task waits.
    let (bytes, mut added) = (Bytes::from(vec![0_u8; 1 << 20]), 0);
    while added < 100 && writer.make_room().now_or_never().is_some() {
        writer.add_record(bytes.clone());
        added += 1;
    }
    assert_eq!(added, 64);

    writer.make_room().await.unwrap();
    assert!(!store.keys(PACKS).is_empty());
}

#[tokio::test(start_paused = true)]
async fn failed_upload_fails_the_run() {
    let store = MemoryStore::default();
    let (writer, manifest) = copy(&open(&store, None), 0, 1).await.unwrap();

    store.state.lock().denied = Some(PACKS);
    assert!(matches!(writer.flush().await, Err(Error::Store(_))));
    store.state.lock().denied = None;
    assert!(matches!(writer.commit(&manifest).await, Err(Error::Store(_))));
    assert!(store.keys(BACKUPS).is_empty());
}

#[tokio::test(start_paused = true)]
async fn prune_deletes_the_packs_below_the_start_and_no_unknown_key() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    let first = back_up(&repository, 0, 10).await.unwrap();
    back_up(&repository, 0, 40).await.unwrap();
    let last = back_up(&repository, 10, 41).await.unwrap();
    let expired_pack = pack_of(&repository, &first, 0).await;
    store.state.lock().objects.insert("packs/readme".to_owned(), batch(0));

    let before = store.keys("");
    let plan = prune(&repository, KEEP_RUNS, Timestamp(100), true).await.unwrap();
    assert_eq!(store.keys(""), before);

    // The first run's two packs go. The second's has the node that spans the start offset.
    let report = prune_all(&repository, KEEP_RUNS).await.unwrap();
    assert_eq!(format!("{plan:?}"), format!("{report:?}"));
    assert_eq!((report.deleted.len(), report.deleted_packs), (2, 2));
    assert!(store.keys(&expired_pack).is_empty());
    assert_eq!(store.keys("packs/readme").len(), 1);
    assert_eq!(verify_all(&repository).await.intact, [last.id()]);
}

#[tokio::test(start_paused = true)]
async fn locked_objects_are_counted_and_keep_their_packs() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    back_up(&repository, 0, 1).await.unwrap();
    back_up(&repository, 1, 2).await.unwrap();

    // The prefix that is locked, and then the backups kept, the packs deleted and the refusals.
    for (denied, expected) in
        [(Some(BACKUPS), (2, 0, 1)), (Some(PACKS), (1, 0, 2)), (None, (1, 2, 0))]
    {
        store.state.lock().denied = denied;
        let report = prune_all(&repository, KEEP_RUNS).await.unwrap();
        assert_eq!((report.kept.len(), report.deleted_packs, report.locked_objects), expected);
        assert_eq!(verify_all(&repository).await.intact, report.kept);
    }
}

#[tokio::test(start_paused = true)]
async fn unreadable_root_keeps_every_pack() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    let key = Root::Backup(back_up(&repository, 0, 1).await.unwrap().id()).key();
    back_up(&repository, 1, 2).await.unwrap();
    store.damage(&key);

    let packs = store.keys(PACKS);
    let pruned = prune_all(&repository, KEEP_RUNS).await;
    assert!(matches!(pruned, Err(Error::Object(bad)) if bad.key == key));
    assert_eq!(store.keys(PACKS), packs);
}

#[tokio::test(start_paused = true)]
async fn first_checkpoint_stops_a_prune_only_for_an_object_that_exists() {
    let store = MemoryStore::default();
    let repository = open(&store, None);
    let pages = back_up(&repository, 0, 2).await.unwrap().topic_pages[0].pack().key();
    let key = Root::Checkpoint(begin(&repository).await.unwrap().0.id(), 0).key();
    back_up(&repository, 4, 5).await.unwrap();

    store.damage(&pages);
    let pruned = prune_all(&repository, KEEP_RUNS).await;
    assert!(matches!(pruned, Err(Error::Object(bad)) if bad.key == pages));

    // The checkpoint lands after a prune has deleted its parent, and its run is killed.
    let checkpoint = store.state.lock().objects.remove(&key).unwrap();
    prune_all(&repository, KEEP_RUNS).await.unwrap();
    assert!(store.keys(&pages).is_empty());
    store.state.lock().objects.insert(key, checkpoint);

    let last = back_up(&repository, 6, 7).await.unwrap();
    assert_eq!(prune_all(&repository, KEEP_RUNS).await.unwrap().deleted_packs, 2);
    assert_eq!(verify_all(&repository).await.intact, [last.id()]);
}

/// A run stops before each of its requests in turn, while another finishes and a prune deletes their parent.
#[tokio::test(start_paused = true)]
async fn run_is_whole_or_absent_wherever_a_prune_interrupts_it() {
    for (keep, is_killed) in [(KEEP_RUNS, false), (KEEP_RUNS, true), (KEEP_NOTHING, false)] {
        for requests in 0..100 {
            let store = MemoryStore::default();
            let repository = open(&store, None);
            back_up(&repository, 0, 2).await.unwrap();

            let (client, pause) = store.pausing_after(requests);
            let mut run = tokio::spawn(async move {
                let (writer, manifest) = copy(&open(&client, None), 0, 4).await?;
                writer.checkpoint(&manifest).await?;
                writer.commit(&manifest).await
            });
            tokio::select! {
                biased;
                () = pause.reached() => {}
                result = &mut run => {
                    result.unwrap().unwrap();
                    assert!(requests > 10);
                    break;
                }
            }

            back_up(&repository, 4, 5).await.unwrap();
            prune_all(&repository, keep).await.unwrap();
            if is_killed {
                run.abort();
            }
            pause.end();
            let is_committed = matches!(run.await, Ok(Ok(())));
            assert!(is_committed || is_killed || keep == KEEP_NOTHING, "{requests}");

            back_up(&repository, 0, 6).await.unwrap();
            assert_eq!(verify_all(&repository).await.bad_objects, [], "{keep:?} {requests}");
        }
    }
}

/// A prune stops before each of its requests in turn, while a run commits, and another starts and adds packs.
#[tokio::test(start_paused = true)]
async fn prune_keeps_the_packs_of_runs_wherever_they_interrupt_it() {
    for requests in 0..100 {
        let store = MemoryStore::default();
        let repository = open(&store, None);
        back_up(&repository, 0, 1).await.unwrap();
        let (slow, slow_manifest) = copy(&repository, 0, 2).await.unwrap();
        slow.flush().await.unwrap();
        back_up(&repository, 2, 3).await.unwrap();

        let (client, pause) = store.pausing_after(requests);
        let mut pruning =
            tokio::spawn(async move { prune_all(&open(&client, None), KEEP_RUNS).await });
        tokio::select! {
            biased;
            () = pause.reached() => {}
            result = &mut pruning => {
                assert_eq!(result.unwrap().unwrap().deleted.len(), 1);
                return;
            }
        }

        slow.commit(&slow_manifest).await.unwrap();
        let (late, late_manifest) = copy(&repository, 2, 4).await.unwrap();
        late.flush().await.unwrap();
        pause.end();
        pruning.await.unwrap().unwrap();

        late.commit(&late_manifest).await.unwrap();
        assert_eq!(verify_all(&repository).await.bad_objects, [], "{requests}");
    }
    panic!("the prune does not end");
}

#[test]
fn invalid_url_is_refused_without_its_password() {
    let opened = Repository::open("s3://user:hunter2@bucket/prod", BTreeMap::new(), None);
    let message = opened.unwrap_err().to_string();
    assert!(message.contains("--store-option NAME") && !message.contains("hunter2"), "{message}");
}
