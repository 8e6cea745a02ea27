#![allow(clippy::disallowed_methods)] // The tests prepare real directories.

use std::fs;

use base::config::Sources;

use crate::node::identity::Identity;

use super::*;

const THREE_VOTERS: &str = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093";

/// Opens the directories `a` and `b` under `root` as a start does, and returns their cluster id.
fn establish(root: &Path, cluster_id: &str, sets: &[&str]) -> Result<String, Error> {
    let dirs = format!("log.dirs={0}/a,{0}/b", root.display());
    let sources = Sources {
        environment: vec![("CLUSTER_ID".to_owned(), cluster_id.to_owned())],
        sets: sets.iter().map(|set| (*set).to_owned()).chain([dirs]).collect(),
        ..Sources::default()
    };
    let config = BrokerConfig::load(&sources).unwrap().config;
    let env = Env::production(tokio::runtime::Handle::current());
    Identity::load_or_format(&config, &env).map(|identity| identity.cluster_id)
}

fn is_formatted(root: &Path, dir: &str) -> bool {
    root.join(dir).join("meta.properties").exists()
}

#[tokio::test]
async fn every_role_formats_itself_once() {
    let broker = [THREE_VOTERS, "node.id=4", "process.roles=broker"];
    for sets in [&[][..], &[THREE_VOTERS], &broker] {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("a/lost+found")).unwrap();
        fs::create_dir_all(root.path().join("b/trash")).unwrap();
        assert_eq!(establish(root.path(), "my cluster", sets).unwrap(), "my cluster");
        assert_eq!(root.path().join("a/controller").exists(), sets != broker);
        // Formatted directories keep their id, even if `CLUSTER_ID` changes.
        assert_eq!(establish(root.path(), "other", sets).unwrap(), "my cluster");
    }
}

#[tokio::test]
async fn a_new_disk_is_formatted_only_for_the_same_cluster() {
    let root = tempfile::tempdir().unwrap();
    establish(root.path(), "first", &[THREE_VOTERS]).unwrap();
    fs::remove_dir_all(root.path().join("b")).unwrap();
    let error = establish(root.path(), "second", &[THREE_VOTERS]).unwrap_err().to_string();
    assert!(
        error.contains("cluster first, not second (environment variable CLUSTER_ID)"),
        "{error}"
    );
    assert!(!is_formatted(root.path(), "b"));
    establish(root.path(), "first", &[THREE_VOTERS]).unwrap();
    assert!(is_formatted(root.path(), "b"));
}

#[tokio::test]
async fn logs_of_an_unknown_cluster_are_not_formatted_over() {
    let out_of_service = ["orders-0.5f-stray", "orders-0.5f-kept", "trash/orders-0.5f-trash"];
    for log in ["orders-0", "__cluster_metadata-0"].into_iter().chain(out_of_service) {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("b").join(log)).unwrap();
        let error = establish(root.path(), "c", &[]).unwrap_err().to_string();
        assert!(error.contains(&format!("holds the log {log}")), "{error}");
        assert!(!is_formatted(root.path(), "a") && !is_formatted(root.path(), "b"));
    }
}

#[tokio::test]
async fn a_store_without_meta_properties_is_kept_for_its_own_cluster() {
    let root = tempfile::tempdir().unwrap();
    establish(root.path(), "first", &[]).unwrap();
    for dir in ["a", "b"] {
        fs::remove_file(root.path().join(dir).join("meta.properties")).unwrap();
    }
    let error = establish(root.path(), "second", &[]).unwrap_err().to_string();
    assert!(error.contains("store of node 1 of cluster first"), "{error}");
    assert_eq!(establish(root.path(), "first", &[]).unwrap(), "first");
}

#[tokio::test]
async fn a_sole_voter_does_not_replace_its_lost_store() {
    let root = tempfile::tempdir().unwrap();
    establish(root.path(), "c", &[]).unwrap();
    fs::remove_dir_all(root.path().join("a")).unwrap();
    for _restart in 0..2 {
        assert!(matches!(establish(root.path(), "c", &[]), Err(Error::StoreLost { .. })));
    }
}

#[tokio::test]
async fn a_controller_that_knows_no_voters_does_not_format_itself() {
    let root = tempfile::tempdir().unwrap();
    let servers = "controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093";
    let error = establish(root.path(), "c", &[servers]).unwrap_err().to_string();
    assert!(error.contains("KAFKA_INITIAL_CONTROLLERS"), "{error}");
    assert!(!is_formatted(root.path(), "a"));
}
