//! `ottla profile`, and the choice between a profile, the flags and the environment.

use std::{fs, os::unix::fs::PermissionsExt as _};

use crate::{
    node::{Node, http_server},
    session::{Session, assert_golden},
};

#[test]
fn profiles_are_saved_and_yield_to_other_addresses() {
    let (node, home) = (Node::start(), tempfile::tempdir().unwrap());
    let (address, path) = (node.address(), home.path().to_str().unwrap());
    // An address that shows when a command has used it.
    let (other, server) = http_server();
    let imported = format!(
        "bootstrap.servers={other}\nacks=0\nschema.registry.ssl.ca.location=ca.pem\n\
         basic.auth.user.info=alice:hunter2\n"
    );
    fs::write(home.path().join("client.properties"), imported).unwrap();
    let mut session = Session::with(&node);
    session.replace(path, "/home");
    session.replace(std::env::current_dir().unwrap().to_str().unwrap(), "/here");
    session.replace(other.rsplit(':').next().unwrap(), "29092");
    session
        .set_variable("XDG_CONFIG_HOME", Some(path))
        .set_variable("OTTLA_BOOTSTRAP", None)
        .run("profile list")
        .run(&format!("profile create ../local -b {address}"))
        .run(&format!("profile create local -b {address} --set sasl.password=x"))
        .run(&format!("profile create local -b {address} --set security.protocol=SASL_SSL"))
        .run_with_input(
            &format!("profile create local -b {address} --ask bearer.auth.token --use"),
            "hunter2\n",
        )
        .run(&format!("profile create local -b {address}"))
        .run(&format!("profile create other --command-config {path}/client.properties"))
        .run("profile list")
        .run("profile show other")
        .run("profile show -o json")
        .run("topic create orders")
        .run("topic list --profile locl")
        .run(&format!("topic list --profile local -b {other}"))
        .run("profile use other")
        .run(&format!("topic create returns -b {address}"))
        .set_variable("OTTLA_PROFILE", Some("local"))
        .run("topic delete returns")
        .set_variable("OTTLA_PROFILE", Some("other"))
        .run(&format!("topic create returns -b {address}"))
        .set_variable("OTTLA_BOOTSTRAP", Some(address))
        .run("topic delete returns --log error")
        .set_variable("OTTLA_BOOTSTRAP", Some(&other))
        .run("topic delete orders --profile local");
    let refused = session.output("topic list --profile other --timeout 0", "");
    let refused = String::from_utf8(refused.stderr).unwrap();
    assert!(refused.contains("profile other is in use") && refused.contains(&other), "{refused}");
    server.join().unwrap();
    session.run("profile delete other").run("profile show").run("profile use other");
    assert!(!session.transcript().contains("hunter2"));
    assert_golden!(session, "profiles_are_saved_and_yield_to_other_addresses");

    let file = home.path().join("ottla/profiles/local.properties");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let expected = format!("bearer.auth.token=hunter2\nbootstrap.servers={address}\n");
    assert_eq!(fs::read_to_string(file).unwrap(), expected);
}
