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
