//! `ottla user`, `ottla token` and `ottla format --add-scram`.

use crate::{
    node::{Node, ottla},
    session::{Session, assert_golden},
};

#[test]
fn users_are_set_listed_and_deleted() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run_with_input("user set alice", "first\n")
        .run_with_input("user set alice -m scram-sha-512 --iterations 8192", "second")
        .run_with_input("user set bob -m SCRAM-SHA-256 -o json", "b")
        .run("user list")
        .run("user list bob carol -o json")
        .run("user set carol")
        .run_with_input("user set carol", "two\nlines")
        .run("user set carol --password-file /nonexistent")
        .run("user delete bob -m SCRAM-SHA-512")
        .run("user delete alice bob carol")
        .run("token create");
    assert_golden!(session, "users_are_set_listed_and_deleted");
}

#[test]
fn deletion_names_the_logins_that_remain() {
    let plain =
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"a\";";
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let mut node = testkit::Node::single(crate::node::binary(), &data, [""; 0]).unwrap();
    let open = node.bootstrap().to_string();
    let controller = node.address(testkit::Listener::Controller).to_string();
    node.properties.extend([
        format!("listeners=PLAINTEXT://{open},CONTROLLER://{controller},USERS://127.0.0.1:0").as_str(),
        &format!("advertised.listeners=PLAINTEXT://{open},USERS://127.0.0.1:0"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=PLAIN",
        &format!("listener.name.users.plain.sasl.jaas.config={plain}"),
    ]);
    node.start().unwrap();

    let mut session = Session::at(&open);
    session.run_with_input("user set alice", "a").run_with_input("user set bob", "b");
    let warnings = |line| String::from_utf8(session.output(line, "").stderr).unwrap();

    let partly = warnings("user delete alice -m SCRAM-SHA-256");
    assert!(partly.contains("alice can still log in with SCRAM-SHA-512"), "{partly}");
    let wholly = warnings("user delete alice bob");
    assert!(wholly.contains("alice can still log in with PLAIN on listener USERS"), "{wholly}");
    assert!(!wholly.contains("SCRAM") && !wholly.contains("bob"), "{wholly}");
}

#[test]
fn invalid_initial_user_is_refused_without_quoting_it() {
    let directory = tempfile::tempdir().unwrap();
    let mut format = ottla();
    format.current_dir(&directory).args(["format", "-t", "4L6g3nShT-eMCtK--X86sw"]);
    format.args(["-S", "SCRAM-SHA-256=[name=a,password=b]"]);
    let output = format.args(["-S", "SCRAM-SHA-256=[name=c,password=d,hunter2]"]).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(error.contains("--add-scram, user 2") && !error.contains("hunter2"), "{error}");
    assert_eq!(directory.path().read_dir().unwrap().count(), 0);
}
