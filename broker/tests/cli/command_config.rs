//! `--command-config`, and commands of a user with few rights.

use std::{fs, process::Output};

use tempfile::TempDir;

use crate::node::{Node, ottla};

/// A node whose only client listener asks for a PLAIN login, and a properties file for each user.
struct Secured {
    node: Node,
    files: TempDir,
}

impl Secured {
    fn start() -> Self {
        let node = Node::start_with(&[
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.mechanism.inter.broker.protocol=PLAIN",
            "listener.name.plaintext.plain.sasl.jaas.config=\
             org.apache.kafka.common.security.plain.PlainLoginModule required username=admin \
             password=hunter2 user_admin=hunter2 user_alice=hunter2;",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:admin;User:ANONYMOUS",
        ]);
        let files = tempfile::tempdir().unwrap();
        for user in ["admin", "alice", "nobody"] {
            let text = format!(
                "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
                 sasl.username={user}\nsasl.password=hunter2\n",
                node.address()
            );
            fs::write(files.path().join(user), text).unwrap();
        }
        Self { node, files }
    }

    /// Runs a command with the user's file in the environment, and checks its exit code. Returns its
    /// standard output and standard error.
    fn run(&self, user: &str, line: &str, code: i32) -> (String, String) {
        let mut command = ottla();
        command.args(line.split(' ')).current_dir(self.files.path());
        let Output { status, stdout, stderr } =
            command.env("OTTLA_COMMAND_CONFIG", user).output().unwrap();
        let [stdout, stderr] = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(status.code(), Some(code), "{user}: {line}: {stdout}{stderr}");
        assert!(!stderr.contains("hunter2"), "{stderr}");
        (stdout, stderr)
    }
}

#[test]
fn commands_log_in_and_explain_refusals() {
    let secured = Secured::start();
    let address = secured.node.address();
    secured.run("", "topic create orders --command-config admin", 0);
    // These commands open connections of their own to each broker.
    for line in [
        "cluster status --check",
        "topic explain orders --check",
        "config describe broker-loggers 1",
        "consume orders --offset beginning --exit --consumer.config admin",
    ] {
        assert_eq!(secured.run("admin", line, 0).1, "", "{line}");
    }
    let without_file = format!("topic list -b {address}");
    for (user, line, code, expected) in [
        ("", without_file.as_str(), 1, ["requires a SASL login (PLAIN)", "--command-config FILE"]),
        ("nobody", "topic list", 1, ["PLAIN login at", "check the credentials"]),
        ("missing", "topic list", 2, ["--command-config missing", "No such file"]),
        ("alice", "topic describe orders", 1, ["topic orders", "a permission on the topic"]),
    ] {
        let (_, stderr) = secured.run(user, line, code);
        assert!(expected.iter().all(|part| stderr.contains(part)), "{line}: {stderr}");
    }
}

#[test]
fn user_with_few_rights_gets_a_partial_view_but_no_verdict() {
    let secured = Secured::start();
    secured.run("admin", "topic create orders", 0);
    secured.run("admin", "acl add --allow alice --operation describe --topic orders", 0);
    for (line, shown, warning) in [
        ("topic describe orders", "orders", "lacks DescribeConfigs"),
        ("cluster status", "1 topic", "lacks Describe on the cluster"),
    ] {
        let (stdout, stderr) = secured.run("alice", line, 0);
        assert!(stdout.contains(shown) && !stdout.contains("problem"), "{stdout}");
        assert!(stderr.contains(warning), "{stderr}");
    }
    let described = secured.run("alice", "topic describe orders -o json", 0).0;
    assert!(
        described.contains(r#""end_offset": 0,"#) && described.contains(r#""size_bytes": null"#)
    );
    for line in ["cluster status --check", "cluster can-stop 1 --wait"] {
        assert!(secured.run("alice", line, 1).1.contains("a permission on the cluster"));
    }
    // Hidden topics would make any stop look safe.
    secured.run("admin", "acl add --allow alice --operation describe --cluster", 0);
    assert!(secured.run("alice", "cluster can-stop 1", 1).1.contains("Describe on the topic *"));
    assert!(secured.run("alice", "cluster rehearse", 1).1.contains("may not read min.insync"));
    secured.run("admin", "acl add --allow alice --operation describe-configs --cluster", 0);
    secured.run("alice", "cluster rehearse", 6);
    secured.run("admin", "topic create secret", 0);
    let (stdout, stderr) = secured.run("alice", "cluster rehearse", 1);
    assert!(stdout.is_empty() && stderr.contains("may not describe all topics"), "{stderr}");
    // Describe on the cluster lists every group, but not its offsets.
    secured.run("admin", "group reset-offsets billing -t orders --to-latest --execute", 0);
    assert!(secured.run("alice", "group list -o json", 0).0.contains(r#""lag": null"#));
}
