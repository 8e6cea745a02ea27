//! Start failures: each gives the operator a single-line error and leaves other nodes unaffected.

use std::net::TcpListener;

use broker::InitialControllers;

use crate::{
    cluster::CLUSTER_ID,
    node::{Host, TestNode},
};

async fn start_error(host: Host) -> String {
    let line = host.start_error().await;
    assert!(!line.contains('\n'), "expected a single line: {line}");
    line
}

#[tokio::test]
async fn port_in_use_is_reported_with_its_listener() {
    let host = Host::new(&[]);
    let port = host.broker_port();
    let _taken = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let line = start_error(host).await;
    let expected = format!("cannot listen on 127.0.0.1:{port} for listener PLAINTEXT");
    assert!(line.starts_with(&expected), "{line}");
    assert!(line.contains("another process listens there"), "{line}");

    let host = Host::new(&[]);
    let _taken = TcpListener::bind(("127.0.0.1", host.controller_port())).unwrap();
    let line = start_error(host).await;
    assert!(line.contains("for listener CONTROLLER"), "{line}");
}

#[tokio::test]
async fn start_succeeds_once_the_port_is_free() {
    let host = Host::new(&[]);
    let taken = TcpListener::bind(("127.0.0.1", host.broker_port())).unwrap();
    let Err((host, _)) = host.try_start().await else {
        panic!("started although the port is in use")
    };
    drop(taken);
    host.start().await.connect().await.assert_served().await;
}

#[tokio::test]
async fn directory_of_another_node_is_rejected() {
    let mut host = TestNode::start(&[]).await.stop().await;
    host.set("node.id=7");
    let path = host.log_dir();
    let line = start_error(host).await;
    assert!(line.contains(&path.display().to_string()), "{line}");
    assert!(line.contains("belongs to node 1, but node.id is 7"), "{line}");
}

#[tokio::test]
async fn directory_of_another_cluster_is_rejected() {
    let foreign = TestNode::start(&[]).await.stop().await;
    let mut host = TestNode::start(&[]).await.stop().await;
    let dirs = [host.log_dir(), foreign.log_dir()].map(|dir| dir.display().to_string());
    host.set(&format!("log.dirs={}", dirs.join(",")));
    let line = start_error(host).await;
    assert!(line.contains("belongs to cluster"), "{line}");
}

#[tokio::test]
async fn store_of_another_cluster_is_rejected() {
    let foreign = TestNode::start(&[]).await.stop().await;
    let mut host = TestNode::start(&[]).await.stop().await;
    host.set(&format!("metadata.log.dir={}", foreign.metadata_dir().display()));
    let line = start_error(host).await;
    assert!(line.contains("cluster"), "{line}");
}

#[tokio::test]
async fn metadata_directory_of_a_running_node_is_locked() {
    let host = Host::new(&[]);
    let metadata_dir = host.metadata_dir().display().to_string();
    let _running = host.start().await;

    let mut second = Host::new(&[]);
    second.set(&format!("metadata.log.dir={metadata_dir}"));
    let line = start_error(second).await;
    assert!(line.contains(&format!("{metadata_dir} is in use by another process")), "{line}");
}

#[tokio::test]
async fn broker_only_node_does_not_format_itself() {
    let mut host = Host::new(&[
        "process.roles=broker",
        "node.id=2",
        "controller.quorum.bootstrap.servers=127.0.0.1:1",
    ]);
    host.set(&format!("listeners=PLAINTEXT://127.0.0.1:{}", host.broker_port()));
    let line = start_error(host).await;
    assert!(line.contains("is not formatted: run `ottla format --cluster-id ID"), "{line}");
}

/// Returns the host of a single node that has a configuration file and has run once.
async fn previously_run_host() -> Host {
    let host = Host::new(&[]).with_config_file();
    host.format(CLUSTER_ID, &InitialControllers::Configured).unwrap();
    host.start().await.stop().await
}

/// The disk may be unmounted, and mounting it later would hide whatever the node had written.
#[tokio::test]
async fn single_node_with_a_config_file_does_not_format_itself() {
    let host = previously_run_host().await;
    host.wipe();
    let line = start_error(host).await;
    assert!(line.contains("is not formatted"), "{line}");
}

/// If the node formatted itself again, it would have no topics and would set all its logs aside.
#[tokio::test]
async fn single_node_reports_a_missing_metadata_directory() {
    let host = previously_run_host().await;
    std::fs::remove_dir_all(host.metadata_dir()).unwrap();
    let line = start_error(host).await;
    assert!(line.contains("metadata.log.dir"), "{line}");
}

#[tokio::test]
async fn log_directory_that_is_a_file_is_rejected() {
    let host = Host::new(&[]);
    std::fs::write(host.log_dir(), "not a directory").unwrap();
    let path = host.log_dir();
    let line = start_error(host).await;
    assert!(line.contains(&path.display().to_string()), "{line}");
}

#[tokio::test]
async fn malformed_meta_properties_are_rejected() {
    let host = TestNode::start(&[]).await.stop().await;
    let path = host.log_dir().join("meta.properties");
    std::fs::write(&path, "version=1\nnode.id=one\n").unwrap();
    let line = start_error(host).await;
    assert!(line.contains(&path.display().to_string()), "{line}");
}

#[tokio::test]
async fn locked_directory_is_rejected_and_its_owner_keeps_serving() {
    let first = TestNode::start(&[]).await;
    let mut client = first.connect().await;
    let mut second = Host::new(&[]);
    let (data, metadata) = (first.host().log_dir(), first.host().metadata_dir());
    second.set(&format!("log.dirs={}", data.display()));
    second.set(&format!("metadata.log.dir={}", metadata.display()));
    let line = start_error(second).await;
    assert!(line.contains("in use by another process"), "{line}");
    client.assert_served().await;
}
