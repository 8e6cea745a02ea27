#![allow(clippy::disallowed_methods)] // The tests corrupt the store's files directly.

use std::process::Command;

use proptest::prelude::*;

use super::*;
use crate::MemoryStores;

fn open(path: &Path) -> Arc<dyn Store> {
    RocksStores::default().open(path).unwrap()
}

fn run_suite(stores: RocksStores) {
    let dir = tempfile::tempdir().unwrap();
    let mut count = 0;
    crate::conformance::run_all(&stores, || {
        count += 1;
        dir.path().join(format!("store-{count}"))
    });
}

#[test]
fn passes_the_conformance_suite() {
    run_suite(RocksStores::default());
}

#[test]
fn passes_the_conformance_suite_with_strict_recovery() {
    run_suite(RocksStores::strict());
}

/// Keys of at most two letters out of three, so that operations often overlap.
fn key() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop::sample::select(vec![b'a', b'b', b'c']), 0..3)
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        3 => (key(), any::<[u8; 2]>())
            .prop_map(|(key, value)| Operation::Put { key, value: value.into() }),
        1 => key().prop_map(|key| Operation::Delete { key }),
        1 => (key(), key()).prop_map(|(start, end)| Operation::DeleteRange { start, end }),
    ]
}

fn batch(operations: &[Operation]) -> Batch {
    let mut batch = Batch::new();
    for operation in operations.iter().cloned() {
        match operation {
            Operation::Put { key, value } => batch.put(key, value),
            Operation::Delete { key } => batch.delete(key),
            Operation::DeleteRange { start, end } => batch.delete_range(start, end),
        };
    }
    batch
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn behaves_like_the_in_memory_store(
        batches in prop::collection::vec(prop::collection::vec(operation(), 0..8), 1..12),
        (start, end) in (key(), key()),
        limit in 0..6_usize,
    ) {
        let dir = tempfile::tempdir().unwrap();
        let model = MemoryStores::default().open(dir.path()).unwrap();
        let mut store = open(dir.path());
        for (index, operations) in batches.iter().enumerate() {
            model.write(batch(operations), Durability::Synced).unwrap();
            store.write(batch(operations), Durability::Buffered).unwrap();
            if index % 5 == 4 {
                drop(store);
                store = open(dir.path());
            }
        }
        for order in [Order::Ascending, Order::Descending] {
            prop_assert_eq!(
                store.scan(&start..&end, order, limit).unwrap(),
                model.scan(&start..&end, order, limit).unwrap()
            );
            prop_assert_eq!(
                store.scan(b""..b"z", order, usize::MAX).unwrap(),
                model.scan(b""..b"z", order, usize::MAX).unwrap()
            );
        }
    }
}

/// The environment variable that passes the store's path to a child process.
const CHILD: &str = "STORE_TEST_PATH";

/// Runs one ignored test of this binary in a child process, on this path.
fn in_another_process(test: &str, path: &Path) -> std::process::Output {
    Command::new(std::env::current_exe().unwrap())
        .args([test, "--exact", "--nocapture", "--ignored"])
        .env(CHILD, path)
        .output()
        .unwrap()
}

#[test]
fn second_process_gets_an_in_use_error() {
    let dir = tempfile::tempdir().unwrap();
    let _first = open(dir.path());
    let child = in_another_process("rocks::tests::child_that_opens", dir.path());
    let output = String::from_utf8_lossy(&child.stdout);
    let expected =
        format!("the store in {} is in use by another process", dir.path().to_string_lossy());
    assert!(output.contains(&expected), "{output}");
}

#[test]
#[ignore = "runs in a process of its own"]
fn child_that_opens() {
    let path = std::env::var_os(CHILD).unwrap();
    println!("{}", RocksStores::default().open(Path::new(&path)).unwrap_err());
}

#[test]
fn process_crash_loses_no_writes() {
    let dir = tempfile::tempdir().unwrap();
    let child = in_another_process("rocks::tests::child_that_writes_and_aborts", dir.path());
    assert!(!child.status.success());
    let store = open(dir.path());
    assert_eq!(store.get(b"synced").unwrap(), Some(b"1".to_vec()));
    assert_eq!(store.get(b"buffered").unwrap(), Some(b"2".to_vec()));
}

#[test]
#[ignore = "runs in a process of its own"]
fn child_that_writes_and_aborts() {
    let path = std::env::var_os(CHILD).unwrap();
    let store = open(Path::new(&path));
    let mut batch = Batch::new();
    batch.put("synced", "1");
    store.write(batch, Durability::Synced).unwrap();
    let mut batch = Batch::new();
    batch.put("buffered", "2");
    store.write(batch, Durability::Buffered).unwrap();
    std::process::abort();
}

/// Truncates the last bytes of the write-ahead log, as a power loss can.
fn tear_the_log(dir: &Path) {
    let log = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "log"))
        .max()
        .unwrap();
    let file = fs::OpenOptions::new().write(true).open(log).unwrap();
    let length = file.metadata().unwrap().len();
    file.set_len(length - 3).unwrap();
}

fn two_batches_and_a_torn_tail(dir: &Path) {
    let store = open(dir);
    for (key, durability) in [("whole", Durability::Synced), ("torn", Durability::Buffered)] {
        let mut batch = Batch::new();
        batch.put(key, "value");
        store.write(batch, durability).unwrap();
    }
    drop(store);
    tear_the_log(dir);
}

#[test]
fn torn_tail_loses_only_the_torn_batch() {
    let dir = tempfile::tempdir().unwrap();
    two_batches_and_a_torn_tail(dir.path());
    let store = open(dir.path());
    assert_eq!(store.get(b"whole").unwrap(), Some(b"value".to_vec()));
    assert_eq!(store.get(b"torn").unwrap(), None);
}

#[test]
fn strict_recovery_rejects_a_torn_tail() {
    let dir = tempfile::tempdir().unwrap();
    two_batches_and_a_torn_tail(dir.path());
    let error = RocksStores::strict().open(dir.path()).unwrap_err();
    assert!(matches!(error, Error::Open { .. }), "{error}");
}

#[test]
fn opening_a_regular_file_fails_and_names_the_path() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let error = RocksStores::default().open(file.path()).unwrap_err();
    assert!(matches!(error, Error::Open { .. }), "{error}");
    assert!(error.to_string().contains(&*file.path().to_string_lossy()), "{error}");
}

/// Creates a store with two tables and a write-ahead log, each holding three synced writes.
fn written_in_three_runs(dir: &Path) {
    for run in 0..3 {
        let store = open(dir);
        for write in 0..3 {
            let mut batch = Batch::new();
            batch.put(format!("key {run} {write}"), "value");
            store.write(batch, Durability::Synced).unwrap();
        }
    }
}

fn files(dir: &Path) -> std::collections::BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let read = |entry: fs::DirEntry| {
        (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap())
    };
    entries.map(read).collect()
}

#[test]
fn corruption_of_any_file_is_harmless_or_reported_without_modifying_files() {
    let original = tempfile::tempdir().unwrap();
    written_in_three_runs(original.path());
    let intact = files(original.path());
    let mut reported = std::collections::BTreeSet::new();
    for (name, bytes) in intact.iter().filter(|(name, _)| !name.starts_with("OPTIONS")) {
        let positions =
            || (0..8).map(|eighth| bytes.len() * eighth / 8).filter(|at| *at < bytes.len());
        let flipped =
            positions().map(|at| [&bytes[..at], &[bytes[at] ^ 1], &bytes[at + 1..]].concat());
        let truncated = positions().map(|at| bytes[..at].to_vec());
        for damaged in flipped.chain(truncated).map(Some).chain([None]) {
            let dir = tempfile::tempdir().unwrap();
            let others = intact.iter().filter(|(other, _)| *other != name);
            for (name, bytes) in others.chain(damaged.iter().map(|bytes| (name, bytes))) {
                fs::write(dir.path().join(name), bytes).unwrap();
            }
            let before = files(dir.path());
            match RocksStores::default().open(dir.path()) {
                Ok(store) => {
                    let left = store.scan(b"".as_slice()..b"z", Order::Ascending, 99).unwrap();
                    assert_eq!(left.len(), 9, "{name}: {damaged:?}");
                }
                Err(error) => {
                    assert!(error.is_damage(), "{name}: {error}");
                    assert!(files(dir.path()) == before, "{name}: the files were changed");
                    reported
                        .insert(name.rsplit(['.', '-']).find(|part| part.parse::<u64>().is_err()));
                    RocksStores::default().destroy(dir.path()).unwrap();
                    assert_eq!(open(dir.path()).get(b"key 0 0").unwrap(), None);
                }
            }
        }
    }
    assert_eq!(reported, ["CURRENT", "MANIFEST", "log", "sst"].map(Some).into());
}

#[test]
fn torn_synced_batch_is_reported_as_corruption() {
    let dir = tempfile::tempdir().unwrap();
    written_in_three_runs(dir.path());
    tear_the_log(dir.path());
    let error = RocksStores::default().open(dir.path()).unwrap_err();
    assert!(error.to_string().ends_with("9 writes were synced, and only 8 are left"), "{error}");
}

#[test]
fn chain_keys_are_hidden_from_users() {
    let dir = tempfile::tempdir().unwrap();
    written_in_three_runs(dir.path());
    let (store, everything) = (open(dir.path()), [0xff; 40]);
    let mut batch = Batch::new();
    batch.delete_range([], everything);
    store.write(batch, Durability::Synced).unwrap();
    assert_eq!(store.scan(&[][..]..&everything, Order::Ascending, 99).unwrap(), []);
    drop(store);
    open(dir.path());
}

/// Overwrites a value of 1 MB with a small one, and returns the size of the newest write-ahead log.
/// It holds the same writes as the memtable that is being filled.
fn memtable_bytes_after_overwrite(stores: RocksStores) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let store = stores.open(dir.path()).unwrap();
    for value in [vec![1; 1_000_000], vec![2]] {
        let mut batch = Batch::new();
        batch.put(b"key".to_vec(), value);
        store.write(batch, Durability::Synced).unwrap();
    }
    drop(store);

    let files = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
    let logs = files.filter(|file| file.extension().is_some_and(|extension| extension == "log"));
    let bytes = logs.max().unwrap().metadata().unwrap().len();

    assert_eq!(open(dir.path()).get(b"key").unwrap(), Some(vec![2]));
    bytes
}

#[test]
fn write_flushes_only_an_old_memtable() {
    let with_age_max = |age| RocksStores { memtable_age_max: Some(age), ..RocksStores::default() };

    assert!(memtable_bytes_after_overwrite(with_age_max(Duration::MAX)) > 1_000_000);
    assert!(memtable_bytes_after_overwrite(with_age_max(Duration::ZERO)) < 1_000);
}

#[test]
fn compacted_files_leave_the_block_cache() {
    // The other tests use the shared cache at the same time.
    let cache = Cache::new_lru_cache(BLOCK_CACHE_BYTES);
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(&cache);
    let mut options = RocksStores::default().options();
    options.set_block_based_table_factory(&table);
    let dir = tempfile::tempdir().unwrap();
    let db = DB::open(&options, dir.path()).unwrap();

    for version in 0..10 {
        db.put(b"key", vec![version; 100_000]).unwrap();
        db.compact_range(None::<&[u8]>, None::<&[u8]>);
        assert_eq!(db.get(b"key").unwrap(), Some(vec![version; 100_000]));
    }

    assert!(cache.get_usage() < 300_000, "{} bytes are cached", cache.get_usage());
}
