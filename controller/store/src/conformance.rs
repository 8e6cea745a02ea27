//! The conformance suite that every store implementation runs in its tests.
//!
//! Each function opens a store in its own directory, and panics if the contract is violated.
//! Behaviour after a power loss cannot be tested here; the simulator covers it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{Batch, Durability, Entry, Error, Order, Store, Stores};

/// Runs the whole suite. Each call of `fresh` must return an unused directory.
///
/// # Panics
/// If the implementation violates the contract.
pub fn run_all(stores: &dyn Stores, mut fresh: impl FnMut() -> PathBuf) {
    last_put_wins(stores, &fresh());
    delete_removes_a_key(stores, &fresh());
    delete_range_excludes_its_end(stores, &fresh());
    batch_is_applied_in_order(stores, &fresh());
    scan_includes_start_and_excludes_end(stores, &fresh());
    scan_honours_order_and_limit(stores, &fresh());
    inverted_range_is_empty(stores, &fresh());
    keys_are_ordered_by_their_bytes(stores, &fresh());
    large_values_round_trip(stores, &fresh());
    scan_sees_whole_batches(stores, &fresh());
    writes_survive_reopening(stores, &fresh());
    second_open_is_rejected(stores, &fresh());
}

/// The last put wins, an absent key has no value, and an empty value is distinct from none.
pub fn last_put_wins(stores: &dyn Stores, path: &Path) {
    let store = open(stores, path);
    assert_eq!(get(&*store, "a"), None);
    put(&*store, "a", "1");
    put(&*store, "a", "2");
    put(&*store, "empty", "");
    assert_eq!(get(&*store, "a"), Some(b"2".to_vec()));
    assert_eq!(get(&*store, "empty"), Some(Vec::new()));
    assert_eq!(get(&*store, "b"), None);
}

/// A delete removes one key, and deleting an absent key is not an error.
pub fn delete_removes_a_key(stores: &dyn Stores, path: &Path) {
    let store = open_with_keys(stores, path, &["a", "b"]);
    let mut batch = Batch::new();
    batch.delete("a").delete("never");
    write(&*store, batch);
    assert_eq!(keys(&*store), ["b"]);
}

/// A range delete includes its start, excludes its end, and leaves other keys alone.
pub fn delete_range_excludes_its_end(stores: &dyn Stores, path: &Path) {
    let store = open_with_keys(stores, path, &["a", "b", "ba", "c", "d"]);
    let mut batch = Batch::new();
    batch.delete_range("b", "c");
    write(&*store, batch);
    assert_eq!(keys(&*store), ["a", "c", "d"]);
    put(&*store, "ba", "again");
    assert_eq!(keys(&*store), ["a", "ba", "c", "d"]);
}

/// The operations of a batch are applied in order.
pub fn batch_is_applied_in_order(stores: &dyn Stores, path: &Path) {
    let store = open_with_keys(stores, path, &["a", "b"]);
    let mut batch = Batch::new();
    batch.put("c", "1").delete_range("a", "z").put("b", "2").put("d", "3").delete("d");
    write(&*store, batch);
    assert_eq!(keys(&*store), ["b"]);
    assert_eq!(get(&*store, "b"), Some(b"2".to_vec()));
    write(&*store, Batch::new());
    assert_eq!(keys(&*store), ["b"]);
}

/// A scan includes its start and excludes its end. The bounds need not be existing keys.
pub fn scan_includes_start_and_excludes_end(stores: &dyn Stores, path: &Path) {
    let store = open_with_keys(stores, path, &["a", "b", "c", "d"]);
    assert_eq!(scan(&*store, "b", "d", Order::Ascending, 9), ["b", "c"]);
    assert_eq!(scan(&*store, "b", "d", Order::Descending, 9), ["c", "b"]);
    assert_eq!(scan(&*store, "aa", "cc", Order::Ascending, 9), ["b", "c"]);
    assert_eq!(scan(&*store, "aa", "cc", Order::Descending, 9), ["c", "b"]);
    assert_eq!(scan(&*store, "", "zz", Order::Ascending, 9), ["a", "b", "c", "d"]);
}

/// A scan's limit counts from the end at which it starts.
pub fn scan_honours_order_and_limit(stores: &dyn Stores, path: &Path) {
    let store = open_with_keys(stores, path, &["a", "b", "c", "d"]);
    assert_eq!(scan(&*store, "a", "d", Order::Ascending, 2), ["a", "b"]);
    assert_eq!(scan(&*store, "a", "d", Order::Descending, 2), ["c", "b"]);
    assert_eq!(scan(&*store, "a", "z", Order::Ascending, usize::MAX), ["a", "b", "c", "d"]);
    assert!(scan(&*store, "a", "z", Order::Ascending, 0).is_empty());
}

/// An inverted range is empty, both in a scan and in a range delete.
pub fn inverted_range_is_empty(stores: &dyn Stores, path: &Path) {
    let store = open_with_keys(stores, path, &["a", "b", "c"]);
    assert!(scan(&*store, "c", "a", Order::Ascending, 9).is_empty());
    assert!(scan(&*store, "b", "b", Order::Descending, 9).is_empty());
    let mut batch = Batch::new();
    batch.delete_range("c", "a").delete_range("b", "b").put("d", "1");
    write(&*store, batch);
    assert_eq!(keys(&*store), ["a", "b", "c", "d"]);
}

/// Keys are ordered as unsigned bytes, and a prefix sorts first.
pub fn keys_are_ordered_by_their_bytes(stores: &dyn Stores, path: &Path) {
    let store = open(stores, path);
    let ordered: [&[u8]; 6] = [&[0], &[0, 0], &[1], &[0x7f, 0xff], &[0x80], &[0xff, 0xff]];
    let mut batch = Batch::new();
    for key in ordered.iter().rev() {
        batch.put(*key, *key);
    }
    write(&*store, batch);
    let end: &[u8] = &[0xff, 0xff, 0xff];
    let entries = store.scan(&[]..end, Order::Ascending, 9).expect("scan succeeds");
    let found: Vec<&[u8]> = entries.iter().map(|(key, _)| key.as_slice()).collect();
    assert_eq!(found, ordered);
    assert!(entries.iter().all(|(key, value)| key == value));
}

/// A value may be larger than any internal buffer.
pub fn large_values_round_trip(stores: &dyn Stores, path: &Path) {
    let store = open(stores, path);
    let large: Vec<u8> = (0..5_000_000_u32).map(|index| index.to_le_bytes()[1]).collect();
    let mut batch = Batch::new();
    batch.put("large", large.as_slice()).put("small", "s");
    write(&*store, batch);
    assert!(get(&*store, "large").is_some_and(|value| value == large));
    drop(store);
    assert!(get(&*open(stores, path), "large").is_some_and(|value| value == large));
}

/// A concurrent scan never sees part of a batch.
pub fn scan_sees_whole_batches(stores: &dyn Stores, path: &Path) {
    let store = open(stores, path);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in 0..500_u32 {
                let mut batch = Batch::new();
                batch.put("left", round.to_be_bytes()).put("right", round.to_be_bytes());
                store.write(batch, Durability::Buffered).expect("write succeeds");
            }
        });
        for _ in 0..500 {
            let entries = store.scan(b"a"..b"z", Order::Ascending, 9).expect("scan succeeds");
            match entries.as_slice() {
                [] => {}
                [(_, left), (_, right)] => assert_eq!(left, right, "scan saw a partial batch"),
                other => panic!("scan saw a partial batch: {other:?}"),
            }
        }
    });
}

/// Both synced and buffered writes survive closing and reopening the store.
pub fn writes_survive_reopening(stores: &dyn Stores, path: &Path) {
    let store = open_with_keys(stores, path, &["a", "b", "c", "d"]);
    let mut batch = Batch::new();
    batch.delete("a").delete_range("b", "d");
    store.write(batch, Durability::Buffered).expect("write succeeds");
    let mut batch = Batch::new();
    batch.put("e", "synced");
    store.write(batch, Durability::Synced).expect("write succeeds");
    drop(store);

    let store = open(stores, path);
    assert_eq!(keys(&*store), ["d", "e"]);
    assert_eq!(get(&*store, "e"), Some(b"synced".to_vec()));
    drop(store);
    assert_eq!(keys(&*open(stores, path)), ["d", "e"]);
}

/// Opening an open store fails, and does not affect the first handle.
pub fn second_open_is_rejected(stores: &dyn Stores, path: &Path) {
    let first = open_with_keys(stores, path, &["a"]);
    match stores.open(path) {
        Err(Error::InUse { path: named }) => assert_eq!(named, path),
        other => panic!("expected Error::InUse from the second open, got {other:?}"),
    }
    put(&*first, "b", "1");
    drop(first);
    assert_eq!(keys(&*open(stores, path)), ["a", "b"]);
}

fn open(stores: &dyn Stores, path: &Path) -> Arc<dyn Store> {
    stores.open(path).expect("the store opens")
}

fn open_with_keys(stores: &dyn Stores, path: &Path, keys: &[&str]) -> Arc<dyn Store> {
    let store = open(stores, path);
    let mut batch = Batch::new();
    for key in keys {
        batch.put(*key, *key);
    }
    write(&*store, batch);
    store
}

fn write(store: &dyn Store, batch: Batch) {
    store.write(batch, Durability::Synced).expect("write succeeds");
}

fn put(store: &dyn Store, key: &str, value: &str) {
    let mut batch = Batch::new();
    batch.put(key, value);
    write(store, batch);
}

fn get(store: &dyn Store, key: &str) -> Option<Vec<u8>> {
    store.get(key.as_bytes()).expect("get succeeds")
}

fn scan(store: &dyn Store, start: &str, end: &str, order: Order, limit: usize) -> Vec<String> {
    let entries =
        store.scan(start.as_bytes()..end.as_bytes(), order, limit).expect("scan succeeds");
    entries
        .into_iter()
        .map(|(key, _): Entry| String::from_utf8(key).expect("keys are UTF-8"))
        .collect()
}

fn keys(store: &dyn Store) -> Vec<String> {
    scan(store, "", "~", Order::Ascending, usize::MAX)
}
