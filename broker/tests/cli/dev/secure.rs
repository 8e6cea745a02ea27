//! `ottla dev --secure`: its files, its listeners, and restarts.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use super::{Dev, WAIT_MAX, welcome};
use crate::node::ottla;

/// An ApiVersions request, which every plaintext listener answers, with correlation id 7.
const API_VERSIONS: &[u8] = b"\0\0\0\x0a\0\x12\0\0\0\0\0\x07\xff\xff";

/// Whether a port answers with a TLS alert, or not at all, and closes the connection.
fn refuses_plaintext(port: u16, request: &[u8]) -> bool {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
    stream.write_all(request).unwrap();
    let mut first = [0];
    !matches!(stream.read(&mut first), Ok(1)) || first == [0x15]
}

fn refusal(directory: &Path, options: &[&str]) -> String {
    let output = ottla().args(["dev", "--dir"]).arg(directory).args(options).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn secure_cluster_serves_only_its_user_and_keeps_it_across_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let files = directory.path().join("secure");
    let as_admin = format!("--command-config {}", files.join("client.properties").display());
    let text = welcome(directory.path(), &["--secure"]);
    assert!(text.contains("The console is on https://127.0.0.1:"), "{text}");
    assert!(text.contains("security.protocol=SASL_SSL\n"), "{text}");
    let dev = Dev::start(directory.path(), &["--secure"]);
    dev.run(&format!("topic create orders {as_admin}"));
    // Without an authorizer, this fails with SECURITY_DISABLED.
    let librdkafka = files.join("librdkafka.properties");
    dev.run(&format!("acl list --command-config {}", librdkafka.display()));

    let properties = fs::read_to_string(dev.of_node(3, "config").as_str().unwrap()).unwrap();
    let listeners = properties.lines().find(|line| line.starts_with("listeners=")).unwrap();
    assert_eq!(listeners.split(',').count(), 3);
    for listener in listeners.split(',') {
        let port: u16 = listener.rsplit(':').next().unwrap().parse().unwrap();
        assert!(refuses_plaintext(port, API_VERSIONS), "port {port}");
    }
    let password = fs::read_to_string(files.join("password")).unwrap();
    let settings = fs::read_to_string(files.join("client.properties")).unwrap();
    let wrong = directory.path().join("wrong.properties");
    fs::write(&wrong, settings.replace(password.trim(), "wrong")).unwrap();
    dev.fail(&format!("topic list --command-config {}", wrong.display()));

    assert_eq!(fs::metadata(&files).unwrap().permissions().mode() & 0o777, 0o700);
    for entry in fs::read_dir(&files).unwrap().map(Result::unwrap) {
        assert_eq!(entry.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{entry:?}");
    }
    let arguments = fs::read_to_string(format!("/proc/{}/cmdline", dev.of_node(1, "pid"))).unwrap();
    assert!(!arguments.contains(password.trim()));
    assert!(!dev.log().contains(password.trim()));
    dev.stop();

    assert!(refusal(directory.path(), &[]).contains("start it with --secure"));
    let earlier = directory.path().join("earlier.properties");
    fs::write(&earlier, settings).unwrap();
    let dev = Dev::start(directory.path(), &["--secure"]);
    let listed = dev.run(&format!("topic list --command-config {}", earlier.display()));
    assert!(listed.contains("orders"), "{listed}");
    dev.stop();
}

#[test]
fn existing_cluster_is_not_made_secure() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("node-3")).unwrap();
    assert!(refusal(directory.path(), &["--secure"]).contains("was created without --secure"));
    assert!(!directory.path().join("secure").exists());
}
