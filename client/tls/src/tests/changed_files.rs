//! The detection of replaced store files.

#![allow(clippy::disallowed_methods)] // The simulator has no TLS.

use std::{fs, path::Path, thread};

use crate::{Settings, Stores, generate::Authority};

fn key_store(subject: &str) -> String {
    Authority::new("ca").unwrap().issue(subject, &["localhost"]).unwrap().keystore_pem()
}

fn load(key: &str, path: &Path) -> Stores {
    let settings = Settings::from_lookup(|it| (it == key).then(|| path.display().to_string()));
    Stores::load(&settings.unwrap()).unwrap()
}

fn replace(path: &Path, content: &str) {
    let next = path.with_extension("next");
    fs::write(&next, content).unwrap();
    fs::rename(next, path).unwrap();
}

#[test]
fn only_other_content_or_a_missing_file_is_a_change() {
    let directory = tempfile::tempdir().unwrap();
    let (path, content) = (directory.path().join("store.pem"), key_store("CN=a"));
    for key in ["ssl.keystore.location", "ssl.truststore.location"] {
        replace(&path, &content);
        let stores = load(key, &path);
        replace(&path, &key_store("CN=b"));
        assert!(stores.have_files_changed(), "{key}");
        replace(&path, &content);
        assert!(!stores.have_files_changed(), "{key}");
        fs::remove_file(&path).unwrap();
        assert!(stores.have_files_changed(), "{key}");
    }
}

/// Otherwise a node loads a new file twice, or misses the rollback to the previous one.
#[test]
fn file_replaced_during_a_load_is_compared_with_the_loaded_content() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store.pem");
    let (withdrawn, kept) = (key_store("CN=withdrawn"), key_store("CN=kept"));
    replace(&path, &kept);
    let loaded: Vec<_> = thread::scope(|scope| {
        let loads = (0..500).map(|_| load("ssl.keystore.location", &path));
        let loader = scope.spawn(|| loads.collect());
        while !loader.is_finished() {
            replace(&path, &withdrawn);
            replace(&path, &kept);
        }
        loader.join().unwrap()
    });
    for stores in loaded {
        let subject = stores.own_certificates().next().unwrap().subject();
        assert_eq!(stores.have_files_changed(), subject == "CN=withdrawn", "{subject}");
    }
}
